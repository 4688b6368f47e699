/** The data types of the core: member records, accusations, messages, and the inputs and effects of a step. */

/**
 * A member's description of itself, signed with its key. Only the member can create a new record, so no other node can
 * forge one. Of two records of the same member, the record with the higher incarnation wins. A record is never
 * modified.
 */
export interface MemberRecord {
  readonly peerId: string
  /**
   * The version of the record. It increases with each record that the member publishes, also across restarts. It is an
   * integer below 2^48.
   */
  readonly incarnation: number
  /**
   * A random unsigned 32-bit integer that is chosen at each start. It distinguishes two processes that use the same
   * identity.
   */
  readonly processId: number
  readonly name: string
  readonly role: 'server' | 'client'
  readonly datacenter: string
  readonly addresses: readonly string[]
  readonly tags: Readonly<Record<string, string>>
  /** Whether the member has announced that it is stopping, either until its next start (`temporary`) or permanently. */
  readonly departure: 'none' | 'temporary' | 'permanent'
  /** The record as its member encoded and signed it. The core only forwards these bytes. */
  readonly signed: Uint8Array
}

/**
 * A statement that a member does not respond. Any member may make one. The accused member refutes it by publishing a
 * record with a higher incarnation.
 */
export interface Accusation {
  readonly peerId: string
  /** The incarnation that did not respond. The accusation does not apply to later incarnations. */
  readonly incarnation: number
  /** The peer IDs of up to `MAX_ACCUSERS` members that have themselves failed to reach the accused member. */
  readonly accusers: readonly string[]
  /** Whether the member's connection was closed and could not be reopened. Its process has then most likely exited. */
  readonly closed: boolean
  /**
   * Set if an administrator has declared that the member has left. `pruned` also removes it from the list of members.
   */
  readonly forced: Forced
}

export type Forced = false | 'left' | 'pruned'

/** One change that members pass on to each other. */
export type Update =
  /** A member's record. `ageSeconds` says how long ago the member left, and is 0 if it has not left. */
  | { readonly type: 'record'; readonly record: MemberRecord; readonly ageSeconds: number }
  /** An accusation. `ageSeconds` says how long ago the member was accused. */
  | { readonly type: 'accusation'; readonly accusation: Accusation; readonly ageSeconds: number }

/**
 * A short summary of what a node knows about one member. Two nodes exchange these summaries when their tables differ.
 */
export interface DigestEntry {
  readonly peerId: string
  readonly incarnation: number
  readonly claim: Claim
}

/**
 * The strength of the accusation against a member. 0 means not accused, 1 accused, 2 declared as left, and 3 declared
 * as left and pruned.
 */
export type Claim = 0 | 1 | 2 | 3

/** The part of a message that depends on its type. A message of any type can also carry updates. */
export type MessageBody =
  /** Requests an `ack` with the same sequence number. */
  | { readonly type: 'ping'; readonly sequence: number }
  | { readonly type: 'ack'; readonly sequence: number }
  | { readonly type: 'news' }
  /** Asks the receiver to probe `target`, and to report in a `probe-result` whether it responded. */
  | { readonly type: 'probe-request'; readonly target: string }
  | { readonly type: 'probe-result'; readonly target: string; readonly reached: boolean }
  /**
   * Has one hash for each bucket of the sender's table. The receiver responds with a `digest` of the buckets that
   * differ.
   */
  | { readonly type: 'summary'; readonly buckets: readonly number[] }
  /**
   * Lists the members that the sender has in `buckets`. The receiver responds with the records that the sender lacks,
   * and with a `want` for the records that it lacks itself.
   */
  | { readonly type: 'digest'; readonly buckets: readonly number[]; readonly entries: readonly DigestEntry[] }
  /** Asks for the records of these members. */
  | { readonly type: 'want'; readonly peerIds: readonly string[] }

export interface Message {
  readonly body: MessageBody
  /** The hash of the sender's table, in which `updates` have already been applied. Equal tables have equal hashes. */
  readonly tableHash: number
  readonly updates: readonly Update[]
}

export type Input =
  /** Lets the core check its timers. The caller must send this every `tickMs`, from the core's `dueMs` on. */
  | { readonly type: 'tick' }
  | { readonly type: 'message'; readonly from: string; readonly message: Message }
  /** A peer has opened a link, and has sent its own record. */
  | { readonly type: 'hello'; readonly record: MemberRecord }
  /** The link to the peer has come up, so messages can be sent to it. */
  | { readonly type: 'up'; readonly peerId: string }
  | { readonly type: 'down'; readonly peerId: string }
  /**
   * A connection to the peer was refused, so nothing listens at its addresses. A connection attempt that timed out must
   * not be reported in this way.
   */
  | { readonly type: 'unreachable'; readonly peerId: string }
  /** This node has signed a new record, whose incarnation must be at least `nextIncarnation`. */
  | { readonly type: 'self'; readonly record: MemberRecord }
  /** Requests a temporary link to a peer even if it is not a neighbour, for example to join its group. */
  | { readonly type: 'contact'; readonly peerId: string }
  /** The members that this node knew before its restart. The core tries to contact them whenever it has no link. */
  | { readonly type: 'remember'; readonly peerIds: readonly string[] }
  /** An administrator declares that a member has left. */
  | { readonly type: 'force-leave'; readonly peerId: string; readonly forced: 'left' | 'pruned' }

/** The actions that the caller of `step` must perform afterwards. */
export interface Effects {
  readonly messages: { readonly to: string; readonly message: Message }[]
  /** The peer IDs of the members that changed in this step, including members that were removed from the table. */
  readonly changed: Set<string>
  /** The complete set of peers to which links should be open. Undefined if the set did not need to be recomputed. */
  links: ReadonlySet<string> | undefined
  /**
   * Whether other members have wrong information about this node. If so, the caller must sign a new record, and pass it
   * in with the input `self`.
   */
  refute: boolean
  /** The record of another running process that uses the identity of this node, if one was detected. */
  duplicate: MemberRecord | undefined
}
