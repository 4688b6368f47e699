/** Classifies the errors of a write, so that `leader-calls.ts` can decide whether to retry it. */

import type { PeerIdString } from '@quorate/client/api'

/**
 * A new leader was elected before the old leader responded. This error is internal, and causes the write to be retried.
 */
export class LeaderReplacedError extends Error {
  static override readonly name = 'LeaderReplacedError'
  override readonly name = LeaderReplacedError.name

  constructor(asked: PeerIdString, now: PeerIdString) {
    super(`${asked} did not answer, and ${now} is the leader now`)
  }
}

/**
 * The session of a write has expired, and the write was not applied. This error is internal, and causes the write to be
 * retried in a new session.
 */
export class SessionEndedError extends Error {
  static override readonly name = 'SessionEndedError'
  override readonly name = SessionEndedError.name
}

/**
 * How to handle a failure. After `try-again`, the write was not applied and is retried. After `outcome-unknown`, it is
 * retried too, but may already have been applied. `final` is not retried.
 */
type FailureClass = 'try-again' | 'outcome-unknown' | 'final'

/**
 * Classifies an error by its name and code. `instanceof` would not work, because the error may come from another peer
 * or from another copy of a package.
 */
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
    // This error is also thrown if a write was committed, but this peer did not apply it in time.
    case 'ReadUnavailableError':
      return 'outcome-unknown'
    default:
      return 'final'
  }
}
