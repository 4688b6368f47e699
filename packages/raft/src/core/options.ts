/**
 * The limits and times of a node: defaults, and checks of which values work together.
 *
 * `createRaftCore` calls `checkCoreOptions`. Drivers start from `defaultCoreOptions`.
 */

import type { CoreOptions } from './types.ts'

const MIB = 1024 * 1024

/** The defaults that {@link CoreOptions} documents. */
export const defaultCoreOptions: CoreOptions = {
  electionTimeoutMs: 450,
  longestTimeoutMs: 30_000,
  heartbeatMs: 75,
  maxEntryBytes: MIB,
  maxAppendBytes: MIB,
  maxInflightMessages: 64,
  maxInflightBytes: 16 * MIB,
  maxUncommittedEntries: 200_000,
  maxUncommittedBytes: 64 * MIB,
  maxApplyEntries: 4096,
  trailingEntries: 10_240,
  maxLogBytes: 64 * MIB,
  priority: 0
}

/** Priorities range from -4 to 4. */
export const MAX_PRIORITY = 4

/**
 * The shortest and longest pause, in ms, between the loss of the stream to the leader and the pre-vote that follows. The pause is random, because all
 * followers see the loss at the same time and should not campaign together.
 */
export const STREAM_LOSS_WAIT_MS = { shortest: 10, longest: 60 } as const

/**
 * How often a node that lost the stream to its leader campaigns again early if the first attempt fails. An attempt may fail because the other nodes
 * have not noticed the loss yet, because another node has a more complete log, or because the votes were split. After these attempts the node waits
 * for its election timeout.
 */
export const STREAM_LOSS_RETRIES = 4

/** The most reads that wait on one node. A driver combines its reads into few tickets, so only a faulty caller reaches this limit. */
export const MAX_WAITING_READS = 65_536

/** The log, and snapshots, are not kept for a peer that was silent for longer than this many election timeouts. */
export const PEER_FORGOTTEN_TIMEOUTS = 20

/** While a peer fetches a snapshot, the log may grow to this many times `maxLogBytes`, so that the peer can continue from the log afterwards. */
export const SNAPSHOT_LOG_FACTOR = 4

/** After the removal of a peer is committed, the leader tells the peer so for this many election timeouts. */
export const REMOVAL_NOTICE_TIMEOUTS = 2

/** A follower that hears no leader refuses its reads after this many election timeouts. */
export const READ_TIMEOUTS = 2

/** @throws {RangeError} when an option breaks a rule. The message names the option, its value and the rule. */
export function checkCoreOptions(options: CoreOptions): void {
  const { priority, ...others } = options
  for (const [name, value] of Object.entries(others) as [keyof CoreOptions, number][]) {
    if (value === undefined && (name === 'longestTimeoutMs' || name === 'leaderSilenceMs')) continue
    const smallest = name === 'trailingEntries' ? 0 : 1
    const whole = name.endsWith('Ms') || Number.isSafeInteger(value)
    if (!whole || !(value >= smallest) || value === Number.POSITIVE_INFINITY) {
      throw new RangeError(
        `${name} is ${value}, but must be a number of at least ${smallest}, and whole unless it is a time`
      )
    }
  }
  if (options.heartbeatMs >= options.electionTimeoutMs / 3) {
    throw new RangeError(
      `heartbeatMs is ${options.heartbeatMs}, but must be below a third of electionTimeoutMs (${options.electionTimeoutMs}), so that one lost heartbeat starts no election`
    )
  }
  if (!Number.isInteger(priority) || Math.abs(priority) > MAX_PRIORITY) {
    throw new RangeError(`priority is ${priority}, but must be a whole number from -${MAX_PRIORITY} to ${MAX_PRIORITY}`)
  }
}
