/** A private cluster and two real Kubo nodes: one belongs to a member, and the other one only knows the address of port 4001. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { absentCid, readContent, untilStatus } from '../support/content.ts'
import { Daemon, freePort, secret, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

describe('a private cluster', { skip: withoutKubo }, () => {
  const parts = new AsyncDisposableStack()
  const env = { CLUSTER_SECRET: secret() }
  let server: Daemon
  let other: Daemon
  let member: Daemon
  let memberKubo: Kubo
  let stranger: Kubo
  let pinningPort: number

  async function startKubo(): Promise<Kubo> {
    return await parts.adopt(await Kubo.init(), (kubo) => kubo.remove()).start()
  }
  async function init(name: string, more: NodeJS.ProcessEnv = {}): Promise<Daemon> {
    return parts.adopt(await Daemon.init({ name, env: { ...env, ...more } }), (daemon) => daemon.remove())
  }
  /** Adds a file that only `server` holds. */
  async function addToServer(): Promise<string> {
    const file = join(server.folder, 'upload')
    await writeFile(file, randomBytes(300_000))
    const copies = ['--replication-min', '1', '--replication-max', '1', '--allocations', server.id]
    const { code, stdout, stderr } = await server.ctl('add', '--quieter', ...copies, file)
    assert.equal(code, 0, stderr)
    return stdout.trim()
  }
  async function addToStranger(): Promise<{ cid: string; bytes: Buffer }> {
    const [file, bytes] = [join(stranger.folder, 'upload'), randomBytes(3_000_000)]
    await writeFile(file, bytes)
    return { cid: await stranger.ipfs('add', '-Q', file), bytes }
  }
  const connect = async (kubo: Kubo): Promise<string> =>
    kubo.ipfs('swarm', 'connect', (await server.client.id()).ipfs.addresses[0]!)
  const fetchAll = (kubo: Kubo, cid: string, timeout: string) => kubo.ipfs('--timeout', timeout, 'pin', 'add', cid)

  before(async () => {
    pinningPort = await freePort()
    ;[stranger, memberKubo] = await Promise.all([startKubo(), startKubo()])
    ;[server, other, member] = await Promise.all([
      init('server', {
        CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${pinningPort}`,
        CLUSTER_EMBEDDED_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${await freePort()}`
      }),
      init('other'),
      init('member')
    ])
    const file = join(member.folder, 'service.json')
    const ipfshttp = { node_multiaddress: memberKubo.api, connect_swarms_delay: '0s' }
    await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), ipfs_connector: { ipfshttp } }))
    await server.start().ready()
    await server.admitKubo(member)
    await other.start(['--bootstrap', server.address]).ready()
  })
  after(() => parts.disposeAsync())

  it('gives a stranger no block, and does not ask it for a pin that has another origin', async () => {
    await connect(stranger)
    const { ipfs } = await server.client.id()
    await server.client.pin(absentCid(), { origins: (await other.client.id()).ipfs.addresses })
    const cid = await addToServer()
    assert.equal((await readContent(other, cid)).length, 300_000)
    await assert.rejects(fetchAll(stranger, cid, '2s'), /deadline exceeded/)
    assert.equal(await stranger.ipfs('bitswap', 'wantlist', `--peer=${ipfs.id}`), '')
  })

  it('pins what a stranger supplies: by `ipfs pin remote`, or by connecting', async () => {
    const remote = await addToStranger()
    await stranger.ipfs('swarm', 'disconnect', `/p2p/${(await server.client.id()).ipfs.id}`)
    await stranger.ipfs('pin', 'remote', 'service', 'add', 'quorate', `http://127.0.0.1:${pinningPort}`, 'any-key')
    await stranger.ipfs('pin', 'remote', 'add', '--service=quorate', remote.cid)
    const connected = await addToStranger()
    await server.client.pin(connected.cid)
    for (const { cid, bytes } of [remote, connected]) {
      await untilStatus([server, other], cid, 'pinned')
      assert.deepEqual(await readContent(other, cid), bytes)
    }
  })

  it('serves the Kubo of a member, also for a request from before its join', async () => {
    const cid = await addToServer()
    await connect(memberKubo)
    const fetched = fetchAll(memberKubo, cid, '60s')
    await until('Kubo wants the file', async () => (await memberKubo.ipfs('bitswap', 'wantlist')) !== '')
    await member.start(['--client', '--bootstrap', server.address]).ready()
    await fetched
  })

  it('serves it after a restart without a majority, although its peer is down', async () => {
    const cid = await addToServer()
    await Promise.all([server, other, member].map((daemon) => daemon.stop('SIGKILL')))
    server.start()
    await fetchAll(memberKubo, cid, '30s')
    await other.start().ready()
    await server.ready()
  })

  it('does not serve it after its peer was removed', async () => {
    const cid = await addToServer()
    const { code, stderr } = await server.ctl('peers', 'rm', '--allow-loss', member.id)
    assert.equal(code, 0, stderr)
    const nodes = join(server.folder, 'ipfs-nodes.json')
    await until('the server forgets it', async () => !(await readFile(nodes, 'utf8')).includes(member.id))
    await connect(memberKubo)
    await assert.rejects(fetchAll(memberKubo, cid, '2s'), /deadline exceeded/)
  })
})
