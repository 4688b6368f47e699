/** Counts the copies on this peer by status, from counters and without a scan. Used by `tracker.ts`. */

import type { StatusCounts } from '@quorate/client/api'
import type { Comparisons } from './comparisons.ts'
import type { Operation, OperationKind } from './operation.ts'
import type { TrackerParts } from './parts.ts'
import type { Runner } from './runner.ts'

interface CountParts extends TrackerParts<'store'> {
  readonly runner: Pick<Runner, 'running' | 'ipfsError'>
  readonly comparisons: Pick<Comparisons, 'isRunCounted'>
}

/** Implements `PinTracker.count`. */
export function countStatuses({ store, runner, comparisons }: CountParts): StatusCounts {
  const running = runner.running()
  const count = (kind: OperationKind, phase?: Operation['phase']): number =>
    running.filter((operation) => operation.kind === kind && (phase ?? operation.phase) === operation.phase).length
  const waiting = (kind: OperationKind, phase: Operation['phase']): number =>
    Math.max(0, store.operationCount(kind, phase) - count(kind, phase))
  const isObserved = runner.ipfsError === undefined && comparisons.isRunCounted
  const settled = store.heldCount - store.count
  return {
    ...(isObserved || settled === 0 ? { pinned: settled } : { pinned: 0, cluster_error: settled }),
    pinning: count('pin'),
    pin_queued: waiting('pin', 'queued'),
    pin_error: waiting('pin', 'error'),
    unpinning: count('unpin'),
    unpin_queued: waiting('unpin', 'queued'),
    unpin_error: waiting('unpin', 'error')
  }
}
