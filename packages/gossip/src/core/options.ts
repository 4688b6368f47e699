/**
 * The timeouts, intervals and limits of the protocol. `docs/decisions/0033-few-links-for-gossip.md` explains the design
 * behind them.
 */

export const DEFAULT_OPTIONS = {
  /** Time between two ticks. */
  tickMs: 100,
  /** Number of rings that connect the members. Each member has two neighbours in each ring. */
  rings: 4,
  /** A neighbour is pinged when it has been silent for this long. */
  probeIntervalMs: 1000,
  /** Interval between repeated pings to a neighbour that does not respond. */
  pingRetryMs: 200,
  /** If a neighbour has not responded for this long, other members are asked to probe it. */
  directTimeoutMs: 500,
  /**
   * If neither a direct nor an indirect probe has succeeded this long after the first ping, the neighbour is accused.
   */
  probeTimeoutMs: 1000,
  /** Number of members that are asked to probe a neighbour that does not respond. */
  indirectProbes: 3,
  /**
   * The shortest suspicion timeout, which is the time that an accused member has to refute the accusation. It applies
   * when enough members have accused it.
   */
  suspicionMs: 1600,
  /** Replaces `suspicionMs` for a member whose connection was closed and could not be reopened. */
  closedSuspicionMs: 800,
  /** The suspicion timeout is multiplied by this factor while there is only one accuser. */
  suspicionFactor: 3,
  /** Minimum time between two messages to one peer that are sent only to deliver updates. */
  newsIntervalMs: 50,
  /** Two linked members compare their tables when the hashes have differed for this long. */
  compareAfterMs: 1500,
  /**
   * How long a temporary link to a peer that is not a neighbour is kept, for example so that one node can join the
   * other's group.
   */
  contactMs: 15_000,
  /** How long a temporary link is kept if it was opened only to probe a peer for another member. */
  probeContactMs: 1000,
  /** Time between two attempts to reach a failed member. */
  reconnectIntervalMs: 10_000,
  /** A member is removed from the table this long after it failed or left. */
  forgetAfterMs: 72 * 3_600_000,
  /**
   * Maximum number of members in the table. When the table is full, a new member replaces one that has failed or left.
   * If there is no such member, the new member is ignored.
   */
  maxMembers: 10_000
}

export type GossipOptions = Readonly<typeof DEFAULT_OPTIONS>
