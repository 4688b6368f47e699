/** Pins through a server that may fail: nothing is lost, nothing is applied twice, and no older state is read. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defaultPinOptions } from '@quorate/client/api'
import { SessionClient } from '@quorate/raft'
import { RemotePins } from '../../src/client-role/remote-pins.ts'
import { Seen, serverCalls } from '../../src/client-role/server-calls.ts'
import { ServerLink } from '../../src/client-role/server-link.ts'
import { WriteSession } from '../../src/cluster/consensus/write-session.ts'
import type { RpcMethod } from '../../src/cluster/rpc/method.ts'
import { ChangeFeed } from '../../src/state/pins/change-feed.ts'
import { compareCids } from '../../src/state/pins/cid-order.ts'
import { encodePin, readPinKey } from '../../src/state/pins/pin-codec.ts'
import { FakeRpc, named, silent } from '../cluster/consensus/fakes.ts'
import { collect, testCid, testPin } from '../state/fixtures.ts'

interface Write {
  readonly stamp: { readonly session: number; readonly sequence: number }
  readonly again: boolean
}

const lost = () => named('RpcUnreachableError', { code: 'connection-lost' })
const thrownThere = (code: string, message = code) =>
  Object.assign(new Error(message), { name: 'RpcRemoteError', remoteName: 'ApiError', code })

/** The answers of the servers, in the order of the calls. An error is thrown. */
function setUp(answers: unknown[]) {
  const writes: (Write & { server: string })[] = []
  const rpc = new FakeRpc(async (server, _method, request) => {
    const write = request as Write
    if (write.stamp !== undefined) writes.push({ server, ...write })
    const answer = answers.shift()
    if (answer instanceof Error) throw answer
    return answer
  })
  const seen = new Seen()
  let opened = 0
  const link = new ServerLink({ rpc: rpc.asPeerRpc, servers: () => ['a', 'b'], logger: silent, random: () => 0 })
  const pins = new RemotePins(
    serverCalls({
      rpc: rpc.asPeerRpc,
      link,
      seen,
      writeTimeoutMs: 1_000,
      session: new WriteSession(new SessionClient()),
      openSession: async () => ++opened * 10
    }),
    new ChangeFeed(0)
  )
  return { rpc, pins, seen, writes, link }
}

const pinned = { pin: encodePin(testPin(1)), warnings: [], index: 7 }
const numbers = (writes: readonly (Write & { server: string })[]) =>
  writes.map(({ server, stamp, again }) => [server, stamp.session, stamp.sequence, again])

describe('a write of a client', () => {
  it('has the same number when it is repeated at another server', async () => {
    const { pins, writes, seen } = setUp([lost(), pinned])
    assert.equal((await pins.pin(testCid(1), defaultPinOptions)).cid, testCid(1))
    assert.deepEqual(numbers(writes), [
      ['a', 10, 1, false],
      ['b', 10, 1, true]
    ])
    assert.equal(seen.index, 7)
  })

  it('is not repeated when a server refuses it', async () => {
    const { pins, writes } = setUp([thrownThere('pin-not-found')])
    await assert.rejects(pins.unpin(testCid(1)), { name: 'PinNotFoundError' })
    assert.equal(writes.length, 1)
  })

  it('gets a number in a new session when its own has expired', async () => {
    const { pins, writes } = setUp([thrownThere('session-expired'), pinned])
    await pins.pin(testCid(1), defaultPinOptions)
    assert.deepEqual(numbers(writes), [
      ['a', 10, 1, false],
      ['a', 20, 1, false]
    ])
  })

  it('fails when nobody can tell any more whether it was applied', async () => {
    const expired = setUp([lost(), thrownThere('session-expired')])
    await assert.rejects(expired.pins.pin(testCid(1), defaultPinOptions), { message: /unknown whether/ })
    assert.equal(expired.writes.length, 2)
    const refused = setUp([lost(), thrownThere('not-enough-allocations')])
    await assert.rejects(refused.pins.pin(testCid(1), defaultPinOptions), { message: /unknown whether/ })
  })
})

describe('a read of a client', () => {
  it('goes to another server when the first cannot answer, and names what the client has seen', async () => {
    const { pins, rpc, seen } = setUp([])
    seen.through(5)
    const requests: unknown[] = []
    rpc.onCall = async (server, _method, request) => {
      requests.push([server, request])
      if (server === 'a') throw thrownThere('not-ready')
      return {}
    }
    assert.equal(await pins.get(testCid(1)), undefined)
    const request = { cid: testCid(1), after: 5 }
    assert.deepEqual(requests, [
      ['a', request],
      ['b', request]
    ])
  })

  it('of all pins continues at the next server after the last pin', async () => {
    const { pins, rpc } = setUp([])
    const cidsInOrder = [1, 2, 3].map(testCid).sort(compareCids)
    const records = cidsInOrder.map((cid) => encodePin({ ...testPin(1), cid }))
    const asked: string[] = []
    const stream = async function* (server: string, _method: RpcMethod, { last }: { last: string }) {
      asked.push(server)
      yield* server === 'a' ? records.slice(0, 2) : records.filter((record) => readPinKey(record) > last)
      if (server === 'a') throw lost()
    }
    Object.assign(rpc, { stream })
    const listed = await collect(pins.list())
    assert.deepEqual(
      listed.map(({ cid }) => cid),
      cidsInOrder
    )
    assert.deepEqual(asked, ['a', 'b'])
  })
})
