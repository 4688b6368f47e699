/** Calls between two real hosts: who may call what, what is refused for its form, and how rows travel. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { multiaddr } from '@multiformats/multiaddr'
import type { PinInfo } from '@quorate/client/api'
import { createRpc, type RpcEndpoint } from '@quorate/wire'
import { decode, encode } from 'cborg'
import { CALLS_FROM, CALLS_TO } from '../../../src/cluster/rpc/allow-lists.ts'
import { rpcMethods } from '../../../src/cluster/rpc/methods.ts'
import { readPayload } from '../../../src/cluster/rpc/payloads.ts'
import { PeerRpc, RPC_PROTOCOL } from '../../../src/cluster/rpc/peer-rpc.ts'
import { testCid } from '../../state/fixtures.ts'
import { methodsByName } from './all-methods.ts'
import { openHost, type TestHost } from './hosts.ts'

const session = '0'.repeat(32)

const info = (cid: string): PinInfo => ({
  cid,
  name: '',
  peer: 'p',
  allocations: [],
  origins: [],
  createdMs: 1,
  metadata: { a: 'b' },
  peername: '',
  ipfsPeerId: undefined,
  ipfsPeerAddresses: [],
  status: 'pinned',
  timestampMs: 2,
  error: '',
  next: '',
  attemptCount: 0,
  priorityPin: false
})

/** Two hosts; `a` calls, `b` answers what `prepare` says. */
async function withPeers(
  prepare: (rpc: PeerRpc) => void,
  run: (a: { rpc: PeerRpc; raw: RpcEndpoint }, b: TestHost, members: Set<string>) => Promise<void>
): Promise<void> {
  await using hostA = await openHost()
  await using hostB = await openHost()
  const members = new Set<string>()
  const a = new PeerRpc({ libp2p: hostA.libp2p, isMember: () => true })
  const b = new PeerRpc({ libp2p: hostB.libp2p, isMember: (peer) => members.has(peer) })
  prepare(b)
  await b.start()
  await a.start()
  // The wire beneath, to send what the typed face would not.
  const raw = createRpc({ libp2p: hostA.libp2p, protocol: RPC_PROTOCOL, authorize: () => true })
  await hostA.libp2p.dial(multiaddr(hostB.address))
  try {
    await run({ rpc: a, raw }, hostB, members)
  } finally {
    await raw.stop()
    await a.stop()
    await b.stop()
  }
}

