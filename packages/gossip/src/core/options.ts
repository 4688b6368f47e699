/**
 * The timeouts, intervals and limits of the protocol. `docs/decisions/0033-few-links-for-gossip.md` explains the design
 * behind them.
 */

export interface GossipOptions {
  /** Time between two ticks. */
  readonly tickMs: number
  /** Number of rings that connect the members. Each member has two neighbours in each ring. */
  readonly rings: number
  /** A neighbour is pinged when it has been silent for this long. */
  readonly probeIntervalMs: number
  /** Interval between repeated pings to a neighbour that does not respond. */
  readonly pingRetryMs: number
  /** If a neighbour has not responded for this long, other members are asked to probe it. */
  readonly directTimeoutMs: number
  /**
   * If neither a direct nor an indirect probe has succeeded this long after the first ping, the neighbour is accused.
   */
  readonly probeTimeoutMs: number
  /** Number of members that are asked to probe a neighbour that does not respond. */
  readonly indirectProbes: number
  /**
   * The shortest suspicion timeout, which is the time that an accused member has to refute the accusation. It applies
   * when enough members have accused it.
   */
  readonly suspicionMs: number
  /** Replaces `suspicionMs` for a member whose connection was closed and could not be reopened. */
  readonly closedSuspicionMs: number
  /** The suspicion timeout is multiplied by this factor while there is only one accuser. */
  readonly suspicionFactor: number
  /** Minimum time between two messages to one peer that are sent only to deliver updates. */
  readonly newsIntervalMs: number
  /** Two linked members compare their tables when the hashes have differed for this long. */
  readonly compareAfterMs: number
  /**
   * How long a temporary link to a peer that is not a neighbour is kept, for example so that one node can join the
   * other's group.
   */
  readonly contactMs: number
  /** How long a temporary link is kept if it was opened only to probe a peer for another member. */
  readonly probeContactMs: number
  /** Time between two attempts to reach a failed member. */
  readonly reconnectIntervalMs: number
  /** A member is removed from the table this long after it failed or left. */
  readonly forgetAfterMs: number
  /**
   * Maximum number of members in the table. When the table is full, a new member replaces one that has failed or left.
   * If there is no such member, the new member is ignored.
   */
  readonly maxMembers: number
}

export const DEFAULT_OPTIONS: GossipOptions = {
  tickMs: 100,
  rings: 4,
  probeIntervalMs: 1000,
  pingRetryMs: 200,
  directTimeoutMs: 500,
  probeTimeoutMs: 1000,
  indirectProbes: 3,
  suspicionMs: 1600,
  closedSuspicionMs: 800,
  suspicionFactor: 3,
  newsIntervalMs: 50,
  compareAfterMs: 1500,
  contactMs: 15_000,
  probeContactMs: 1000,
  reconnectIntervalMs: 10_000,
  forgetAfterMs: 72 * 3_600_000,
  maxMembers: 10_000
}
