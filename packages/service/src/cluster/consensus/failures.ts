/** Tells `raft-consensus.ts` whether to try a failed write again. */

import type { PeerIdString } from '@quorate/client/api'

/** There is a new leader, and the old one has not answered. Internal: the write is retried. */
export class LeaderReplacedError extends Error {
  static override readonly name = 'LeaderReplacedError'
  override readonly name = LeaderReplacedError.name

  constructor(asked: PeerIdString, now: PeerIdString) {
    super(`${asked} did not answer, and ${now} is the leader now`)
  }
}

/** The session of a write has expired, and the write was not applied. Internal: the write is retried in a new session. */
export class SessionEndedError extends Error {
  static override readonly name = 'SessionEndedError'
  override readonly name = SessionEndedError.name
}

/** Whether to retry after a failure. After `outcome-unknown`, the write may have been applied. */
type FailureClass = 'try-again' | 'outcome-unknown' | 'final'

/** Compares names and codes, because the error may come from another peer or from another copy of a package. */
export function classifyFailure(error: unknown): FailureClass {
  if (!(error instanceof Error)) return 'final'
  const { code, remoteName, reason } = error as Error & { code?: unknown; remoteName?: unknown; reason?: unknown }
  switch (error.name === 'RpcRemoteError' ? remoteName : error.name) {
    case 'NotLeaderError':
    case 'ProposalLostError':
    case 'ConsensusUnavailableError':
    case 'NoLeaderError':
    case 'SessionEndedError':
      return 'try-again'
    case 'ProposalRefusedError': {
      const why = error.name === 'RpcRemoteError' ? code : reason
      return why === 'too-large' || why === 'illegal-change' ? 'final' : 'try-again'
    }
    case 'RpcUnreachableError':
      return code === 'dial-failed' ? 'try-again' : 'outcome-unknown'
    case 'RpcRefusedError':
      return code === 'too-large' ? 'final' : 'try-again'
    case 'RpcTimeoutError':
    case 'OutcomeUnknownError':
    case 'LeaderReplacedError':
    // Also thrown for a write that is committed but not applied here in time.
    case 'ReadUnavailableError':
      return 'outcome-unknown'
    default:
      return 'final'
  }
}
