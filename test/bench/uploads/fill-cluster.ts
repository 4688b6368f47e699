/**
 * Gives four stopped peers many pins of two copies, by writing their packs, indexes, states and trackers directly.
 * Pin number N is the block `blockOf(N)`. Used by `held-pins.ts`.
 *
 * The pins are not in the Raft log, so a peer that joins later gets them only if it has to fetch a snapshot.
 */

import { join } from 'node:path'
import { type FileBlock, holdersOf, leafOf, SHAPES } from '../../../packages/ipfs/test/bench/numbered-files.ts'
import { folderLayout } from '../../../packages/service/src/node/data-folder/paths.ts'
import { OperationStore } from '../../../packages/service/src/pins/tracker/operation-store.ts'
import { placeholderPin } from '../../../packages/service/src/pins/tracker/reconcile.ts'
import { openCurrentGeneration } from '../../../packages/service/src/state/generations.ts'
import { encodePin } from '../../../packages/service/src/state/pin-codec.ts'
import { PIN_PREFIX, StateStore } from '../../../packages/service/src/state/state-store.ts'
import type { Daemon } from '../../e2e/support/daemon.ts'
import { fill } from '../store/nodes.ts'

const BATCH_PINS = 10_000
/** The default settings. The store uses them only to schedule operations, and there are none. */
const TRACKER_CONFIG = {
  concurrentPins: 10,
  priorityPinMaxAgeMs: 86_400_000,
  priorityPinMaxRetries: 5,
  pinTimeoutMs: 120_000,
  unpinTimeoutMs: 10_800_000,
  recoverIntervalMs: 720_000
}

export const blockOf = (number: number): FileBlock => leafOf(SHAPES.small, number, 0)

export async function fillCluster(daemons: readonly Daemon[], count: number): Promise<void> {
  const stores = daemons.map(({ folder }, at) => fill('held', folderLayout(folder).ipfs, count, at))
  await Promise.all([...stores, fillDatabases(daemons, count)])
}

async function fillDatabases(daemons: readonly Daemon[], count: number): Promise<void> {
  await using opened = new AsyncDisposableStack()
  const peers = []
  for (const { folder } of daemons) {
    const folders = folderLayout(folder)
    const name = await openCurrentGeneration(folders.state)
    const state = opened.adopt((await StateStore.open(join(folders.state, name), name))!, (store) => store.close())
    const tracker = opened.adopt(await OperationStore.open(folders.tracker, TRACKER_CONFIG), (store) => store.close())
    peers.push({ state, tracker })
  }
  // LevelDB takes keys much faster in their order.
  const pins = Array.from({ length: count }, (_, number) => ({
    number,
    id: Buffer.from(blockOf(number).key, 'latin1').toString('hex')
  })).sort((a, b) => (a.id < b.id ? -1 : 1))
  const common = { replicationFactorMin: 2, replicationFactorMax: 2, timestampMs: Date.now() }
  const hold = { before: { operation: undefined, held: false }, after: { operation: undefined, held: true } }
  while (pins.length > 0) {
    const some = pins.splice(0, BATCH_PINS)
    const writes = some.map(({ number, id }) => {
      const allocations = holdersOf(number).map((at) => daemons[at]!.id)
      const value = encodePin({ ...placeholderPin(id), ...common, name: `pin ${number}`, allocations })
      return { key: PIN_PREFIX + id, value }
    })
    await Promise.all(
      peers.flatMap(({ state, tracker }, at) => [
        state.load(writes),
        tracker.write(some.filter(({ number }) => holdersOf(number).includes(at)).map(({ id }) => ({ id, ...hold })))
      ])
    )
  }
  for (const { state } of peers) {
    await state.write([], { ...state.totals, pinCount: count })
    await state.flush()
  }
}
