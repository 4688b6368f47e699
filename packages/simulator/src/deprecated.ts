/**
 * Members of earlier releases that programs may still use, added to the present exports. Only `index.ts` imports this
 * file.
 */

import type { Input } from '../../raft/src/core/types.ts'
import type { RaftCore } from '../../raft/src/deprecated.ts'
import * as replay from './raft/replay.ts'

export interface ReplayOptions extends Omit<replay.ReplayOptions, 'onStep'> {
  /** Called for each step, with the core that is replayed. */
  readonly onStep?: (step: number, input: Input, core: RaftCore) => void
}

/** Runs the inputs of a flight record through the real core, and compares each step with the record. */
export function replayFlightRecord(
  record: string | Uint8Array,
  { onStep, ...options }: ReplayOptions = {}
): Promise<replay.ReplayReport> {
  if (onStep === undefined) return replay.replayFlightRecord(record, options)
  return replay.replayFlightRecord(record, {
    ...options,
    onStep: (step, input, core) =>
      onStep(step, input, {
        step: core.step.bind(core),
        entry: core.entry.bind(core),
        baseAt: core.baseAt.bind(core),
        openConfigs: core.openConfigs.bind(core),
        status: (nowMs) => ({ ...core.status(nowMs), leaseRemainingMs: 0 }),
        leaseIndex: () => undefined,
        holdsLease: () => false
      })
  })
}
