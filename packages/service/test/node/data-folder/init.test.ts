import assert from 'node:assert/strict'
import { chmod, mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { spaceOf } from '@quorate/base/disk'
import { formatBytes } from '@quorate/base/format-bytes'
import { ConfigError } from '../../../../config/src/errors.ts'
import { loadConfig } from '../../../../config/src/load.ts'
import { temporaryFolder } from '../../../../config/test/temporary-folder.ts'
import { lockFolder } from '../../../src/node/data-folder/folder-lock.ts'
import { loadIdentity } from '../../../src/node/data-folder/identity.ts'
import { type InitOptions, initFolder } from '../../../src/node/data-folder/init.ts'

const ids = ['12D3KooWQYV9dGMFoRzNStwpXztXaBUjtPqi6aU76ZgUriHhKust', 'QmcgpsyWgH8Y8ajJz1Cu72KnS5uo2Aa2LpzU7kinSupNKC']
const peers = ids.map((id) => `/dns4/peer.example.org/tcp/9096/p2p/${id}`)

interface Run {
  readonly folder: string
  readonly said: string[]
  init(options?: Partial<InitOptions>): Promise<boolean>
}

async function newRun(context: TestContext): Promise<Run> {
  const folder = join(await temporaryFolder(context), 'new', 'folder')
  const said: string[] = []
  return {
    folder,
    said,
    init: (options) =>
      initFolder({
        folder,
        env: {},
        confirmOverwrite: () => assert.fail('there was nothing to ask'),
        say: (message) => said.push(message),
        ...options
      })
  }
}

describe('init', () => {
  it('closes a folder that existed, except to its chosen group and to the users of a socket', async (context) => {
    for (const [before, hasSocket, after] of [
      [0o755, false, 0o700],
      [0o755, true, 0o751],
      [0o750, false, 0o750],
      [0o2775, false, 0o2770],
      [0o1777, false, 0o1777]
    ] as const) {
      const run = await newRun(context)
      await mkdir(run.folder, { recursive: true })
      await chmod(run.folder, before)
      await run.init({ env: hasSocket ? { CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: `/unix${run.folder}/api` } : {} })
      assert.equal(((await stat(run.folder)).mode & 0o7777).toString(8), after.toString(8))
    }
  })

  it('creates a folder that the daemon can use and that only its owner can read', async (context) => {
    const { folder, said, init } = await newRun(context)
    assert.equal(await init(), true)
    const config = await loadConfig(folder, {})
    assert.deepEqual(config.warnings, [])
    assert.equal(config.cluster.secret?.length, 32)
    assert.ok(config.ipfsConnector.kind === 'embedded')
    assert.equal(config.ipfsConnector.network, 'public')
    assert.equal(config.cluster.mdnsIntervalMs, 10_000)
    await loadIdentity(folder, {})
    const modes = await Promise.all(
      ['', 'service.json', 'identity.json', 'peerstore'].map(
        async (name) => (await stat(join(folder, name))).mode & 0o777
      )
    )
    assert.deepEqual(modes.slice(0, 3), [0o700, 0o600, 0o600])
    assert.deepEqual(said.slice(0, 3), [
      `configuration written to ${folder}/service.json.`,
      `new identity written to ${folder}/identity.json`,
      `new empty peerstore written to ${folder}/peerstore.`
    ])
  })

  it('takes storage_max from the disk, and says so and that the node is public', async (context) => {
    const { folder, said, init } = await newRun(context)
    await init()
    const { ipfsConnector } = await loadConfig(folder, {})
    assert.ok(ipfsConnector.kind === 'embedded')
    assert.ok(Math.abs(ipfsConnector.storageMaxBytes / spaceOf(folder)!.totalBytes - 0.8) < 0.005)
    assert.equal(ipfsConnector.announce, 'entities')
    assert.ok(said[3]?.startsWith(`storage_max is ${formatBytes(ipfsConnector.storageMaxBytes, 'config')}: `))
    assert.match(said[4] ?? '', /is public: it announces what it pins.*config set --private/)

    const other = await newRun(context)
    await other.init({ env: { CLUSTER_EMBEDDED_STORAGEMAX: '3GB', CLUSTER_EMBEDDED_NETWORK: 'private' } })
    assert.match(other.said.at(-1) ?? '', /^storage_max is 3GB: /)
  })

  it('creates a new secret and identity each time', async (context) => {
    const [one, other] = [await newRun(context), await newRun(context)]
    await Promise.all([one.init(), other.init()])
    const configs = await Promise.all([one, other].map(({ folder }) => loadConfig(folder, {})))
    assert.notDeepEqual(configs[0]?.cluster.secret, configs[1]?.cluster.secret)
    const [first, second] = await Promise.all([one, other].map(({ folder }) => loadIdentity(folder, {})))
    assert.notEqual(first?.peerId.toString(), second?.peerId.toString())
  })

  it('writes the peers to init_peerset and the peerstore', async (context) => {
    const { folder, said, init } = await newRun(context)
    await init({ peers })
    assert.deepEqual((await loadConfig(folder, {})).consensus.raft.initPeerset, ids)
    assert.equal(await readFile(join(folder, 'peerstore'), 'utf8'), `${peers.join('\n')}\n`)
    assert.ok(said.includes(`peerstore written to ${folder}/peerstore with 2 entries.`))
  })

  it('writes the current environment variables to the file', async (context) => {
    const { folder, init } = await newRun(context)
    const secret = 'ab'.repeat(32)
    await init({ env: { CLUSTER_SECRET: secret, CLUSTER_PEERNAME: 'one', CLUSTER_RAFT_INITPEERSET: ids.join(',') } })
    const { cluster, consensus } = await loadConfig(folder, {})
    assert.equal(Buffer.from(cluster.secret ?? []).toString('hex'), secret)
    assert.equal(cluster.peername, 'one')
    assert.deepEqual(consensus.raft.initPeerset, ids)
  })

  it('supports a Kubo daemon, free ports, and a source', async (context) => {
    const kubo = await newRun(context)
    await kubo.init({ ipfs: { kind: 'ipfshttp', nodeMultiaddress: '/dns4/kubo/tcp/5001' }, randomPorts: true })
    const { ipfsConnector, cluster, api } = await loadConfig(kubo.folder, {})
    assert.ok(ipfsConnector.kind === 'ipfshttp')
    assert.equal(ipfsConnector.nodeMultiaddress, '/dns4/kubo/tcp/5001')
    assert.doesNotMatch(cluster.listenMultiaddress.join(), /\/tcp\/9096$/)
    assert.doesNotMatch(api.restapi?.httpListenMultiaddress.join() ?? '', /\/tcp\/9094$/)

    const remote = await newRun(context)
    await remote.init({ source: 'http://127.0.0.1:1/service.json' })
    const text = await readFile(join(remote.folder, 'service.json'), 'utf8')
    assert.deepEqual(JSON.parse(text), { source: 'http://127.0.0.1:1/service.json' })
  })

  it('writes nothing if an option is invalid', async (context) => {
    const { folder, init } = await newRun(context)
    const refused: Partial<InitOptions>[] = [
      { env: { CLUSTER_DIALPEERTIMEOUT: 'soon' } },
      { peers: ['/ip4/1.2.3.4/tcp/9096', peers[0] ?? ''] },
      { secret: async () => 'too short' },
      { ipfs: { kind: 'ipfshttp', nodeMultiaddress: 'localhost:5001' } }
    ]
    for (const options of refused) await assert.rejects(init(options), ConfigError)
    assert.deepEqual(await readdir(folder).catch(() => []), [])
  })

  it('asks before it overwrites a configuration, and keeps the identity and the peerstore', async (context) => {
    const { folder, init } = await newRun(context)
    await init({ peers })
    const before = await loadIdentity(folder, {})
    const text = await readFile(join(folder, 'service.json'), 'utf8')
    await writeFile(join(folder, 'peerstore'), `# mine\n${peers[0]}\n`)

    assert.equal(await init({ confirmOverwrite: async () => false }), false)
    assert.equal(await readFile(join(folder, 'service.json'), 'utf8'), text)

    assert.equal(await init({ confirmOverwrite: async () => true }), true)
    assert.notEqual(await readFile(join(folder, 'service.json'), 'utf8'), text)
    assert.equal((await loadIdentity(folder, {})).peerId.toString(), before.peerId.toString())
    assert.equal(await readFile(join(folder, 'peerstore'), 'utf8'), `# mine\n${peers[0]}\n`)
  })

  it('refuses a folder that a daemon uses', async (context) => {
    const { folder, init } = await newRun(context)
    await init()
    const lock = lockFolder(folder)
    context.after(() => lock.release())
    await assert.rejects(init({ confirmOverwrite: async () => true }), { code: 'LOCKED' })
  })
})
