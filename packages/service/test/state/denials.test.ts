import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { type Denial, denialLimits, denialsOfLine, linesOfDenials } from '@quorate/client/api'
import * as fc from 'fast-check'
import { CID } from 'multiformats/cid'
import { DenialReceiver, DenialSender } from '../../src/features/takedown/deny/followed-denials.ts'
import { encodeOperation, type Operation } from '../../src/state/log/ops.ts'
import { decodeOperation } from '../../src/state/log/read-op.ts'
import { openPinsetState, type PinsetState } from '../../src/state/pinset-state.ts'
import {
  type DenialOperation,
  hashOfCid,
  NOT_ERASED,
  type StoredDenial,
  shownDenial
} from '../../src/state/takedown/stored-denial.ts'
import { commands, temporaryFolder, testCid } from './fixtures.ts'

const RUNS = { numRuns: 200 }

/** The same block as raw, as dag-json, with a codec of three bytes, and in version 0. */
function spellings(number: number): string[] {
  const { multihash } = CID.parse(testCid(number))
  const all = [0x55, 0x0129, 0x70, 0xb401].map((codec) => CID.createV1(codec, multihash))
  return [...all, all[2]!.toV0()].map(String)
}

const text = fc.string({ unit: 'binary', maxLength: 20 })
const cid = fc.constantFrom(...[1, 2, 3].flatMap(spellings))
const fields = { cid, path: text, reason: text, by: text, deniedAtMs: fc.integer({ min: 1, max: 2 ** 42 }) }
const plain = <T extends object>(value: T): T => ({ ...value })
const denials = fc.array(fc.record({ ...fields, erased: fc.boolean() }).map(plain), { maxLength: 3 })
const operations: fc.Arbitrary<DenialOperation> = fc.oneof(
  fc.record(fields).map((denial) => ({ kind: 'deny-add' as const, denial: plain(denial) })),
  cid.map((cid) => ({ kind: 'deny-remove' as const, cid })),
  denials.map((denials) => ({ kind: 'deny-restore' as const, denials }))
)

const denial = (cid: string, more: Partial<Denial> = {}): Denial => ({
  cid,
  path: '',
  reason: 'notice',
  by: 'admin',
  deniedAtMs: 1000,
  erased: false,
  ...more
})

async function open(t: TestContext, folder?: string): Promise<PinsetState> {
  const state = await openPinsetState({ folder: folder ?? (await temporaryFolder(t)) })
  t.after(() => state.close().catch(() => undefined))
  return state
}

async function apply(state: PinsetState, ...some: readonly Operation[]): Promise<string[]> {
  const index = state.appliedIndex()
  const results = await state.apply(commands(index + 1, some), index + some.length)
  return results.map((result) => (result.ok ? 'ok' : result.code))
}

describe('the encodings of denials', () => {
  it('return each command unchanged, and refuse it when it is cut off or longer', async () => {
    const check = (operation: DenialOperation, at: number): void => {
      const bytes = encodeOperation(operation)
      assert.deepEqual(decodeOperation(bytes), operation)
      for (const wrong of [bytes.subarray(0, at % bytes.length), Buffer.concat([bytes, Buffer.of(0)])])
        assert.equal(decodeOperation(wrong).kind, 'error')
      const flipped = bytes.map((byte, position) => (position === at % bytes.length ? byte ^ 0xff : byte))
      assert.doesNotThrow(() => decodeOperation(flipped))
    }
    await fc.assert(fc.property(operations, fc.nat(), check), RUNS)
  })

  it('refuse texts beyond the limits', () => {
    for (const field of ['reason', 'path', 'by'] as const) {
      const long = denial(testCid(1), { [field]: 'x'.repeat(denialLimits.path + 1) })
      assert.equal(decodeOperation(encodeOperation({ kind: 'deny-add', denial: long })).kind, 'error', field)
    }
  })

  it('put a list into lines of a backup that fit into a request', async () => {
    const through = (list: readonly Denial[]): void => {
      const lines = linesOfDenials(list).map((line) => JSON.stringify(line))
      for (const line of lines) assert.ok(Buffer.byteLength(line) < 256 * 1024)
      assert.deepEqual(
        lines.flatMap((line) => denialsOfLine(JSON.parse(line))),
        list
      )
    }
    await fc.assert(fc.property(denials, through), RUNS)
    through(Array.from({ length: 100 }, (_, at) => denial(testCid(at), { path: '\0'.repeat(denialLimits.path) })))
  })
})

