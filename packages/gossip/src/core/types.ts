/** The data that the core works with: what members say about themselves, messages, inputs and effects. */

/**
 * What a member says about itself, signed with its key. Of two records of one member, the one with the higher incarnation counts. Only the member can make a
 * new one, so no other node can speak for it. Never modified.
 */
export interface MemberRecord {
  readonly peerId: string
  /** Grows with each record of the member, also over restarts. A safe integer below 2^48. */
  readonly incarnation: number
  /** Drawn at each start of the process: two processes that use one identity differ in it. An unsigned 32-bit integer. */
  readonly processId: number
  readonly name: string
  readonly role: 'server' | 'client'
  readonly datacenter: string
  readonly addresses: readonly string[]
  readonly tags: Readonly<Record<string, string>>
  /** The member has announced that it stops: until its next start, or permanently. */
  readonly departure: 'none' | 'temporary' | 'permanent'
  /** The record as its member encoded and signed it. The core only passes it on. */
  readonly signed: Uint8Array
}

/** Claims that a member does not answer. Any member may claim it; the accused refutes it with a record of a higher incarnation. */
export interface Accusation {
  readonly peerId: string
  /** The incarnation that did not answer. Later ones are not accused. */
  readonly incarnation: number
  /** The members that could not reach it themselves; at most `MAX_ACCUSERS`. */
  readonly accusers: readonly string[]
  /** Its connection was closed, and no new one could be opened: the process has most likely ended. */
  readonly closed: boolean
  /** An administrator has declared that the member left, or that it is also no longer listed. */
  readonly forced: Forced
}

export type Forced = false | 'left' | 'pruned'

/** One change that members tell each other. */
export type Update =
  /** @param ageSeconds - how long ago the member left; 0 if it has not */
  | { readonly type: 'record'; readonly record: MemberRecord; readonly ageSeconds: number }
  /** @param ageSeconds - how long ago the member was accused */
  | { readonly type: 'accusation'; readonly accusation: Accusation; readonly ageSeconds: number }

/** What a member knows about another one, in short. Compared when the tables of two members differ. */
export interface DigestEntry {
  readonly peerId: string
  readonly incarnation: number
  readonly claim: Claim
}

/** 0: not accused; 1: accused; 2: declared as left; 3: also pruned. */
export type Claim = 0 | 1 | 2 | 3

/** What a message is for, besides the updates that it carries. */
export type MessageBody =
  /** Wants an `ack` with the same sequence number. */
  | { readonly type: 'ping'; readonly sequence: number }
  | { readonly type: 'ack'; readonly sequence: number }
  | { readonly type: 'news' }
  /** Asks the receiver to probe `target`, and to say whether it answers. */
  | { readonly type: 'probe-request'; readonly target: string }
  | { readonly type: 'probe-result'; readonly target: string; readonly reached: boolean }
  /** One hash for each bucket of the sender's table. Answered with a `digest` of the buckets that differ. */
  | { readonly type: 'summary'; readonly buckets: readonly number[] }
  /** All members in `buckets`. Answered with what the sender lacks, and a `want` for what the receiver lacks. */
  | { readonly type: 'digest'; readonly buckets: readonly number[]; readonly entries: readonly DigestEntry[] }
  /** Asks for the records of these members. */
  | { readonly type: 'want'; readonly peerIds: readonly string[] }

export interface Message {
  readonly body: MessageBody
  /** Hash of the sender's table, which includes `updates`. Two members with equal tables have equal hashes. */
  readonly tableHash: number
  readonly updates: readonly Update[]
}

export type Input =
  /** Time has passed. Expected every `tickMs`. */
  | { readonly type: 'tick' }
  | { readonly type: 'message'; readonly from: string; readonly message: Message }
  /** A peer opened a link, and said this about itself. */
  | { readonly type: 'hello'; readonly record: MemberRecord }
  /** Messages can be sent to the peer from now on. */
  | { readonly type: 'up'; readonly peerId: string }
  | { readonly type: 'down'; readonly peerId: string }
  /** Nothing listens at the addresses of the peer. An attempt that only took too long does not count. */
  | { readonly type: 'unreachable'; readonly peerId: string }
  /** The new record of this node. Its incarnation is at least `nextIncarnation`. */
  | { readonly type: 'self'; readonly record: MemberRecord }
  /** Keep a link to a peer for some time, although it is no neighbour: to join it, for example. */
  | { readonly type: 'contact'; readonly peerId: string }
  /** Members from before the restart. The core contacts them until it has a neighbour. */
  | { readonly type: 'remember'; readonly peerIds: readonly string[] }
  /** An administrator declares that a member has left. */
  | { readonly type: 'force-leave'; readonly peerId: string; readonly forced: 'left' | 'pruned' }

/** What the driver has to do after a step. */
export interface Effects {
  readonly messages: { readonly to: string; readonly message: Message }[]
  /** Members that changed. They may be gone from the table. */
  readonly changed: Set<string>
  /** Members to which a link is wanted, if that changed. */
  links: ReadonlySet<string> | undefined
  /** Another member claims something about this node that is wrong. The driver makes a new record and passes it in with `self`. */
  refute: boolean
  /** Another process uses the identity of this node: its record. */
  duplicate: MemberRecord | undefined
}
