import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { OwnerClaims } from '@quorate/ports'
import { SessionClient } from '@quorate/raft'
import { RpcUnreachableError } from '@quorate/wire'
import { answer, relay } from '../../src/client-role/relay.ts'
import { Seen, serverCalls } from '../../src/client-role/server-calls.ts'
import { ServerLink } from '../../src/client-role/server-link.ts'
import { WriteSession } from '../../src/cluster/consensus/write-session.ts'
import type { RpcMethod } from '../../src/cluster/rpc/method.ts'
import { readPayload, writePayload } from '../../src/cluster/rpc/payloads.ts'
import { claimCalls } from '../../src/features/owners/calls.ts'
import { cidToBytes, idOfCid } from '../../src/state/pins/pin-codec.ts'
import { silent } from '../cluster/consensus/fakes.ts'
import { testPin } from '../state/fixtures.ts'

const owned = (number: number) => ({ pin: testPin(number), state: 'pinned', bytes: 1, error: '' }) as const
const lost = () => new RpcUnreachableError('connection-lost', 'a', 'lost')

/** Connects both ends. Requests pass through the bytes and the schema of the wire. */
function connect(local: Partial<OwnerClaims>) {
  const handlers = new Map()
  const handle = handlers.set.bind(handlers)
  answer(claimCalls, local as OwnerClaims, { handle, handleStream: handle, withIndex: (row) => ({ ...row, index: 9 }) })
  const call = (_server: string, method: RpcMethod, request: unknown, context: unknown) =>
    handlers.get(method)(readPayload(method, 'request', writePayload(request), 'client'), context)
  const [rpc, seen] = [{ call, stream: call } as never, new Seen()]
  const link = new ServerLink({ rpc, servers: () => ['a', 'b'], logger: silent })
  const session = new WriteSession(new SessionClient())
  const calls = serverCalls({ rpc, link, seen, session, openSession: async () => 5, writeTimeoutMs: 1000 })
  return { seen, remote: relay(claimCalls, calls) as Omit<OwnerClaims, 'changes'> }
}

it('repeats a write with its first stamp, sends only declared options, and notes the index', async () => {
  const seenByServers: unknown[] = []
  const { remote, seen } = connect({
    async release(owner, cid, call) {
      if (seenByServers.push([owner, cid, JSON.parse(JSON.stringify(call))]) === 1) throw lost()
      return testPin(1)
    }
  })
  const { cid } = testPin(1)
  assert.deepEqual(await remote.release('blog', cid, { by: 'me', claimant: 'upload' } as never), testPin(1))
  const expected = ['blog', cid, { by: 'me', signal: {}, stamp: { session: 5, sequence: 1, answeredThrough: 0 } }]
  assert.deepEqual(seenByServers, [expected, expected])
  assert.equal(seen.index, 9)
})

it('carries warnings, and the errors of single requests', async () => {
  const { remote } = connect({
    async claim(_owner, _requests, call) {
      call?.warn?.('careful', testPin(1).cid)
      return [owned(1), Object.assign(new Error('full'), { code: 'disk-full' })]
    }
  })
  const warnings: string[] = []
  const [first, second] = await remote.claim('blog', [], { warn: (message) => warnings.push(message) })
  assert.deepEqual([first, (second as { status?: number }).status, warnings], [owned(1), 507, ['careful']])
})

it('continues a list at the next server, also in the middle of a page', async () => {
  const { remote } = connect({
    async *pages(_owner, call) {
      if (call?.after === idOfCid(cidToBytes(testPin(2).cid))) return yield [owned(3)]
      yield [owned(1), owned(2)]
      throw lost()
    }
  })
  assert.deepEqual((await Array.fromAsync(remote.pages('blog'))).flat(), [1, 2, 3].map(owned))
})
