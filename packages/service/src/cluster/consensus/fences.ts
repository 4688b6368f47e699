/** Implements `Fences` on a server. `state/log/fence.ts` has the command that moves the fence. */

import { type AbortOptions, pauseOrThrow } from '@quorate/base'
import type { Fences } from '@quorate/ports'
import type { PinsetState } from '../../state/pinset-state.ts'
import type { RaftConsensus } from './raft-consensus.ts'

/** How long a write may take from its leases to its commit, in addition to the measured slowness of the cluster. */
const GRACE_MS = 1000

export function createFences(
  state: Pick<PinsetState, 'fence' | 'appliedIndex'>,
  consensus: Pick<RaftConsensus, 'logFence' | 'slackMs'>
): Fences {
  return {
    async next(call: AbortOptions): Promise<number> {
      // An erasure moves the fence only in a state that has one, so that logs from before fences are applied unchanged.
      if (state.fence() === 0) await consensus.logFence(1, call)
      return state.appliedIndex()
    },
    passed: async () => state.fence(),
    async pass(fence: number, call: AbortOptions): Promise<void> {
      if (state.fence() < fence) await pauseOrThrow(GRACE_MS + consensus.slackMs(), call.signal)
      if (state.fence() < fence) await consensus.logFence(fence, call)
    }
  }
}
