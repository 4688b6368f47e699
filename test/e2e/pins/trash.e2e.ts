/** Removed pins come back, and `cluster.keep_removed` keeps their content: on a server with the embedded node, and on a client with Kubo. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { type AddOptions, createClient } from '@quorate/client'
import { absentCid, allocationsOf, rawCid, readContent, untilStatus } from '../support/content.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

const ports = { proxy: await freePort(), pinning: await freePort() }
let server: Daemon
let client: Daemon
let kubo: Kubo | undefined
let peers: readonly Daemon[] = []
before(async () => {
  const env = { CLUSTER_SECRET: secret() }
  kubo = withoutKubo === false ? await Kubo.init() : undefined
  await kubo?.start()
  ;[server, client] = await Promise.all([
    Daemon.init({
      name: 'server',
      env: {
        ...env,
        CLUSTER_STATESYNCINTERVAL: '500ms',
        CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${ports.proxy}`,
        CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${ports.pinning}`
      }
    }),
    Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' }, initArgs: kubo ? ['--ipfs', kubo.api] : [] })
  ])
  peers = [server, client]
  await server.start().ready()
  if (kubo) await server.admitKubo(client)
  await client.start(['--bootstrap', server.address]).ready()
})
after(async () => {
  await cleanUp(peers)
  await kubo?.remove()
})

/**
 * Waits until the peers have as many copies as the pinset asks for. The status of one CID does not do: the client reads it from the server, and may
 * report it before the change has reached its tracker.
 */
async function settled(): Promise<void> {
  await until('no copy is waiting', async () => {
    const { pins, copies } = await server.client.statusCount()
    const { pinned = 0, ...others } = copies
    const held = (await Array.fromAsync(server.client.allocations())).flatMap(({ type, allocations }) =>
      type === 'meta-pin' ? [] : allocations.length === 0 ? peers.map(({ id }) => id) : allocations
    )
    assert.deepEqual([pinned, Object.values(others).filter((count) => count > 0)], [held.length, []], `${pins} pins`)
    return true
  })
}

/** Adds a file of three blocks at each peer, so that none has to fetch it. */
async function add(options: Partial<AddOptions> = {}, at = peers): Promise<{ cid: string; content: Buffer }> {
  const content = randomBytes(600_000)
  let root = ''
  for (const peer of at) {
    const noPin = peer !== at.at(-1)
    for await (const { cid } of peer.client.add([{ path: 'file', content }], {
      ...options,
      noPin,
      cidVersion: 1,
      rawLeaves: true
    }))
      root = cid ?? root
  }
  if (options.shard !== true) await untilStatus(peers, root, 'pinned')
  await settled()
  return { cid: root, content }
}

const removed = (...cids: string[]) => Array.fromAsync(client.client.removedPins({ cids }))
const restore = async (cid: string) => (await Array.fromAsync(client.client.restorePins({ cids: [cid] })))[0]!

/** Each is a peer ID and a CID. */
const deleted = new Set<string>()

/** Collects garbage once the peers have nothing left to do. @returns whether each peer has deleted the first chunk of the file so far */
async function collect(content: Buffer): Promise<readonly boolean[]> {
  await allocationsOf(client, 'linearizable')
  await settled()
  const { peerMap } = await server.client.repoGc()
  for (const { id } of peers) {
    assert.equal(peerMap[id]!.error, '')
    for (const { key } of peerMap[id]!.keys) deleted.add(`${id} ${key}`)
  }
  const chunk = rawCid(content.subarray(0, 262_144))
  return peers.map(({ id }) => deleted.has(`${id} ${chunk}`))
}

async function restart(keep: string): Promise<void> {
  assert.equal((await server.ctl('policy', 'set', '--keep-removed', keep)).code, 0)
  await server.stop('SIGKILL')
  await server.start().ready()
  await until('both peers answer', async () => {
    const { peerMap } = await server.client.statusCount()
    return peers.every(({ id }) => peerMap[id]?.error === '')
  })
}

