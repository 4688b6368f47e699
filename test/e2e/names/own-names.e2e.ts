/** The names of a cluster of three public servers and a client, on hosts of the test bed. Their only DHT is one Kubo, and they have no router. */

import assert from 'node:assert/strict'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { secret, until } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { quote } from '../support/running.ts'

const options = { skip: skipWithoutHosts || withoutKubo, timeout: 300_000 }
const API = 'http://127.0.0.1:9094'
const [first, second] = ['/ipfs/bafkqaa3pnzsq', '/ipfs/bafkqaa3uo5xq']
const LONG_MS = 90_000

/** The files below a folder that contain one of the byte strings. */
async function filesWith(folder: string, wanted: readonly Buffer[]): Promise<string[]> {
  const found: string[] = []
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue
    const bytes = await readFile(join(entry.parentPath, entry.name))
    if (wanted.some((one) => bytes.includes(one))) found.push(join(entry.parentPath, entry.name))
  }
  return found
}

/** The bytes as they are, in hex, and in base64 at each offset. */
const formsOf = (bytes: Buffer): Buffer[] => [
  bytes,
  Buffer.from(bytes.toString('hex')),
  ...(['base64', 'base64url'] as const).flatMap((encoding) =>
    [0, 1, 2].map((skip) => Buffer.from(bytes.toString(encoding, skip, skip + 30)))
  )
]

