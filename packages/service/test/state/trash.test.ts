import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { defaultPinOptions, type Pin } from '@quorate/client/api'
import { LocalTrash, type LocalTrashComponents } from '../../src/pins/trash/local-trash.ts'
import { OldEntries } from '../../src/pins/trash/old-entries.ts'
import { encodeOperation, type Operation } from '../../src/state/log/ops.ts'
import { decodeOperation } from '../../src/state/log/read-op.ts'
import { cidToBytes } from '../../src/state/pins/pin-codec.ts'
import { openPinsetState, type PinsetState } from '../../src/state/pinset-state.ts'
import { silent, until } from '../cluster/consensus/fakes.ts'

const DAY_MS = 86_400_000
const cids = [
  'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn',
  'QmbFMke1KXqnYyBBWxB74N4c5SBnJMVAiMNRcGu6x1AwQH',
  'bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku'
] as const
const [cid] = cids

function pin(changes: Partial<Pin> = {}): Operation {
  const plain = { ...defaultPinOptions, cid, type: 'pin', allocations: [], maxDepth: -1, reference: undefined } as const
  return { kind: 'pin', pin: { ...plain, timestampMs: 1000, ...changes } }
}
const direct = pin({ mode: 'direct', maxDepth: 0, name: 'direct' })
const unpin = (removedAtMs: number, keptUntilMs?: number, of: string = cid): Operation => ({
  kind: 'unpin',
  cid: of,
  removal: { removedAtMs, keptUntilMs, by: 'alice' }
})

async function open(t: TestContext): Promise<PinsetState> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-trash-'))
  const state = await openPinsetState({ folder })
  t.after(async () => {
    await state.close()
    await rm(folder, { recursive: true })
  })
  return state
}

function apply(state: PinsetState, ...operations: readonly Operation[]) {
  const index = state.appliedIndex()
  const commands = operations.map((operation, at) => ({ index: index + at + 1, payload: encodeOperation(operation) }))
  return state.apply(commands, index + commands.length)
}

const entriesOf = async (state: PinsetState) => (await Array.fromAsync(state.trashPages())).flat()

it('restores a token unless it exists or was revoked, also after a snapshot', async (t) => {
  const [state, copy] = [await open(t), await open(t)]
  const record = {
    id: '0123456789ab',
    name: 'ci',
    role: 'pin',
    createdMs: 1,
    expireAtMs: undefined,
    hash: new Uint8Array(32)
  } as const
  const restore: Operation = { kind: 'token-restore', record }
  const results = await apply(
    state,
    restore,
    restore,
    { kind: 'token-revoke', id: record.id, isRemembered: true },
    restore
  )
  const snapshot = await state.snapshot()
  await copy.restore(snapshot.index, snapshot.chunks(t.signal))
  await snapshot.close()
  assert.deepEqual(
    [...results, ...(await apply(copy, restore))].map((result) => result.ok || result.code),
    [true, 'TOKEN_PRESENT', true, 'TOKEN_REVOKED', 'TOKEN_REVOKED']
  )
})

describe('the trash', () => {
  it('has the same entries and digest for any batches, and after a snapshot', async (t) => {
    const [whole, single, copy, other] = [await open(t), await open(t), await open(t), await open(t)]
    const removal = { removedAtMs: 7, keptUntilMs: undefined, by: 'state import' }
    const operations: Operation[] = [
      ...cids.map((each) => pin({ cid: each, name: each })),
      unpin(5, 9),
      { kind: 'batch', pins: [], unpins: [cidToBytes(cids[1])], removal },
      { kind: 'unpin', cid: cids[2] }
    ]
    await apply(whole, ...operations)
    for (const operation of operations) await apply(single, operation)
    await apply(other, ...operations.with(3, unpin(6, 9)))
    const snapshot = await whole.snapshot()
    await copy.restore(snapshot.index, snapshot.chunks(t.signal))
    await snapshot.close()
    for (const state of [whole, single, copy]) {
      assert.deepEqual(
        (await entriesOf(state)).map((entry) => [entry.pin.name, entry.removedAtMs, entry.keptUntilMs, entry.by]),
        [
          [cid, 5, 9, 'alice'],
          [cids[1], 7, undefined, 'state import']
        ]
      )
      assert.equal(state.digest(), whole.digest())
    }
    assert.notEqual(other.digest(), whole.digest())
  })

  it('keeps all content after any pins and unpins that follow a removal', async (t) => {
    const state = await open(t)
    const trash = new LocalTrash({ state } as Partial<LocalTrashComponents> as LocalTrashComponents)
    const nowMs = Date.now()
    const steps = [pin(), direct, unpin(nowMs), unpin(nowMs, nowMs + 1)]
    await apply(state, pin(), unpin(nowMs, nowMs + DAY_MS))
    // Every sequence of three steps, one after the other.
    for (let sequence = 0; sequence < 64; sequence++) {
      for (const shift of [0, 2, 4]) {
        await apply(state, steps[(sequence >> shift) & 3]!)
        const { pin, kept } = await trash.lookUp(cid)
        assert.deepEqual(kept, pin?.mode === 'recursive' ? undefined : { untilMs: nowMs + DAY_MS, mode: 'recursive' })
      }
    }
  })

  it('does not purge a later removal of the same CID', async (t) => {
    const state = await open(t)
    await apply(state, pin(), unpin(5), pin(), unpin(6))
    await apply(state, { kind: 'purge', entries: [{ cidBytes: cidToBytes(cid), removedAtMs: 5 }] })
    assert.equal((await entriesOf(state)).length, 1)
  })

  it('loses an entry after seven days, unless its content is kept longer', async (t) => {
    const state = await open(t)
    await apply(state, ...cids.map((each) => pin({ cid: each })))
    await apply(state, unpin(DAY_MS), unpin(DAY_MS, 9 * DAY_MS, cids[1]), unpin(DAY_MS + 1, undefined, cids[2]))
    const commit = async (operation: Operation) => {
      const [result] = await apply(state, operation)
      return { index: state.appliedIndex(), result: result! }
    }
    const consensus = { commit }
    let laterMs = 0
    const now = performance.now.bind(performance)
    t.mock.method(performance, 'now', () => now() + laterMs)
    const commonTime = async () => 8 * DAY_MS + laterMs
    const worker = new OldEntries({ state, consensus, isLeader: () => true, commonTime, logger: silent }, 1)
    const kept = async () => (await entriesOf(state)).map((entry) => entry.pin.cid).sort()
    worker.start()
    await using _stop = { [Symbol.asyncDispose]: () => worker.stop() }
    await until(() => worker.status().detail === '1 purged')
    assert.deepEqual(await kept(), cids.slice(1))
    // The next sweep does not wait for the entry that ends last.
    laterMs = DAY_MS / 12
    await until(() => worker.status().progress?.done === 2 && worker.status().state === 'idle')
    assert.deepEqual(await kept(), [cids[1]])
  })

  it('refuses a removal that is cut off, or that contains another', () => {
    const command = encodeOperation(unpin(5, 9))
    for (let length = 0; length < command.length; length++)
      assert.equal(decodeOperation(command.subarray(0, length)).kind, 'error')
    assert.equal(decodeOperation(Uint8Array.of(1, 17, 0, 0, 0, ...command.subarray(1))).kind, 'error')
  })
})
