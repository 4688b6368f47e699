/**
 * The errors that a running node returns to its callers. Compare `name`, and `code` where there is one. `instanceof` is
 * not reliable, because two copies of this package may be loaded, or the error may come from another process.
 * `storage/errors.ts` has the errors of the storage.
 */

import type { Index, NodeId, RefusalReason } from './core/types.ts'

/** This node is not the leader. Nothing was appended. Send the request to `leader`, if it is known. */
export class NotLeaderError extends Error {
  static override readonly name = 'NotLeaderError'
  override readonly name = 'NotLeaderError'
  readonly code = 'not-leader'
  readonly leader: NodeId | undefined

  constructor(leader: NodeId | undefined) {
    super(
      leader === undefined
        ? 'This node is not the leader, and knows no leader'
        : `This node is not the leader; ${leader} is`
    )
    this.leader = leader
  }
}

/** The request was refused, and nothing was appended. `code` and `reason` are the same. */
export class ProposalRefusedError extends Error {
  static override readonly name = 'ProposalRefusedError'
  override readonly name = 'ProposalRefusedError'
  readonly code: RefusalReason
  readonly reason: RefusalReason

  constructor(reason: RefusalReason, detail: string) {
    super(`The request was refused (${reason}): ${detail}`)
    this.code = reason
    this.reason = reason
  }
}

/** The entry was appended, and another leader's entry then replaced it. It will never be applied. */
export class ProposalLostError extends Error {
  static override readonly name = 'ProposalLostError'
  override readonly name = 'ProposalLostError'
  readonly code = 'lost'
  readonly index: Index

  constructor(index: Index, detail: string) {
    super(`The request was in the log at ${index}, but another leader replaced it: ${detail}`)
    this.index = index
  }
}

/** It is unknown whether the request takes effect, because the caller stopped waiting or the node stopped first. */
export class OutcomeUnknownError extends Error {
  static override readonly name = 'OutcomeUnknownError'
  override readonly name = 'OutcomeUnknownError'
  readonly code = 'outcome-unknown'

  constructor(why: string, options?: ErrorOptions) {
    super(`It is not known whether the request takes effect: ${why}`, options)
  }
}

/** No leader confirmed the read in time. Try again, or read the local state, which may be stale. */
export class ReadUnavailableError extends Error {
  static override readonly name = 'ReadUnavailableError'
  override readonly name = 'ReadUnavailableError'
  readonly code = 'read-unavailable'

  constructor(why: string, options?: ErrorOptions) {
    super(`No leader confirmed the read: ${why}`, options)
  }
}

/** Why a node cannot start from the data in its folder. */
export type RaftStartCode =
  /** Parts of the log that were durable cannot be read. */
  | 'log-damaged'
  /** The log begins after the index of the state, and no snapshot fills the gap. */
  | 'state-behind-log'
  /** The state is newer than the log. They are from different nodes, or the log was restored from an older copy. */
  | 'state-ahead-of-log'
  /** The log contains entries of a feature level that this version does not know. A newer version wrote it. */
  | 'unknown-level'

/** The node was not started, because log, snapshots and state do not fit together. Nothing was changed. */
export class RaftStartError extends Error {
  static override readonly name = 'RaftStartError'
  override readonly name = 'RaftStartError'
  readonly code: RaftStartCode

  constructor(code: RaftStartCode, message: string) {
    super(`Cannot start: ${message}`)
    this.code = code
  }
}

/**
 * Which data is lost permanently:
 * - `hard-state-lost`: both copies of term and vote. The node might vote twice in one term.
 * - `history-lost`: entries that the node acknowledged, and no other member has a copy that can be verified.
 * - `state-lost`: neither the log nor any member's snapshot leads from the node's state to the current one.
 */
export type QuarantineReason = 'hard-state-lost' | 'history-lost' | 'state-lost'

/**
 * The node must not continue under its name, because it lost data that other nodes rely on. Nothing was deleted. Move
 * its raft data and state to another place, give the node a new name, and add it as a learner. The group then treats it
 * as a new member.
 */
export class QuarantineNeededError extends Error {
  static override readonly name = 'QuarantineNeededError'
  override readonly name = 'QuarantineNeededError'
  readonly code = 'quarantine'
  readonly reason: QuarantineReason

  constructor(reason: QuarantineReason, detail: string, options?: ErrorOptions) {
    super(`This node cannot continue under its name (${reason}): ${detail}`, options)
    this.reason = reason
  }
}

/** A peer offered a snapshot, but sent something else. */
export class SnapshotTransferError extends Error {
  static override readonly name = 'SnapshotTransferError'
  override readonly name = 'SnapshotTransferError'

  constructor(message: string, options?: ErrorOptions) {
    super(message, options)
  }
}