describe('a call between peers', () => {
  it('carries a request and its answer, and tells who called', async () => {
    const seen: unknown[] = []
    await withPeers(
      (rpc) => {
        rpc.handle(rpcMethods.peer.duplicates, async (request, { peer }) => {
          seen.push(request, peer)
          return { duplicates: [{ session, address: '/ip4/127.0.0.1/tcp/1' }] }
        })
        rpc.handle(rpcMethods.tracker.status, async ({ cid }) => info(cid))
      },
      async ({ rpc }, b, members) => {
        assert.deepEqual(await rpc.call(b.id, rpcMethods.peer.duplicates, { session }), {
          duplicates: [{ session, address: '/ip4/127.0.0.1/tcp/1' }]
        })
        const [request, peer] = seen
        assert.deepEqual(request, { session })
        members.add(String(peer))
        assert.deepEqual(await rpc.call(b.id, rpcMethods.tracker.status, { cid: testCid(1) }), info(testCid(1)))
      }
    )
  })

  it('of a stranger reaches open methods only', async () => {
    let calledCount = 0
    await withPeers(
      (rpc) => {
        rpc.handle(rpcMethods.peer.duplicates, async () => ({ duplicates: [] }))
        rpc.handle(rpcMethods.tracker.status, async ({ cid }) => {
          calledCount++
          return info(cid)
        })
        rpc.handleStream(rpcMethods.tracker.recoverAll, async function* () {
          calledCount++
          yield info(testCid(1))
        })
      },
      async ({ rpc, raw }, b) => {
        await rpc.call(b.id, rpcMethods.peer.duplicates, { session })
        const forbidden = { name: 'RpcRefusedError', code: 'forbidden' }
        await assert.rejects(rpc.call(b.id, rpcMethods.tracker.status, { cid: testCid(1) }), forbidden)
        await assert.rejects(
          rpc.stream(b.id, rpcMethods.tracker.recoverAll, null)[Symbol.asyncIterator]().next(),
          forbidden
        )
        for (const method of ['toString', '__proto__', 'constructor', 'Peer', ''])
          await assert.rejects(raw.call(b.id, method, encode(null)), forbidden, method)
        assert.equal(calledCount, 0)
      }
    )
  })

  it("of a form that is not the method's is refused before the handler sees it", async () => {
    let calledCount = 0
    await withPeers(
      (rpc) =>
        rpc.handle(rpcMethods.peer.duplicates, async () => {
          calledCount++
          return { duplicates: [] }
        }),
      async ({ raw }, b) => {
        for (const bytes of [
          new Uint8Array(),
          Buffer.from('not CBOR'),
          // A map that says it has 2^32 entries, and one that never ends.
          Buffer.from('ba ff ff ff ff'.replaceAll(' ', ''), 'hex'),
          Buffer.from('9b00000fffffffffff', 'hex'),
          encode(null),
          encode({}),
          encode({ session: 7 }),
          encode({ session: 'x'.repeat(32) }),
          encode([session])
        ]) {
          await assert.rejects(raw.call(b.id, 'Peer.duplicates', bytes), (error: Error & { remoteName?: string }) => {
            assert.equal(error.name, 'RpcRemoteError')
            assert.equal(error.remoteName, 'MalformedRpcError')
            assert.match(error.message, /^Peer \S+ sent a (malformed )?request of Peer\.duplicates/)
            return true
          })
        }
        assert.equal(calledCount, 0)
        assert.deepEqual(decode(await raw.call(b.id, 'Peer.duplicates', encode({ session, more: 1 }))), {
          duplicates: []
        })
      }
    )
  })

  it("whose answer is not of the method's form fails here", async () => {
    await using hostA = await openHost()
    await using hostB = await openHost()
    const rpc = new PeerRpc({ libp2p: hostA.libp2p, isMember: () => true })
    const raw = createRpc({ libp2p: hostB.libp2p, protocol: RPC_PROTOCOL, authorize: () => true })
    let answer = Buffer.from('nonsense') as Uint8Array
    raw.handle('Peer.duplicates', async () => answer)
    raw.handle('Tracker.recoverAll', async () =>
      (async function* () {
        yield encode([{ ...info('x'), ipfsPeerId: null }])
      })()
    )
    await raw.start()
    await rpc.start()
    await hostA.libp2p.dial(multiaddr(hostB.address))
    const malformed = { name: 'MalformedRpcError', message: /sent a (malformed )?response of / }
    await assert.rejects(rpc.call(hostB.id, rpcMethods.peer.duplicates, { session }), malformed)
    answer = encode({ duplicates: Array.from({ length: 65 }, () => ({ session, address: '' })) })
    await assert.rejects(rpc.call(hostB.id, rpcMethods.peer.duplicates, { session }), malformed)
    await assert.rejects(
      rpc.stream(hostB.id, rpcMethods.tracker.recoverAll, null)[Symbol.asyncIterator]().next(),
      malformed
    )
    await rpc.stop()
    await raw.stop()
  })

  it('may have a row that cannot be read: it is shown as an error, and the others follow', async () => {
    const rows = [info(testCid(1)), { ...info(testCid(2)), status: 'resting' }, info(testCid(3))]
    const [first, second, third] = readPayload(rpcMethods.tracker.recoverAll, 'response', encode(rows), 'a peer')
    assert.deepEqual([first, third], [rows[0], rows[2]])
    assert.deepEqual([second?.cid, second?.status], [testCid(2), 'cluster_error'])
    assert.match(second?.error ?? '', /cannot read/)
  })

  it('that fails there says how, with the code of the error', async () => {
    await withPeers(
      (rpc) =>
        rpc.handle(rpcMethods.peer.duplicates, () => {
          throw Object.assign(new Error('not this time'), { name: 'SomeError', code: 'some-code' })
        }),
      async ({ rpc }, b) => {
        await assert.rejects(rpc.call(b.id, rpcMethods.peer.duplicates, { session }), {
          name: 'RpcRemoteError',
          remoteName: 'SomeError',
          code: 'some-code',
          message: 'not this time'
        })
      }
    )
  })

  it('answers rows in frames of many, however long the rows are', async () => {
    const count = 1_000
    let given = 0
    await withPeers(
      (rpc) =>
        rpc.handleStream(rpcMethods.tracker.recoverAll, async function* () {
          for (; given < count; given++) yield info(testCid(given))
        }),
      async ({ rpc, raw }, b, members) => {
        members.has = () => true
        const rows: string[] = []
        for await (const { cid } of rpc.stream(b.id, rpcMethods.tracker.recoverAll, null)) rows.push(cid)
        assert.deepEqual(
          rows,
          Array.from({ length: count }, (_, index) => testCid(index))
        )
        given = 0
        let rowsInFrames = 0
        let frames = 0
        for await (const frame of raw.stream(b.id, 'Tracker.recoverAll', encode(null))) {
          assert.ok(frame.length < 128 * 1024, `a frame of ${frame.length} bytes`)
          rowsInFrames += (decode(frame) as unknown[]).length
          frames++
        }
        assert.equal(rowsInFrames, count)
        assert.ok(frames > 1 && frames < 20, `${frames} frames`)
      }
    )
  })

  it('that is left early ends the source there', async () => {
    const { promise: ended, resolve: onEnd } = Promise.withResolvers<void>()
    await withPeers(
      (rpc) =>
        rpc.handleStream(rpcMethods.ipfs.repoGc, async function* (_request, { signal }) {
          try {
            while (!signal.aborted) yield { cid: testCid(1) }
          } finally {
            onEnd()
          }
        }),
      async ({ rpc }, b, members) => {
        members.has = () => true
        for await (const _row of rpc.stream(b.id, rpcMethods.ipfs.repoGc, null)) break
        await ended
      }
    )
  })
})

describe('the table of methods', () => {
  it('opens to strangers what a joiner needs, and nothing else', () => {
    const open = [...methodsByName.values()].filter(({ trust }) => trust === 'open')
    assert.deepEqual(open.map(({ name }) => name).sort(), [
      'Cluster.firstMembers',
      'Cluster.found',
      'Cluster.ipfsKeyUser',
      'Cluster.join',
      'Cluster.joinClient',
      'Cluster.membership',
      'Peer.duplicates',
      'Peer.info',
      'Peer.storedIpfsId'
    ])
  })

  it('has every call that the lists for peers without full rights name', () => {
    const listed = [...Object.values(CALLS_FROM), ...Object.values(CALLS_TO)].flatMap((names) => [...names])
    assert.ok(listed.includes('Erasures.listed'))
    assert.deepEqual(
      listed.filter((name) => !methodsByName.has(name)),
      []
    )
  })

  it('keeps consensus and the work of the leader to the servers', () => {
    for (const { name, trust } of methodsByName.values()) {
      assert.equal(
        trust === 'server',
        name.startsWith('Consensus.') || ['Names.announcements', 'Ipfs.discard', 'Trees.store'].includes(name),
        name
      )
    }
  })
})
