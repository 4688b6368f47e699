import assert from 'node:assert/strict'
import { access, cp, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import type { Pin } from '@quorate/client/api'
import { clusterClock } from '@quorate/rules'
import { commitStagedPins, isStaged, stagedPins, stagePins } from '../../src/state/import/imported-pins.ts'
import { batchLimits, encodeOperation, type Operation } from '../../src/state/log/ops.ts'
import { openPinsetState, type PinsetState } from '../../src/state/pinset-state.ts'
import { until } from '../cluster/consensus/fakes.ts'
import { collect, commands, stream, temporaryFolder, testPin } from './fixtures.ts'

const NOW = 1_800_000_000_000

/** Creates a state with some pins, and a function that applies commands to it. */
async function stateWith(
  t: TestContext,
  pins: readonly Pin[]
): Promise<{ folder: string; state: PinsetState; commit: (operation: Operation) => Promise<void> }> {
  const folder = await temporaryFolder(t)
  const state = await openPinsetState({ folder: join(folder, 'state') })
  t.after(() => state.close())
  const commit = async (operation: Operation): Promise<void> => {
    const index = state.appliedIndex() + 1
    const [result] = await state.apply([{ index, payload: encodeOperation(operation) }], index)
    assert.ok(result?.ok)
  }
  await state.apply(
    commands(
      1,
      pins.map((pin) => ({ kind: 'pin', pin }))
    ),
    Math.max(1, pins.length)
  )
  return { folder, state, commit }
}

const byCid = (pins: readonly Pin[]): Pin[] => [...pins].sort((a, b) => (a.cid < b.cid ? -1 : 1))

describe('an imported pinset', () => {
  it('replaces the pinset, and changes only pins that differ', async (t) => {
    const kept = Array.from({ length: 50 }, (_, at) => testPin(at))
    const gone = Array.from({ length: 50 }, (_, at) => testPin(100 + at))
    const { folder, state, commit } = await stateWith(t, [...kept, ...gone])
    const renamed = kept.slice(0, 10).map((pin) => ({ ...pin, name: 'renamed' }))
    const imported = [...renamed, ...kept.slice(10), ...Array.from({ length: 5_000 }, (_, at) => testPin(1_000 + at))]
    const imports = join(folder, 'import')
    assert.equal(
      await stagePins(imports, stream([imported.slice(0, 3_000), imported.slice(3_000)]), NOW),
      imported.length
    )
    assert.deepEqual(byCid(await collect(stagedPins(imports))), byCid(imported))
    const operations: Extract<Operation, { kind: 'batch' }>[] = []
    let turn = Promise.resolve()
    await commitStagedPins(imports, {
      records: (options) => state.recordsWithoutOwners(options),
      commit: (operation) => {
        operations.push(operation)
        turn = turn.then(() => commit(operation))
        return turn
      }
    })
    assert.equal(operations.flatMap(({ pins }) => pins).length, 5_010)
    assert.equal(operations.flatMap(({ unpins }) => unpins).length, 50)
    assert.deepEqual(byCid(await collect(state.list())), byCid(imported))
    assert.equal(state.count(), imported.length)
    assert.ok(operations.every((operation) => encodeOperation(operation).length < 100_000))
    assert.equal(await isStaged(imports), false)
  })

  it('keeps pins that clients have added after the import was read', async (t) => {
    const later = NOW + 1_000
    const { folder, state, commit } = await stateWith(t, [
      testPin(1, { timestampMs: later }),
      testPin(2, { timestampMs: later, name: 'new' }),
      testPin(3)
    ])
    const imports = join(folder, 'import')
    await stagePins(imports, stream([[testPin(2), testPin(4)]]), NOW)
    await commitStagedPins(imports, { records: (options) => state.recordsWithoutOwners(options), commit })
    assert.deepEqual(
      byCid(await collect(state.list())),
      byCid([testPin(1, { timestampMs: later }), testPin(2, { timestampMs: later, name: 'new' }), testPin(4)])
    )
  })

  it('keeps pins that clients change while it is committed', async (t) => {
    const changed = [1, 2, 3].map((number) => testPin(number, { timestampMs: NOW + 1_000, name: 'new' }))
    const { folder, state, commit } = await stateWith(t, [testPin(1), testPin(2)])
    const imports = join(folder, 'import')
    await stagePins(imports, stream([[testPin(2, { name: 'imported' }), testPin(3)]]), NOW)
    await commitStagedPins(imports, {
      records: (options) => state.recordsWithoutOwners(options),
      commit: async (batch) => {
        for (const pin of changed) await commit({ kind: 'pin', pin })
        await commit(batch)
      }
    })
    assert.deepEqual(byCid(await collect(state.list())), byCid(changed))
  })

  it("converts the time of the import to the cluster's clock, and replaces a pin of exactly that time", async (t) => {
    t.mock.method(clusterClock, 'offsetMs', () => 5000)
    const later = testPin(2, { timestampMs: NOW + 6000 })
    const { folder, state, commit } = await stateWith(t, [testPin(1, { timestampMs: NOW + 5000 }), later])
    const imports = join(folder, 'import')
    await stagePins(imports, stream([]), NOW)
    await commitStagedPins(imports, { records: (options) => state.recordsWithoutOwners(options), commit })
    assert.deepEqual(await collect(state.list()), [later])
  })

  it('replaces an earlier and an interrupted import, and commits nothing if the pinset is equal', async (t) => {
    const { folder, state } = await stateWith(t, [testPin(2)])
    const imports = join(folder, 'import')
    await stagePins(imports, stream([[testPin(1)]]), NOW)
    await cp(imports, `${imports}.tmp`, { recursive: true })
    await stagePins(imports, stream([[testPin(2, { name: 'earlier' })], [testPin(2)]]), NOW)
    await commitStagedPins(imports, { records: () => state.recordsWithoutOwners(), commit: () => assert.fail() })
  })

  it('fills each command up to the limit of changes', async (t) => {
    const numbers = Array.from({ length: batchLimits.changes + 1 }, (_, at) => at)
    const { folder, state } = await stateWith(
      t,
      numbers.slice(0, 300).map((number) => testPin(number))
    )
    const imports = join(folder, 'import')
    await stagePins(imports, stream([numbers.slice(300).map((number) => testPin(number))]), NOW)
    const sizes: number[] = []
    await commitStagedPins(imports, {
      records: () => state.recordsWithoutOwners(),
      commit: async ({ pins, unpins }) => void sizes.push(pins.length + unpins.length)
    })
    assert.deepEqual(sizes, [batchLimits.changes, 1])
  })

  it('fills each command up to the limit of bytes, and runs eight commands at once', async (t) => {
    const imports = join(await temporaryFolder(t), 'import')
    const metadata = { text: 'x'.repeat(batchLimits.bytes / 2) }
    await stagePins(imports, stream([Array.from({ length: 20 }, (_, at) => testPin(at, { metadata }))]), NOW)
    const sizes: number[] = []
    const gate = Promise.withResolvers<void>()
    const committing = commitStagedPins(imports, {
      records: () => stream([]),
      commit: ({ pins }) => {
        sizes.push(pins.length)
        return gate.promise
      }
    })
    await until(() => sizes.length >= 8)
    const runningCount = sizes.length
    gate.resolve()
    await committing
    assert.deepEqual([runningCount, sizes], [8, Array(10).fill(2)])
  })

  it('is kept until it is committed completely', async (t) => {
    const { folder, state, commit } = await stateWith(t, [testPin(1)])
    const imports = join(folder, 'import')
    await stagePins(imports, stream([[testPin(2)]]), NOW)
    const target = { records: (options?: object) => state.recordsWithoutOwners(options) }
    const fails = (): Promise<void> => Promise.reject(new Error('no leader'))
    await assert.rejects(commitStagedPins(imports, { ...target, commit: fails }), { message: 'no leader' })
    await access(imports)
    await commitStagedPins(imports, { ...target, commit })
    assert.deepEqual(await collect(state.list()), [testPin(2)])
  })

  it('changes nothing if it cannot be read completely', async (t) => {
    const folder = await temporaryFolder(t)
    const imports = join(folder, 'import')
    await stagePins(imports, stream([[testPin(1)]]), NOW)
    async function* broken(): AsyncGenerator<readonly Pin[]> {
      yield [testPin(2)]
      throw new Error('not a pin')
    }
    await assert.rejects(stagePins(imports, broken(), NOW), { message: 'not a pin' })
    assert.deepEqual(await collect(stagedPins(imports)), [testPin(1)])
    assert.deepEqual(await readdir(folder), ['import'])
  })
})
