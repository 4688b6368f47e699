/** Finds nodes and services of two daemons by DNS and Consul's HTTP API, asking either of them. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { cleanUp, Daemon, freePort, run, secret, until } from '../support/daemon.ts'
import { outsideProgram } from '../support/outside-programs.ts'

interface Agent {
  readonly daemon: Daemon
  readonly resolver: Resolver
  readonly consul: string
}

const env = { CLUSTER_SECRET: secret() }
const agents: Agent[] = []
const consulProgram = outsideProgram('consul')
let folder = ''

async function createAgent(name: string): Promise<Agent> {
  const [dnsPort, consulPort] = [await freePort(), await freePort()]
  const daemon = await Daemon.init({
    name,
    env: {
      ...env,
      CLUSTER_DNS_LISTENMULTIADDRESS: `/ip4/127.0.0.1/udp/${dnsPort}`,
      CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${consulPort}`
    }
  })
  const resolver = new Resolver({ timeout: 10_000 })
  resolver.setServers([`127.0.0.1:${dnsPort}`])
  const agent = { daemon, resolver, consul: `http://127.0.0.1:${consulPort}/v1` }
  agents.push(agent)
  return agent
}

async function listen(port: number): Promise<Server> {
  const server = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1')
  await once(server, 'listening')
  return server
}

/** The ports of a service as an agent answers them by DNS, sorted. */
const portsOf = async ({ resolver }: Agent, service: string): Promise<number[]> =>
  (await resolver.resolveSrv(`${service}.service.quorate`).catch(() => [])).map(({ port }) => port).sort()

const areEqual = (a: readonly number[], b: readonly number[]): boolean => JSON.stringify(a) === JSON.stringify(b)

describe('two agents', () => {
  let [one, two] = [] as unknown as [Agent, Agent]
  let webPort = 0

  before(async () => {
    ;[one, two] = [await createAgent('agent-one'), await createAgent('agent-two')]
    folder = await mkdtemp(join(tmpdir(), 'quorate-services-'))
    webPort = await freePort()
    const check = { tcp: `127.0.0.1:${webPort}`, interval: '100ms' }
    await writeFile(join(folder, 'web.json'), JSON.stringify({ service: { name: 'web', port: webPort, check } }))
    await one.daemon.start(['--bootstrap-single']).ready()
    two.daemon.start(['--server', '--config-dir', folder])
    await until('agent-two waits for a cluster', () => two.daemon.log.includes('not ready yet'))
  })
  after(async () => {
    await cleanUp(agents.map(({ daemon }) => daemon))
    await rm(folder, { recursive: true, force: true })
  })

  it('answer before they have a cluster, and join through the API', async () => {
    assert.deepEqual(await two.resolver.resolve4('agent-two.node.quorate'), ['127.0.0.1'])
    assert.equal(await (await fetch(`${two.consul}/status/leader`)).text(), '""')
    const refused = await fetch(`${two.consul}/catalog/nodes`)
    assert.deepEqual([refused.status, await refused.text()], [500, 'No cluster leader'])
    const joined = await fetch(`${two.consul}/agent/join/127.0.0.1:${one.daemon.swarmPort}`, { method: 'PUT' })
    assert.equal(joined.status, 200)
    await two.daemon.ready()
  })

  it('find each other by name, whichever is asked', async () => {
    for (const agent of [one, two]) {
      for (const name of ['agent-one', 'agent-two']) {
        const address = await until('the name is known', () => agent.resolver.resolve4(`${name}.node.consul`))
        assert.deepEqual(address, ['127.0.0.1'])
        const answer = await fetch(`${agent.consul}/catalog/node/${name}?stale`)
        assert.equal(((await answer.json()) as { Node: { Address: string } }).Node.Address, '127.0.0.1')
      }
    }
  })

  it('are found by dig', async (t) => {
    const [port] = one.resolver.getServers()[0]!.split(':').slice(1)
    const { status, stdout, error } = spawnSync('dig', ['@127.0.0.1', '-p', port!, 'agent-two.node.consul'], {
      encoding: 'utf8',
      timeout: 30_000
    })
    if ((error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT') {
      t.skip('dig is not installed')
      return
    }
    assert.equal(status, 0, stdout)
    assert.match(stdout, /status: NOERROR/)
    assert.match(stdout, /^agent-two\.node\.consul\.\s+0\s+IN\s+A\s+127\.0\.0\.1$/m)
  })

  it('are listed by the program consul, with their services', { skip: consulProgram.skip }, async () => {
    const consul = async (...words: string[]): Promise<string> => {
      const env = { CONSUL_HTTP_ADDR: new URL(one.consul).host, CHECKPOINT_DISABLE: '1' }
      const { code, stdout, stderr } = await run(consulProgram.command, words, { env })
      assert.equal(code, 0, `consul ${words.join(' ')}: ${stderr}`)
      return stdout
    }
    await until('the service is in the catalog', async () => /^web$/m.test(await consul('catalog', 'services')))
    const [members, nodes] = [await consul('members'), await consul('catalog', 'nodes')]
    for (const { name, swarmPort } of [one.daemon, two.daemon]) {
      assert.match(members, new RegExp(`^${name} +127\\.0\\.0\\.1:${swarmPort} +alive +server `, 'm'))
      assert.match(nodes, new RegExp(`^${name} .* 127\\.0\\.0\\.1 +dc1$`, 'm'))
    }
    const providers = await consul('catalog', 'nodes', '-service=web')
    assert.deepEqual(providers.match(/^agent-\w+/gm), ['agent-two'])
  })

  it('lead to a service while its check passes', async () => {
    assert.deepEqual(await portsOf(one, 'web'), [])
    const server = await listen(webPort)
    for (const agent of [one, two])
      await until('the service is found', async () => areEqual(await portsOf(agent, 'web'), [webPort]))
    server.close()
    for (const agent of [one, two])
      await until('the service is gone', async () => areEqual(await portsOf(agent, 'web'), []))
  })

  it("take a failed client out of the group through Consul's API", async () => {
    const { daemon } = await createAgent('agent-three')
    await daemon.start(['--client', '--join', one.daemon.address]).ready()
    await daemon.stop('SIGKILL')
    const statusOf = async (): Promise<number | undefined> => {
      const members = (await (await fetch(`${one.consul}/agent/members`)).json()) as { Name: string; Status: number }[]
      return members.find(({ Name }) => Name === 'agent-three')?.Status
    }
    await until('it is listed as failed', async () => (await statusOf()) === 4)
    const answer = await fetch(`${one.consul}/agent/force-leave/agent-three`, { method: 'PUT' })
    assert.equal(answer.status, 200, await answer.text())
    await until('it is listed as left', async () => (await statusOf()) === 3)
  })

  it('lead to the REST API of a peer that is alive', async () => {
    const both = [one.daemon.apiPort, two.daemon.apiPort].sort()
    await until('both are found', async () => areEqual(await portsOf(one, 'api'), both))
    await two.daemon.stop('SIGKILL')
    await until('one is left', async () => areEqual(await portsOf(one, 'api'), [one.daemon.apiPort]))
    assert.deepEqual(await one.resolver.resolve4('agent-two.node.quorate'), ['127.0.0.1'])
  })
})
