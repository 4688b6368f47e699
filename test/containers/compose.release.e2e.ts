/** Takes a cluster from its installation to a reinstallation with Docker and Compose, under continuous reads and writes. The commands are read from config/container/README.md. */

import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { until } from '../e2e/support/daemon.ts'
import { Section } from '../e2e/support/manual.ts'
import { LAST_RELEASE } from '../e2e/support/releases.ts'
import { type Bed, CHECKOUT, createBed, quote, runOutside, skip } from './bed.ts'
import { buildImages, IMAGES } from './images.ts'
import { Load, summarize, type Targets } from './load.ts'

const PATIENCE_MS = 600_000
const FIRST_PEERS = [0, 1, 2]
/** The number of the peer that is added as a client. */
const CLIENT = 5

const section = (heading: string) => new Section('config/container/README.md', heading)

/** A copy of config/container in a bed, and the person who types in it. */
class Project {
  readonly #bed: Bed
  /** `user:password`, once `.env` has a password. */
  #credentials: string | undefined

  constructor(bed: Bed) {
    this.#bed = bed
    mkdirSync(join(bed.state, 'config/container'), { recursive: true })
  }

  write(name: string, text: string): void {
    writeFileSync(join(this.#bed.state, 'config/container', name), text)
  }

  type(command: string, input = ''): Promise<string> {
    return this.#bed.run(`cd /state/config/container\n${command}`, { input, timeoutMs: PATIENCE_MS })
  }

  /** The published ports of these peers. */
  portsOf(peers: readonly number[]): Targets {
    return {
      apis: peers.map((peer) => `http://127.0.0.1:9${peer}94`),
      gateways: peers.map((peer) => `http://127.0.0.1:8${peer}80`),
      ...(this.#credentials && { credentials: this.#credentials })
    }
  }

  /** Sends the password of `.env` with all later requests. */
  async readPassword(): Promise<void> {
    this.#credentials = await this.type('. ./.env; printf admin:%s "$QUORATE_API_PASSWORD"')
  }

  /** Checks the API, the web page and the gateway, both at the published ports and at each container's own address. */
  async assertPasswordIsRequired(): Promise<void> {
    for (const peer of FIRST_PEERS) {
      const format = '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}'
      const address = (await this.type(`docker inspect --format '${format}' quorate-peer${peer}-1`)).trim()
      const { apis, gateways } = this.portsOf([peer])
      const urls = [
        ...[...apis, `http://${address}:9094`].flatMap((api) => [`${api}/id`, `${api}/ui/`]),
        ...[...gateways, `http://${address}:8080`].map((gateway) => `${gateway}/ipfs/bafkqaaa`)
      ]
      const curl = `curl --silent --write-out '%{http_code} ' ${urls.map((url) => `-o /dev/null ${url}`).join(' ')}`
      assert.equal(await this.type(curl), '401 '.repeat(urls.length))
      assert.equal(await this.type(`${curl} --user ${this.#credentials}`), '200 '.repeat(urls.length))
    }
  }

  /** Writes the README's example once for each of these peers. */
  describePeers(peers: readonly number[]): void {
    const [, service] = /```yaml\nservices:\n(.*?)^volumes:/ms.exec(section('Add a peer').text)!
    const services = peers.map((peer) =>
      service!
        .replaceAll('peer3', `peer${peer}`)
        .replace(/:(\d)3(\d\d):/g, `:$1${peer}$2:`)
        .replace('[daemon', peer === CLIENT ? '[daemon, --client' : '[daemon')
    )
    const volumes = peers.map((peer) => `  peer${peer}:\n`)
    const text = `services:\n${services.join('')}volumes:\n${volumes.join('')}`
    this.write('compose.override.yaml', peers.length === 0 ? 'services: {}\n' : text)
  }

  /** Waits until exactly these peers are members, all servers among them vote, and every copy is pinned. */
  async settle(peers: readonly number[]): Promise<void> {
    const expected = {
      members: peers.map((peer) => `peer${peer}`),
      voters: peers.filter((peer) => peer !== CLIENT).length,
      unfinished: []
    }
    let seen: unknown
    const isSettled = async () => {
      seen = await this.#observe().catch((error: unknown) => error)
      return isDeepStrictEqual(seen, expected)
    }
    await until('the cluster has settled', isSettled, PATIENCE_MS, 1_000).catch(() => assert.deepEqual(seen, expected))
  }

  async get<Row>(path: string): Promise<Row[]> {
    const user = this.#credentials === undefined ? '' : `--user ${this.#credentials}`
    const lines = await this.#bed.run(
      `curl --silent --show-error --fail-with-body ${user} ${quote(this.portsOf([0]).apis[0] + path)}`
    )
    return lines.split('\n').flatMap((line) => (line === '' ? [] : JSON.parse(line)))
  }

  async #observe() {
    const members = await this.get<{ peername: string }>('/peers')
    const servers = await this.get<{ voice: string }>('/peers/raft')
    return {
      members: members.map(({ peername }) => peername).sort(),
      voters: servers.filter(({ voice }) => voice === 'voter').length,
      unfinished: await this.get('/pins?filter=error,queued,pinning')
    }
  }
}

it('takes a cluster from its installation to a reinstallation with Compose', { skip }, async (t) => {
  const bed = await createBed('docker')
  t.after(() => bed.stop())
  await buildImages(bed)
  const project = new Project(bed)
  const load = await Load.start(bed, project.portsOf([0]))

  let hasFailed = false
  /** Each step builds on the one before, so a failure ends the test. */
  async function step(name: string, action: () => Promise<unknown>): Promise<void> {
    await t.test(name, async () => {
      hasFailed = true
      await action()
      hasFailed = false
    })
    if (hasFailed) assert.fail(`"${name}" failed. The logs:\n${await project.type('docker compose logs --tail 40')}`)
  }
  const planned = async (action: () => Promise<unknown>) => t.diagnostic(summarize(await load.withoutFailures(action)))

  /** Types a command, and then lets about ten seconds of requests pass, as a person would need before the next one. */
  async function typeSlowly(command: string): Promise<string> {
    const output = await project.type(command)
    await load.progress({ writes: 20 })
    return output
  }

  /** Stops sending requests to the other peers, and lets the running ones end. */
  async function useOnly(peers: readonly number[]): Promise<void> {
    await load.use(project.portsOf(peers))
    await load.progress({ reads: 1, writes: 1 })
  }

  async function restartOneByOne(): Promise<void> {
    for (const command of section('Upgrade').left) {
      await useOnly(FIRST_PEERS.filter((peer) => !command.endsWith(`peer${peer}`)))
      await typeSlowly(command)
    }
    await useOnly(FIRST_PEERS)
  }

  async function add(peer: number): Promise<void> {
    for (const command of section('Add a peer').left) await project.type(command.replaceAll('peer3', `peer${peer}`))
  }

  async function remove(peer: number): Promise<void> {
    for (const command of section('Remove a peer').left) await typeSlowly(command.replaceAll('peer3', `peer${peer}`))
  }

  await step('installs the previous release', async () => {
    const file = `${LAST_RELEASE}:config/container/compose.yaml`
    project.write('compose.yaml', await runOutside(`git -C ${quote(CHECKOUT)} show ${file}`))
    await bed.run(`docker tag ${IMAGES.old} quorate`)
    const install = section('Three peers')
    install.take('cd config/container')
    await project.type(install.take('echo "CLUSTER_SECRET'))
    // A later step adds the password to the running cluster.
    install.take('echo "QUORATE_API_PASSWORD')
    await project.type('echo QUORATE_REQUIRE_PASSWORD=false >> .env')
    await project.type('echo CLUSTER_EMBEDDED_NETWORK=private >> .env')
    for (const command of install.left) await project.type(command)
    await planned(() => project.settle(FIRST_PEERS))
    await project.type('sed -i /QUORATE_REQUIRE_PASSWORD/d .env')
  })

  await step('upgrades, and passes on the variables of .env', async () => {
    project.write('compose.yaml', readFileSync(join(CHECKOUT, 'config/container/compose.yaml'), 'utf8'))
    await bed.run(`docker tag ${IMAGES.current} quorate`)
    // With four copies, one is left when three of five servers are lost.
    await project.type(`printf 'CLUSTER_REPLICATIONFACTORMIN=2\\nCLUSTER_REPLICATIONFACTORMAX=4\\n' >> .env`)
    // The load comes from outside of the containers, and has no password until a later step.
    await project.type('echo CLUSTER_RESTAPI_ANONYMOUSROLE=admin >> .env')
    await planned(restartOneByOne)
    const images = await project.type(`docker inspect --format '{{.Image}}' $(docker compose ps --quiet)`)
    assert.equal(images, (await bed.run(`docker inspect --format '{{.Id}}' ${IMAGES.current}`)).repeat(3))
    const pins = await project.get<{ replication_factor_max: number }>('/allocations')
    assert.deepEqual(new Set(pins.map((pin) => pin.replication_factor_max)), new Set([-1, 4]))
  })

  await step('grows to five servers and a client', async () => {
    project.describePeers([3, 4, CLIENT])
    await planned(async () => {
      for (const peer of [3, 4, CLIENT]) await add(peer)
      await useOnly([0, 1, 2, 3, 4, CLIENT])
      await load.progress({ writes: 30 })
    })
    await project.settle([0, 1, 2, 3, 4, CLIENT])
  })

  await step('removes the client', async () => {
    await planned(async () => {
      await useOnly([0, 1, 2, 3, 4])
      await remove(CLIENT)
    })
    project.describePeers([3, 4])
    await project.settle([0, 1, 2, 3, 4])
  })

  await step('recovers from the loss of three of five servers', async () => {
    const recovery = section('Recover from a lost majority')
    await project.type('docker compose kill peer2 peer3 peer4')
    await load.use(project.portsOf([0, 1]))
    const phase = await load.during(async () => {
      await project.type(recovery.take('docker compose rm'))
      await project.type(recovery.take('docker volume rm'))
      const survivors = []
      for (const name of ['peer0', 'peer1']) {
        const output = await project.type(
          recovery.take(`docker compose exec ${name} quorate-offline recover --dry-run`)
        )
        const [, id, term, entry] = /Peer (\w+) of.*?term (\d+), entry (\d+)/s.exec(output)!
        survivors.push({ name, id: id!, term: Number(term), entry: Number(entry) })
      }
      const [chosen, other] = survivors.sort((a, b) => b.term - a.term || b.entry - a.entry)
      const words = { peer0: chosen!.name, peer1: other!.name, ID0: chosen!.id, ID1: other!.id }
      for (const command of recovery.left) {
        const typed = command.replace(/\b(peer|ID)[01]\b/g, (word) => words[word as keyof typeof words])
        await project.type(typed, 'y\n')
      }
    })
    t.diagnostic(summarize(phase))
    await project.settle([0, 1, 2, 3, 4])
    await load.verify()
  })

  await step('shrinks to three servers', async () => {
    await load.use(project.portsOf(FIRST_PEERS))
    await planned(async () => {
      for (const peer of [4, 3]) await remove(peer)
    })
    project.describePeers([])
    await project.settle(FIRST_PEERS)
  })

  await step('replaces a lost volume', async () => {
    const ids = async () => (await project.get<{ id: string }>('/peers')).map(({ id }) => id)
    const before = await ids()
    await load.use(project.portsOf([0, 2]))
    const phase = await load.during(async () => {
      await project.type('docker compose kill peer1')
      const { left } = section('Replace a lost volume')
      const [doctor, remove] = left.splice(-2)
      for (const command of left) await typeSlowly(command)
      // `doctor` ends with an error while it sees a problem.
      const advised = async () => /peers rm (12D3\w+)/.exec(await project.type(`${doctor} || true`))?.[1]
      const id = await until('doctor names the lost peer', advised, PATIENCE_MS, 2000)
      await typeSlowly(remove!.replace('LOST-ID', id))
    })
    t.diagnostic(summarize(phase))
    await project.settle(FIRST_PEERS)
    assert.equal((await ids()).filter((id) => !before.includes(id)).length, 1)
  })

  await step('adds a password', async () => {
    await project.type('sed -i s/ANONYMOUSROLE=admin/ANONYMOUSROLE=default/ .env')
    for (const command of section('The password').left) await project.type(command)
    await project.readPassword()
    await load.use(project.portsOf(FIRST_PEERS))
    await planned(restartOneByOne)
    await project.assertPasswordIsRequired()
  })

  await step('keeps all acknowledged content through a reinstall', async () => {
    for (const command of section('Reinstall').left) await project.type(command)
    await load.use(project.portsOf(FIRST_PEERS))
    await planned(() => project.settle(FIRST_PEERS))
    t.diagnostic(`${await load.verify()} acknowledged files were read back`)
  })

  await step('installs a new cluster only with a password', async () => {
    await project.type('docker compose down --volumes')
    const install = section('Three peers')
    install.take('cd config/container')
    await project.type(install.take('echo "CLUSTER_SECRET'))
    await project.type('echo CLUSTER_EMBEDDED_NETWORK=private >> .env')
    await assert.rejects(project.type('docker compose up --wait'))
    assert.match(await project.type('docker compose logs'), /A new cluster needs a password/)
    for (const command of install.left) await project.type(command)
    await project.readPassword()
    await project.settle(FIRST_PEERS)
    await project.assertPasswordIsRequired()
  })
})
