/** The interface of this package: what `openGossip` takes and returns. */

import type { Libp2p, PrivateKey } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'

export type MemberRole = 'server' | 'client'

/**
 * - `alive`: takes part.
 * - `suspect`: another member could not reach it. It becomes `alive` when it answers, or `failed` after a few seconds.
 * - `failed`: it did not answer. The others try to reach it for three days.
 * - `left`: it announced that it stops.
 */
export type MemberStatus = 'alive' | 'suspect' | 'failed' | 'left'

/** One node of the group, as this node sees it. */
export interface Member {
  /** Unique among the members that are alive, without regard to case. */
  readonly name: string
  readonly peerId: string
  /** Multiaddrs without the peer ID at the end. */
  readonly addresses: readonly string[]
  readonly role: MemberRole
  readonly datacenter: string
  /** Small facts that the member publishes about itself. */
  readonly tags: Readonly<Record<string, string>>
  readonly status: MemberStatus
  /** When it got this status, by the clock of this node: milliseconds since 1970. A failed member has it since it stopped to answer. */
  readonly since: number
  /** It left and does not intend to return, so that its vote and its records can be removed. Always false unless `status` is `left`. */
  readonly permanent: boolean
}

/** What a node publishes about itself. */
export interface SelfDescription {
  /** 1 to 128 characters. */
  readonly name: string
  readonly role: MemberRole
  readonly datacenter: string
  /** Multiaddrs under which the others reach this node, with or without its peer ID at the end; at most 16. */
  readonly addresses: readonly string[]
  /** At most 64 tags; names and values have at most 1 KiB together. */
  readonly tags?: Readonly<Record<string, string>>
}

export interface GossipLogger {
  debug(message: string): void
  info(message: string): void
  warn(message: string): void
}

export interface GossipInit {
  /** A started host. `openGossip` does not stop it. */
  readonly libp2p: Libp2p
  /** Whether an address leads to the host, although the host does not announce it. `join` skips such an address. @default none does */
  readonly isOwnAddress?: (address: Multiaddr) => boolean
  /** Asked every ten seconds. The result replaces `self.addresses`, so that the others learn a new IP address. @default they stay */
  readonly currentAddresses?: () => readonly string[]
  /** The key of the host. It signs what this node says about itself, so that no other member can speak for it. */
  readonly privateKey: PrivateKey
  readonly self: SelfDescription
  /** The name that this node takes when another node uses that of `self`. Without it, the group refuses this node. */
  readonly alternativeName?: string
  /** Where to remember the members, so that this node finds them again after a restart. Without it, nothing is remembered. */
  readonly folder?: string
  readonly log: GossipLogger
  /** Separates groups: nodes with another protocol cannot join. @default '/quorate/gossip/1' */
  readonly protocol?: string
  /**
   * Judges each other node before it is listed: a node of another cluster, for example. Called often, so it must be fast.
   *
   * @returns why the node is refused, in plain words for its operator; undefined to accept it
   */
  readonly refuse?: (member: Member) => string | undefined
  /** Says why this node takes no messages from a peer; undefined if it does. Asked for each new link. Other members may still tell of the peer. */
  readonly refuseLink?: (peerId: string) => string | undefined
  /** Closes the gossip, as `close` does. */
  readonly signal?: AbortSignal
}

export interface JoinFailure {
  /** As it was given. */
  readonly address: string
  readonly reason: string
}

export interface JoinResult {
  /** Number of addresses through which the group was reached. The own address counts. */
  readonly joined: number
  readonly failures: readonly JoinFailure[]
}

/** A member that changed, as it is now. `undefined` if it was forgotten, days after it left or failed. */
export type MemberListener = (peerId: string, member: Member | undefined) => void

export interface Gossip {
  /** This node. */
  readonly self: Member
  /** All members, this node included, sorted by name. The same array until something changes. */
  members(): readonly Member[]
  /**
   * Calls `listener` after each change of a member, but not for those that are known already.
   *
   * @returns stops the calls
   */
  follow(listener: MemberListener): () => void
  /**
   * Contacts the nodes at these addresses and learns the members of their group. Resolves when each address has succeeded or failed.
   *
   * @param addresses - multiaddrs, with or without a peer ID at the end
   */
  join(addresses: readonly string[], options?: { readonly signal?: AbortSignal }): Promise<JoinResult>
  /** Whether this multiaddr belongs to this node itself. `join` does not dial such an address. */
  isOwnAddress(address: string): boolean
  /**
   * Announces that this node stops. The others then list it as `left`. Resolves when they have been told, or after two seconds. Call `close` afterwards.
   *
   * @param options.permanent - this node does not intend to return: it forgets the other members. @default false
   */
  leave(options?: { readonly permanent?: boolean; readonly signal?: AbortSignal }): Promise<void>
  /**
   * Declares that a failed member has left permanently. A member that is alive contradicts and stays.
   *
   * @param name - its name, or its peer ID
   * @param options.prune - also removes it from `members`, also if it has left already. @default false
   * @returns false if no member has this name
   */
  forceLeave(name: string, options?: { readonly prune?: boolean }): boolean
  /** Replaces the tags of this node. @throws {GossipInputError} if they are too large */
  setTags(tags: Readonly<Record<string, string>>): Promise<void>
  /** Closes all links without an announcement: the others list this node as failed unless it has left. */
  close(): Promise<void>
}
