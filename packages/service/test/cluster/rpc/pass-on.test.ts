/** Calls between two clients that know no address of each other, through a server. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { multiaddr } from '@multiformats/multiaddr'
import { createRpc } from '@quorate/wire'
import { collect } from '../../../../ipfs/test/blocks.ts'
import { rpcMethods } from '../../../src/cluster/rpc/methods.ts'
import { PeerRpc, RPC_PROTOCOL } from '../../../src/cluster/rpc/peer-rpc.ts'
import { testCid } from '../../state/fixtures.ts'
import { until } from '../consensus/fakes.ts'
import { openHost } from './hosts.ts'

const { tracker, ipfs, peer, consensus } = rpcMethods

/** `a` and `b` do not listen. `a` is connected to an old server first, which does not know `Peer.passOn`. */
async function setUp(t: TestContext) {
  const silent = { listenMultiaddrs: [] }
  const [old, server, a, b] = [await openHost(), await openHost(), await openHost(silent), await openHost(silent)]
  const members = new Set([old.id, server.id, a.id, b.id])
  const init = {
    isMember: (id: string) => members.has(id),
    isServer: (id: string) => id === old.id || id === server.id
  }
  const [serverRpc, rpcA, rpcB] = [server, a, b].map(({ libp2p }) => new PeerRpc({ libp2p, ...init }))
  const all = [
    serverRpc!,
    rpcA!,
    rpcB!,
    createRpc({ libp2p: old.libp2p, protocol: RPC_PROTOCOL, authorize: () => false })
  ]
  t.after(async () => {
    for (const rpc of all) await rpc.stop()
    for (const host of [old, server, a, b]) await host[Symbol.asyncDispose]()
  })
  for (const rpc of all) await rpc.start()
  await a.libp2p.dial(multiaddr(old.address))
  for (const client of [a, b]) await client.libp2p.dial(multiaddr(server.address))
  await until(() => server.libp2p.getPeers().length >= 2)
  return { a: rpcA!, b: rpcB!, ids: { a: a.id, b: b.id, server: server.id }, members }
}

describe('a call between two clients that cannot connect', { timeout: 60_000 }, () => {
  it('goes through a server, and has the answers and errors of a direct call', async (t) => {
    const { a, b, ids } = await setUp(t)
    const cids = Array.from({ length: 3000 }, (_, at) => ({ cid: testCid(at) }))
    b.handle(tracker.count, async () => ({ pinned: 3 }))
    b.handleStream(ipfs.repoGc, async function* () {
      yield* cids
    })
    b.handle(ipfs.repoStat, () => Promise.reject(Object.assign(new TypeError('no disk'), { code: 'disk' })))
    b.handle(tracker.removals, () => new Promise(() => undefined))
    assert.deepEqual(await a.call(ids.b, tracker.count, null), { pinned: 3 })
    assert.deepEqual(await collect(a.stream(ids.b, ipfs.repoGc, null)), cids)
    const remote = { name: 'RpcRemoteError', remoteName: 'TypeError', code: 'disk', message: 'no disk', peer: ids.b }
    await assert.rejects(a.call(ids.b, ipfs.repoStat, null), remote)
    await assert.rejects(a.call(ids.b, peer.info, null), { name: 'RpcRefusedError', code: 'unknown-method' })
    await assert.rejects(a.call(ids.b, tracker.removals, null, { timeoutMs: 200 }), {
      name: 'RpcTimeoutError',
      peer: ids.b
    })
  })

  it('cannot borrow the rights of the server, form a loop, or take all its calls', async (t) => {
    const { a, b, ids, members } = await setUp(t)
    const passOn = (to: string, method: string) =>
      collect(a.stream(ids.server, peer.passOn, { to, method, payload: Uint8Array.of(0xf6), timeoutMs: 30_000 }))
    const refused = { code: 'not-passed-on' }
    await assert.rejects(passOn(ids.b, consensus.status.name), refused)
    await assert.rejects(passOn(ids.b, peer.passOn.name), refused)
    await assert.rejects(passOn('no peer', tracker.count.name), refused)

    const answer = Promise.withResolvers<{ pinned: number }>()
    let calls = 0
    b.handle(tracker.count, () => {
      calls++
      return answer.promise
    })
    const running = Array.from({ length: 32 }, () => passOn(ids.b, tracker.count.name))
    await until(() => calls === 32)
    await assert.rejects(passOn(ids.b, tracker.count.name), refused)
    answer.resolve({ pinned: 1 })
    await Promise.all(running)
    assert.deepEqual(await a.call(ids.b, tracker.count, null), { pinned: 1 })

    members.delete(ids.a)
    await assert.rejects(passOn(ids.b, tracker.count.name), { code: 'forbidden' })
  })
})