describe('by default', () => {
  it('records each way of removing a pin, and restores the pins with their options', async () => {
    const files = [await add({ name: 'a', metadata: { b: 'c' } }), await add(), await add(), await add()]
    const cids = files.map(({ cid }) => cid) as [string, string, string, string]
    const before = (await server.client.allocation(cids[0])).pin
    const { token } = await server.client.tokenCreate({ name: 'ci', role: 'pin' })
    const pinner = createClient({ baseUrl: client.api, token })
    await until('the client knows the token', () => pinner.id())
    await pinner.unpin(cids[0])
    await fetch(`http://127.0.0.1:${ports.proxy}/api/v0/pin/rm?arg=${cids[1]}`, { method: 'POST' })
    const headers = { authorization: `Bearer ${token}` }
    await fetch(`http://127.0.0.1:${ports.pinning}/pins/${cids[2]}`, { method: 'DELETE', headers })
    await server.client.pin(cids[3], { expireAtMs: Date.now() + 4000 })
    await until('the pin has expired', async () => (await removed()).length === 4)
    assert.deepEqual(
      (await removed(...cids)).map(({ by }) => by),
      ['token ci', '127.0.0.1', 'token ci', 'expiry']
    )
    await assert.rejects(Array.fromAsync(pinner.purgePins({ all: true })), { code: 'role-missing' })
    await assert.rejects(Array.fromAsync(pinner.restorePins({})), /no removed pins are selected/)

    const { code, stdout, stderr } = await client.ctl('pin', 'restore', '--since', '1h')
    assert.deepEqual([code, stderr], [0, '4 pins restored\n'], stdout)
    assert.deepEqual(
      { ...(await client.client.allocation(cids[0])).pin, timestampMs: 0 },
      { ...before, timestampMs: 0 }
    )
    assert.equal((await client.client.allocation(cids[3])).pin.expireAtMs, undefined)
    assert.deepEqual(await removed(), [])
    assert.equal((await restore(cids[0])).error, 'it is pinned already')
    assert.equal((await restore(absentCid())).error, 'it is not in the trash')
  })

  it('says that content was collected, although its first block is left', async () => {
    const { cid, content } = await add()
    await server.client.unpin(cid)
    await settled()
    await untilStatus(peers, cid, 'unpinned')
    await server.client.pin(cid, { mode: 'direct' })
    assert.deepEqual(await collect(content), [true, true])
    assert.deepEqual(await restore(cid), { cid, name: '', content: 'collected', hadExpired: false, error: '' })
    await server.client.unpin(cid)
    await collect(content)
  })
})

describe('with keep_removed', () => {
  it('keeps content across other pins, collections and crashes, until an admin purges it', async () => {
    await restart('1000h')
    const { cid, content } = await add({ name: 'kept' })
    await server.client.unpin(cid)
    await server.client.pin(cid, { mode: 'direct' })
    assert.deepEqual(await collect(content), [false, false])
    await server.client.unpin(cid)
    await collect(content)
    await restart('1000h')
    assert.deepEqual(await collect(content), [false, false])
    const [entry] = await removed(cid)
    assert.equal(entry!.keptUntilMs! - entry!.removedAtMs, 1000 * 3_600_000)
    assert.deepEqual(await restore(cid), { cid, name: 'kept', content: 'present', hadExpired: false, error: '' })
    assert.ok((await readContent(server, cid)).equals(content))
    await settled()

    await server.client.unpin(cid)
    await collect(content)
    assert.equal((await client.ctl('pin', 'purge', '--all')).code, 0)
    assert.deepEqual(await collect(content), [true, true])
    assert.deepEqual(await removed(), [])
  })

  it('restores sharded content as a whole, on the peer that has it', async () => {
    const copies = { replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: [server.id] }
    const { cid, content } = await add({ shard: true, shardSizeBytes: 300_000, ...copies }, [server])
    const pins = async () =>
      (await Array.fromAsync(server.client.allocations())).map((pin) => ({ ...pin, timestampMs: 0 }))
    const before = await pins()
    await server.client.unpin(cid)
    await collect(content)
    assert.deepEqual(
      (await removed()).map(({ pin }) => pin.cid),
      [cid]
    )
    assert.equal((await restore(cid)).content, 'present')
    assert.deepEqual(await pins(), before)
    assert.ok((await readContent(server, cid)).equals(content))
  })

  it('releases the content when its time has passed', async () => {
    await restart('2s')
    const { cid, content } = await add()
    await server.client.unpin(cid)
    await until('both peers have deleted the blocks', async () => (await collect(content)).every(Boolean))
    assert.equal((await restore(cid)).content, 'collected')
  })
})
