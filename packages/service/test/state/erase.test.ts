import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { encodeOperation, type Operation } from '../../src/state/log/ops.ts'
import { decodeOperation } from '../../src/state/log/read-op.ts'
import { cidsOf } from '../../src/state/names/series.ts'
import { OPERATORS, ownerClaimant } from '../../src/state/pins/claims.ts'
import { cidFromBytes, cidToBytes } from '../../src/state/pins/pin-codec.ts'
import { openPinsetState, type PinsetState } from '../../src/state/pinset-state.ts'
import { type EraseOperation, listLimits } from '../../src/state/takedown/erase-ops.ts'
import { collect, commands, temporaryFolder, testCid, testPin } from './fixtures.ts'
import { CIDS, checkInvariants, drawMoves, NO_LIMITS, OWNERS, readContents } from './owner-fixtures.ts'

const erased = CIDS[0]!
const endings = [...OWNERS.map((owner) => ({ cid: erased, claimant: ownerClaimant(owner) })), { cid: erased }]
const denial = { cid: erased, path: '', reason: '', by: 'admin', deniedAtMs: 1000 }
const begin: EraseOperation = { kind: 'erase-begin', denial, endings }
const list: EraseOperation = { kind: 'erase-list', erased, blocks: [7, 8].map((at) => cidToBytes(testCid(at))) }
const end: EraseOperation = { kind: 'erase', erased, endings, isComplete: true, isRepeat: false }

async function open(t: TestContext): Promise<PinsetState> {
  // Hooks run in the order in which they were added, and the state must close before its folder is deleted.
  t.after(() => state.close())
  const state = await openPinsetState({ folder: await temporaryFolder(t) })
  return state
}

async function apply(state: PinsetState, ...some: readonly Operation[]): Promise<string[]> {
  const index = state.appliedIndex()
  const results = await state.apply(commands(index + 1, some), index + some.length)
  return results.map((result) => (result.ok ? 'ok' : result.code))
}

it('refuses a command of an erasure that is cut off, longer, or beyond the limits', () => {
  const kindOf = (bytes: Uint8Array): string => decodeOperation(bytes).kind
  for (const operation of [begin, list, end]) {
    const bytes = encodeOperation(operation)
    assert.deepEqual(encodeOperation(decodeOperation(bytes) as EraseOperation), bytes)
    for (let length = 0; length < bytes.length; length++) assert.equal(kindOf(bytes.subarray(0, length)), 'error')
    assert.equal(kindOf(Buffer.concat([bytes, Buffer.of(0)])), 'error')
  }
  for (const blocks of [[Uint8Array.of(9)], Array<Uint8Array>(listLimits.blocks + 1).fill(cidToBytes(erased))])
    assert.equal(kindOf(encodeOperation({ ...list, blocks })), 'error')
})

it('ends all claims on a CID after any commands, keeps the others, and takes no new one', async (t) => {
  for (let seed = 1; seed <= 8; seed++) {
    const state = await open(t)
    const run = async (moves: Awaited<ReturnType<typeof drawMoves>>): Promise<void> => {
      for (const move of moves) {
        const operation = move(await readContents(state))
        if (operation !== undefined) await apply(state, operation)
      }
    }
    const ofOthers = async () => {
      const { pins, owned } = await readContents(state)
      const trash = (await collect(state.trashPages())).flat()
      const all = [...pins.values(), ...trash, ...owned.map((content) => ({ pin: content }))]
      return all.filter(({ pin }) => pin.cid !== erased)
    }
    await apply(
      state,
      ...OWNERS.map((owner) => ({ kind: 'owner-create', owner, limits: NO_LIMITS, createdMs: 5 }) as const)
    )
    await run(await drawMoves(seed, 60))
    await apply(state, { kind: 'protect', cid: erased, protected: false })
    const others = await ofOthers()
    assert.deepEqual(await apply(state, begin, list, end), ['ok', 'ok', 'ok'])
    assert.deepEqual(await ofOthers(), others)
    for (const moves of [[], await drawMoves(-seed, 40)]) {
      await run(moves)
      const contents = await readContents(state)
      await checkInvariants(state, contents)
      assert.deepEqual(await state.withEntry(erased), { pin: undefined, entry: undefined })
      assert.ok(contents.owned.every(({ cid }) => cid !== erased))
      assert.ok(contents.series.values().every((series) => !cidsOf(series).includes(erased)))
    }
  }
})

it('changes nothing while a pin is protected', async (t) => {
  const state = await open(t)
  const protect = (is: boolean): Operation => ({ kind: 'protect', cid: erased, protected: is })
  await apply(state, { kind: 'pin', pin: testPin(1), scope: { claimant: OPERATORS } }, protect(true))
  assert.deepEqual([await apply(state, begin), state.denials.all.size], [['PIN_PROTECTED'], 0])
  assert.deepEqual(await apply(state, protect(false), begin, protect(true), end), ['ok', 'ok', 'ok', 'PIN_PROTECTED'])
  assert.deepEqual([state.count(), state.denials.isErased(erased)], [1, false])
})

it('has the list of blocks in a snapshot, and erases nothing again after the denial has ended', async (t) => {
  const [state, copy] = [await open(t), await open(t)]
  await apply(state, { kind: 'deny-add', denial: { ...denial, reason: 'notice' } }, begin, list, end)
  const snapshot = await state.snapshot()
  await copy.restore(snapshot.index, snapshot.chunks(t.signal))
  await snapshot.close()
  assert.deepEqual((await copy.denials.chunk(erased, 0))?.map(cidFromBytes), [7, 8].map(testCid))
  assert.partialDeepStrictEqual([...copy.denials.all.values()], [{ reason: 'notice', erasedIndex: 4, chunkCount: 1 }])

  const again: Operation[] = [{ kind: 'deny-remove', cid: erased }, { kind: 'pin', pin: testPin(1) }, list]
  assert.deepEqual(await apply(copy, ...again), ['ok', 'ok', 'DENIAL_NOT_FOUND'])
  const repeat = await apply(copy, { kind: 'deny-add', denial }, { ...end, isRepeat: true })
  assert.deepEqual([repeat[1], copy.count(), await copy.denials.chunk(erased, 0)], ['DENIAL_NOT_FOUND', 1, undefined])
})
