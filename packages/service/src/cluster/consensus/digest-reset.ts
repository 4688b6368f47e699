/**
 * Restarts the digest, the running checksum by which peers compare their states, after a migration from data format 1.
 * Called by `agent/server/replicated-state.ts`.
 *
 * The release that wrote format 1 computed the digest differently, so its value cannot be compared with the digest of a
 * peer that applies the same log with this release. A migrated state therefore has no digest, and is not compared. A
 * leader without a digest proposes a command at which all peers start a new digest (decision 0020).
 */

import { errorMessage, type Logger } from '@quorate/base'
import type { Raft } from '@quorate/raft'
import { DIGEST_RESET, encodeOperation, type OpResult } from '../../state/log/ops.ts'
import type { PinsetState } from '../../state/pinset-state.ts'

/** Proposes the reset whenever this peer is the leader and has no digest. @returns a function that stops this */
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
