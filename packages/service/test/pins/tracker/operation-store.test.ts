import assert from 'node:assert/strict'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { decideOnChange, decideOnCompare } from '../../../src/pins/tracker/decide.ts'
import { disownLostWrites } from '../../../src/pins/tracker/lost-writes.ts'
import { queuedOperation, type TrackerConfig } from '../../../src/pins/tracker/operation.ts'
import { type Entry, idOf, OperationStore } from '../../../src/pins/tracker/operation-store.ts'
import { silent } from '../../cluster/consensus/fakes.ts'
import { temporaryFolder, testPin } from '../../state/fixtures.ts'

const config: TrackerConfig = {
  concurrentPins: 10,
  priorityPinMaxAgeMs: 60_000,
  priorityPinMaxRetries: 5,
  pinTimeoutMs: 0,
  unpinTimeoutMs: 0,
  recoverIntervalMs: 60_000
}

describe('the operations of a killed process', () => {
  it('are there in their order, with their numbers', async (t) => {
    const folder = await temporaryFolder(t)
    const store = await OperationStore.open(join(folder, 'store'), config)
    const none = { operation: undefined, held: false }
    const updates = [1, 2, 3].map((number) => {
      const pin = testPin(number)
      return { id: idOf(pin.cid), before: none, after: { operation: queuedOperation('pin', pin, number), held: true } }
    })
    await store.write(updates)
    await store.write([{ ...updates[0]!, before: updates[0]!.after, after: { operation: undefined, held: true } }])
    // A copy of the open files has the same content as after `kill -9`.
    await cp(join(folder, 'store'), join(folder, 'killed'), { recursive: true })
    await store.close()
    const again = await OperationStore.open(join(folder, 'killed'), config)
    assert.deepEqual([again.heldCount, again.count, again.pinCount], [3, 2, 2])
    assert.equal((await again.next('fresh-priority', () => false))?.id, updates[1]!.id)
    await again.close()
  })
})

describe('the record of a new copy', () => {
  it('is synced after the last waiting batch, or as soon as a copy is complete', async (t) => {
    const store = await OperationStore.open(join(await temporaryFolder(t), 'store'), config)
    t.after(() => store.close())
    const sync = t.mock.method(store, 'sync')
    const none = { operation: undefined, held: false }
    const queued = (number: number) => ({ operation: queuedOperation('pin', testPin(number), 0), held: true })
    const syncsAfter = async (number: number, before: Entry = none, after: Entry = queued(number)) => {
      await store.exclusive(() => store.write([{ id: idOf(testPin(number).cid), before, after }]))
      return await store.exclusive(async () => sync.mock.callCount())
    }
    assert.equal(await syncsAfter(1), 1)
    store.isBehind = () => true
    assert.equal(await syncsAfter(2), 1)
    assert.equal(await syncsAfter(2, queued(2), { operation: undefined, held: true }), 2)
    assert.equal(await syncsAfter(3), 2)
    store.isBehind = () => false
    assert.equal(await syncsAfter(1, queued(1), none), 3)
    assert.equal(await syncsAfter(3, queued(3), none), 3)
    // A client waits for the sync before it pins, even if more batches follow.
    store.isBehind = () => true
    assert.equal(await syncsAfter(4), 3)
    let isSynced = false
    sync.mock.mockImplementation(async () => {
      await new Promise(setImmediate)
      isSynced = true
    })
    await store.whenHeldSynced()
    assert.ok(isSynced)
  })
})

describe('pins that were missed and are found by a comparison', () => {
  it('get their turn as if they had not been missed, so that newer pins do not wait for them', async (t) => {
    const store = await OperationStore.open(join(await temporaryFolder(t), 'store'), config)
    t.after(() => store.close())
    const none = { operation: undefined, held: false }
    const [older, missed, newer] = [1000, 2000, 3000].map((timestampMs, number) => testPin(number, { timestampMs }))
    const placeholder = () => assert.fail('the pin is known')
    const entries = new Map([
      [older!, decideOnChange(none, { type: 'pin', pin: older! }, 'self', 1000)],
      [newer!, decideOnChange(none, { type: 'pin', pin: newer! }, 'self', 3000)],
      // Found last.
      [missed!, decideOnCompare(none, missed, 'absent', 'self', 4000, placeholder)]
    ])
    for (const [{ cid }, after] of entries) await store.write([{ id: idOf(cid), before: none, after }])
    assert.equal((await store.takeNewest('fresh-priority', () => false))?.id, idOf(newer!.cid))
    const turns: string[] = []
    for (let next = await store.next('fresh-priority', () => false); next !== undefined; ) {
      turns.push(next.id)
      next = await store.next('fresh-priority', (id) => turns.includes(id))
    }
    assert.deepEqual(
      turns,
      [older, missed, newer].map((pin) => idOf(pin!.cid))
    )
  })
})

it('disowns its leases in a recovery, and still knows which pins it holds', async (t) => {
  const folder = await temporaryFolder(t)
  const [id, held] = [idOf(testPin(1).cid), { operation: undefined, held: true }]
  const before = await OperationStore.open(folder, config)
  await before.write([{ id, before: { ...held, held: false }, after: held }])
  const ofLeases = await before.ensureId()
  await before.close()
  await disownLostWrites(folder, false, silent)
  const after = await OperationStore.open(folder, config)
  const found = [(await after.ensureId()) === ofLeases, await after.entries([id])]
  await after.close()
  assert.deepEqual(found, [false, [held]])
})
