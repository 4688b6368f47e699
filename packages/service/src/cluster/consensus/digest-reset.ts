/**
 * Gives the state a digest again after a migration from data format 1. Called by `agent/server/replicated-state.ts`.
 *
 * That release computed the digest from other commands, so a peer that applies the same log today gets another one. A state of that release therefore
 * has no digest, and is not compared. A leader without a digest proposes a command at which all peers begin a new one (decision 0020).
 */

import type { Logger } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import type { Raft } from '@quorate/raft'
import { DIGEST_RESET, encodeOperation, type OpResult } from '../../state/ops.ts'
import type { PinsetState } from '../../state/pinset-state.ts'

/** @returns stops it */
export function resetMissingDigest(
  raft: Raft<OpResult>,
  state: Pick<PinsetState, 'digest'>,
  logger: Logger
): () => void {
  const stopping = new AbortController()
  const propose = (): void => {
    if (raft.status().role !== 'leader' || state.digest?.() !== undefined) return
    // After a failure, the next leader tries again.
    raft
      .propose(encodeOperation(DIGEST_RESET), { signal: stopping.signal })
      .catch((error: unknown) => logger.debug({ error: errorMessage(error) }, 'cannot begin a new digest'))
  }
  const off = raft.on('role', propose)
  propose()
  return () => {
    off()
    stopping.abort()
  }
}