it('a Kubo resolves a name after the leader was killed, and the key stays on the servers', options, async (t) => {
  const bed = await Bed.of(t)
  const kubo = await Kubo.init()
  t.after(() => kubo.remove())
  const config = JSON.parse(await readFile(`${kubo.folder}/config`, 'utf8'))
  config.Addresses = { Swarm: ['/ip4/10.0.0.9/tcp/4001'], API: '/ip4/127.0.0.1/tcp/5001', Gateway: [] }
  config.Routing.Type = 'dhtserver'
  await writeFile(`${kubo.folder}/config`, JSON.stringify(config))
  const far = await bed.host('far', { lan: '10.0.0.9/24' })
  Object.assign(far.env, kubo.env)
  const ipfs = outsideProgram('ipfs').command.map(quote).join(' ')

  const shared = { CLUSTER_SECRET: secret(), CLUSTER_MONITORPINGINTERVAL: '1s' }
  const start = async (number: number, args: string, env: object) => {
    const host = await bed.host(`peer${number}`, { lan: `10.0.0.${number}/24` })
    Object.assign(host.env, shared, env)
    await host.run('quorate-service init')
    const file = host.file('.quorate', 'service.json')
    const settings = JSON.parse(await readFile(file, 'utf8'))
    const isolated = { bootstrap_multiaddress: [], routers: [], allowed_networks: ['10.0.0.0/24'] }
    Object.assign(settings.ipfs_connector.embedded, isolated)
    await writeFile(file, JSON.stringify(settings))
    const daemon = await host.start(`sh -c 'echo $$ >pid; exec quorate-service daemon ${args}'`).ready(LONG_MS)
    const info = await until('its IPFS node has started', async () => {
      const self = await host.json<{ id: string; ipfs?: { id?: string } }>(`${API}/id`)
      return self.ipfs?.id ? { id: self.id, node: `/ip4/10.0.0.${number}/tcp/4001/p2p/${self.ipfs.id}` } : undefined
    })
    return { host, daemon, ...info }
  }
  const isPublic = { CLUSTER_EMBEDDED_NETWORK: 'public' }
  const seed = await start(1, '', isPublic)
  const bootstrap = `--bootstrap /ip4/10.0.0.1/tcp/9096/p2p/${seed.id}`
  const [client, ...others] = await Promise.all([
    start(4, bootstrap, { CLUSTER_ROLE: 'client' }),
    start(2, bootstrap, isPublic),
    start(3, bootstrap, isPublic)
  ])
  const servers = [seed, ...others]
  const leader = await until(
    'three servers vote and agree on the leader',
    async () => {
      const rows = (await seed.host.http(`${API}/peers/raft`)).body.match(/^\{.*/gm) ?? []
      const peers = rows.map((row) => JSON.parse(row) as { voice?: string; leader?: string })
      const isSettled =
        peers.length === 3 && peers.every((one) => one.voice === 'voter' && one.leader === peers[0]!.leader)
      return isSettled ? servers.find(({ id }) => id === peers[0]!.leader) : undefined
    },
    LONG_MS
  )
  const survivors = servers.filter((server) => server !== leader)
  const witness = survivors[0]!.host
  const events = witness.start(`curl -sSN -D - ${API}/events`)
  await events.logged(' 200 ')

  // The key of a Kubo enters through the client.
  const name = await kubo.ipfs('key', 'gen', 'blog')
  await kubo.ipfs('key', 'export', 'blog', '-o', far.file('blog.key'))
  await kubo.ipfs('key', 'rm', 'blog')
  const key = await readFile(far.file('blog.key'))
  const ctl = (line: string): Promise<string> => client.host.run(`quorate-ctl ${line}`, { timeoutMs: LONG_MS })
  await ctl(`name import blog ${quote(far.file('blog.key'))}`)
  for (const { host } of servers)
    await until('each server has the name', async () => (await host.http(`${API}/names`)).body.includes(name), LONG_MS)
  await witness.run('kill -USR2 $(cat pid)')
  await survivors[0]!.daemon.logged('wrote a flight record')
  await ctl(`name publish blog ${first}`)
  await until(
    'the list says that nobody takes the record',
    async () => /no peer of the DHT/.test(await ctl('name ls')),
    LONG_MS
  )
  const resolvesOn = async (host: Host, value: string): Promise<boolean> =>
    (await host.http(`${API}/pins/ipns/${name}`, ['-X', 'POST'])).body.includes(value.slice('/ipfs/'.length))
  await until('the client resolves it on its private network', () => resolvesOn(client.host, first), LONG_MS)

  await leader.daemon.stop('SIGKILL')

  // Kubo starts only now, so it cannot have the record from the killed leader.
  await far.start(`${ipfs} daemon`).logged('Daemon is ready')
  const kuboResolves = (value: string) =>
    until(
      `Kubo resolves the name to ${value}`,
      async () => {
        for (const { node } of survivors) await far.attempt(`${ipfs} swarm connect ${node}`)
        const { stdout } = await far.attempt(`${ipfs} name resolve --nocache --dht-timeout=3s ${name}`)
        return stdout.trim() === value
      },
      LONG_MS
    )
  await kuboResolves(first)
  await ctl(`name publish blog ${second}`)
  await kuboResolves(second)
  await until('the client resolves the new value', () => resolvesOn(client.host, second), LONG_MS)
  await events.logged(second.slice('/ipfs/'.length))
  const exporting = `quorate-ctl name export blog -o ${quote(far.file('again.key'))}`
  const refused = await client.host.attempt(exporting, { timeoutMs: LONG_MS })
  assert.match(refused.stdout + refused.stderr, /not sent to clients. Ask a server/)
  await witness.run(exporting, { timeoutMs: LONG_MS })
  assert.deepEqual(await readFile(far.file('again.key')), key)

  await witness.run('quorate-service state export -f export.json')
  await Promise.all([client, ...survivors].map(({ daemon }) => daemon.stop()))
  await leader.host.run('quorate-service state export -f export.json --stale')
  // After a head of four bytes, the protobuf has the secret half of the key.
  const forms = formsOf(key.subarray(4, 36))
  assert.deepEqual(await filesWith(client.host.disk, forms), [])
  for (const { host } of servers) {
    const files = await filesWith(host.disk, forms)
    assert.notDeepEqual(files, [])
    assert.deepEqual(
      files.filter((file) => !/\.quorate\/(raft|state)\//.test(file) || /flight/.test(file)),
      []
    )
  }
  const flightRecords = witness.file('.quorate', 'raft', 'flight-records')
  assert.equal((await filesWith(flightRecords, [Buffer.from('\x04blog\x07ed25519')])).length, 1)
  for (const running of [events, ...[client, ...servers].map(({ daemon }) => daemon)]) {
    const { stdout, stderr } = await running.finished()
    assert.ok(!forms.some((form) => Buffer.from(stdout + stderr).includes(form)))
  }

  const { stderr } = await leader.host.attempt('quorate-service state cleanup --force')
  const [, kept = ''] = /quorate-ctl name import blog (\S+)/.exec(stderr) ?? assert.fail(stderr)
  assert.equal(await leader.host.run(`base64 -w0 ${kept}`), key.toString('base64'))
})
