/** Tests how a peer combines writes to the leader, and returns their outcomes. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Forwarder } from '../../../src/cluster/consensus/forwarder.ts'
import type { ProposeOutcome } from '../../../src/cluster/rpc/schemas.ts'
import { turn } from './fakes.ts'

interface Call {
  readonly leader: string
  /** The first byte of each operation. */
  readonly ops: readonly number[]
  readonly signal: AbortSignal
  answer(outcomes?: readonly ProposeOutcome[]): void
  fail(error: Error): void
}

const result = { ok: true, kind: 'pin' }

function setUp() {
  const calls: Call[] = []
  const forwarder = new Forwarder((leader, ops, { signal }) => {
    const { promise, resolve, reject } = Promise.withResolvers<readonly ProposeOutcome[]>()
    const numbers = ops.map(([first]) => first!)
    const answer = (outcomes = numbers.map((index): ProposeOutcome => ({ index, result }))) => resolve(outcomes)
    calls.push({ leader, ops: numbers, signal, answer, fail: reject })
    return promise
  })
  const signal = new AbortController().signal
  const propose = (number: number, leader = 'a', of = signal) =>
    forwarder.propose(leader, Uint8Array.of(number), of).then(({ index }) => index)
  return { calls, propose, forwarder }
}

it('gathers writes until they are as many as those in progress', async () => {
  const { calls, propose } = setUp()
  const writes = [1, 2, 3, 4, 5, 6, 7].map((number) => propose(number))
  const sent = () => calls.map(({ ops }) => ops)
  assert.deepEqual(sent(), [[1], [2], [3, 4]])
  calls[0]!.answer()
  assert.equal(await writes[0], 1)
  await turn()
  assert.deepEqual(sent().slice(3), [[5, 6, 7]])
  for (const call of calls) call.answer()
  assert.deepEqual(await Promise.all(writes), [1, 2, 3, 4, 5, 6, 7])
})

it('sends the last writes when those before them have ended', async () => {
  const { calls, propose } = setUp()
  const writes = [1, 2, 3].map((number) => propose(number))
  assert.equal(calls.length, 2)
  calls[0]!.answer()
  calls[1]!.fail(new Error('connection lost'))
  await assert.rejects(writes[1]!, /connection lost/)
  await turn()
  assert.deepEqual(calls[2]!.ops, [3])
  calls[2]!.answer()
  assert.equal(await writes[2], 3)
})

it('returns the outcome of each write', async () => {
  const { calls, propose } = setUp()
  const [failed, unanswered, refused, done] = [propose(1), propose(2), propose(3), propose(4)]
  calls[0]!.fail(new Error('connection lost'))
  await assert.rejects(failed, /connection lost/)
  calls[1]!.answer([])
  await assert.rejects(unanswered, { remoteName: 'OutcomeUnknownError' })
  calls[2]!.answer([{ error: { name: 'NotLeaderError', code: 'x', message: 'b leads' } }, { index: 4, result }])
  await assert.rejects(refused, { name: 'RpcRemoteError', remoteName: 'NotLeaderError', code: 'x', message: 'b leads' })
  assert.equal(await done, 4)
})

it('does not delay writes to a new leader because of the old one', async () => {
  const { calls, propose } = setUp()
  const writes = [propose(1), propose(2), propose(3), propose(4, 'b')]
  assert.deepEqual(calls.at(-1)!.leader, 'b')
  for (const call of calls) call.answer()
  await turn()
  calls.at(-1)!.answer()
  assert.deepEqual(await Promise.all(writes), [1, 2, 3, 4])
})

it('aborts a call when no caller waits for it, and does not send abandoned writes', async () => {
  const { calls, propose } = setUp()
  const [left, stays] = [new AbortController(), new AbortController()]
  const writes = [propose(1, 'a', left.signal), propose(2, 'a', stays.signal), propose(3, 'a', left.signal)]
  left.abort(new Error('gone'))
  await assert.rejects(writes[0]!, /gone/)
  await assert.rejects(writes[2]!, /gone/)
  assert.deepEqual([calls[0]!.signal.aborted, calls[1]!.signal.aborted], [true, false])
  calls[0]!.fail(new Error('aborted'))
  await turn()
  const last = propose(4)
  assert.deepEqual(calls[2]!.ops, [4])
  calls[1]!.answer()
  calls[2]!.answer()
  assert.deepEqual([await writes[1], await last], [2, 4])
})

it('sends at most 1,024 writes and a megabyte in one call, unless a single write is larger', async () => {
  const { calls, propose, forwarder } = setUp()
  const { signal } = new AbortController()
  const first = Array.from({ length: 2_048 }, () => propose(1))
  const { length } = calls
  const many = Array.from({ length: 1_030 }, () => propose(7))
  const large = Array.from({ length: 2 }, () => forwarder.propose('a', new Uint8Array(2 ** 21), signal))
  for (let answered = 0; answered < calls.length; answered++) {
    calls[answered]!.answer()
    await turn()
  }
  assert.deepEqual(
    calls.slice(length).map(({ ops }) => ops.length),
    [1_024, 6, 1, 1]
  )
  await Promise.all([...first, ...many, ...large])
})
