/**
 * Gives four stopped peers many pins of two copies, by writing their packs, indexes, states and trackers directly.
 * Pin number N is the block `blockOf(N)`. Used by `held-pins.ts`.
 *
 * The pins are not in the Raft log, so a peer that joins later gets them only if it has to fetch a snapshot.
 */

import { join } from 'node:path'
import { type FileBlock, holdersOf, leafOf, SHAPES } from '../../../packages/ipfs/test/bench/numbered-files.ts'
import { folderLayout } from '../../../packages/service/src/node/data-folder/paths.ts'
import { type Entry, OperationStore } from '../../../packages/service/src/pins/tracker/operation-store.ts'
import { placeholderPin } from '../../../packages/service/src/pins/tracker/reconcile.ts'
import { encodePin } from '../../../packages/service/src/state/pins/pin-codec.ts'
import { openCurrentGeneration } from '../../../packages/service/src/state/store/generations.ts'
import { PIN_PREFIX, StateStore } from '../../../packages/service/src/state/store/state-store.ts'
import type { Daemon } from '../../e2e/support/daemon.ts'
import { fill } from '../store/nodes.ts'

const BATCH_PINS = 1_000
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
  const common = { replicationFactorMin: 2, replicationFactorMax: 2, timestampMs: Date.now() }
  // LevelDB takes keys much faster in their order.
  const pins = Array.from({ length: count }, (_, number) => {
    const id = Buffer.from(blockOf(number).key, 'latin1').toString('hex')
    const holders = holdersOf(number)
    const allocations = holders.map((at) => daemons[at]!.id)
    return {
      id,
      holders,
      value: encodePin(Object.assign(placeholderPin(id), common, { name: `pin ${number}`, allocations }))
    }
  }).sort((a, b) => (a.id < b.id ? -1 : 1))
  const [before, after] = [false, true].map((held) => ({ operation: undefined, held })) as [Entry, Entry]
  const fillPeer = async ({ folder }: Daemon, peer: number): Promise<void> => {
    const folders = folderLayout(folder)
    await using opened = new AsyncDisposableStack()
    const tracker = opened.adopt(await OperationStore.open(folders.tracker, TRACKER_CONFIG), (store) => store.close())
    await StateStore.fill(join(folders.state, await openCurrentGeneration(folders.state)), async (state) => {
      for (let at = 0; at < count; at += BATCH_PINS) {
        const some = pins.slice(at, at + BATCH_PINS)
        await state.load(some.map(({ id, value }) => ({ key: PIN_PREFIX + id, value })))
        await tracker.write(
          some.filter(({ holders }) => holders.includes(peer)).map(({ id }) => ({ id, before, after }))
        )
      }
      await state.write([], { ...state.totals, pinCount: count })
    })
  }
  await Promise.all(daemons.map(fillPeer))
}