describe('the list of denied content', () => {
  it('has one entry for all spellings of a CID, which stays erased', async (t) => {
    const state = await open(t)
    const [first = '', ...others] = spellings(1)
    await apply(state, { kind: 'deny-restore', denials: [denial(first, { erased: true, path: '/ipns/a.org' })] })
    for (const cid of others) await apply(state, { kind: 'deny-add', denial: denial(cid, { reason: cid }) })
    await apply(state, { kind: 'deny-restore', denials: [denial(first)] })
    assert.deepEqual(Array.from(state.denials.all.values(), shownDenial), [
      denial(first, { erased: true, path: '/ipns/a.org', reason: others.at(-1)! })
    ])
    const removals = others.slice(-2).map((cid) => ({ kind: 'deny-remove' as const, cid }))
    assert.deepEqual(await apply(state, ...removals), ['ok', 'DENIAL_NOT_FOUND'])
  })

  it('refuses a new entry when it is full, but not a new reason', async (t) => {
    const state = await open(t)
    const denials = Array.from({ length: denialLimits.count }, (_, at) => denial(testCid(at)))
    const more = [denialLimits.count, 0].map((at) => ({ kind: 'deny-add' as const, denial: denial(testCid(at)) }))
    assert.deepEqual(await apply(state, { kind: 'deny-restore', denials }, ...more), ['ok', 'TOO_MANY_DENIALS', 'ok'])
  })

  it('is the same in any batches, after a snapshot, and after a restart', async (t) => {
    // The snapshot must not be empty.
    const all = (await fc.sample(operations, RUNS)).with(99, { kind: 'deny-add', denial: denial(testCid(1)) })
    const folder = await temporaryFolder(t)
    const [single, batched, restored] = [await open(t, folder), await open(t), await open(t)]
    for (const operation of all.slice(0, 100)) await apply(single, operation)
    assert.ok(single.denials.all.size > 0)
    let told = 0
    restored.denials.watch(() => told++)
    const snapshot = await single.snapshot()
    await restored.restore(snapshot.index, snapshot.chunks(t.signal))
    await snapshot.close()
    assert.deepEqual([restored.denials.all, told], [single.denials.all, 1])
    for (const state of [single, restored]) await apply(state, ...all.slice(100))
    await apply(batched, ...all)
    await single.close()
    for (const state of [await open(t, folder), restored])
      assert.deepEqual([state.denials.all, state.digest()], [batched.denials.all, batched.digest()])
  })

  it('is a part of the digest', async (t) => {
    const [one, other] = [await open(t), await open(t)]
    await apply(one, { kind: 'deny-add', denial: denial(testCid(1)) })
    await apply(other, { kind: 'deny-add', denial: denial(testCid(2)) })
    assert.notEqual(one.digest(), other.digest())
  })
})

describe('the denials of a client', () => {
  const listOf = (from: number, to: number, erasedIndex = 0): Map<string, StoredDenial> =>
    new Map(
      Array.from({ length: to - from }, (_, at) => testCid(from + at)).map((cid) => [
        hashOfCid(cid),
        { ...denial(cid), ...NOT_ERASED, erasedIndex }
      ])
    )
  const blocksOf = (list: Map<string, StoredDenial>) =>
    Array.from(list.values(), ({ cid, erasedIndex }) => ({ cid, erasedIndex }))

  it('change only when all rows have arrived, also after a broken stream', () => {
    const receiver = new DenialReceiver()
    let told = 0
    receiver.watch(() => told++)
    const state = { all: listOf(5000, 7000), watch: () => () => undefined }
    const send = (sender: DenialSender, list: Map<string, StoredDenial>): void => {
      state.all = list
      while (sender.hasNews()) receiver.receive(sender.take())
      assert.deepEqual(receiver.blocks(), blocksOf(list))
    }
    receiver.receive(new DenialSender(state).take())
    assert.equal(receiver.isKnown(), false)
    const sender = new DenialSender(state)
    send(sender, listOf(0, 2000))
    send(sender, listOf(1000, 2500, 7))
    send(new DenialSender(state), listOf(1000, 2500, 7))
    assert.equal(told, 2)
    receiver.assume([testCid(1)])
    assert.equal(receiver.has(testCid(1)), false)
  })
})
