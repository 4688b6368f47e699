/** The public types of this package: the options that `openGossip` takes, and the interface that it returns. */

import type { Libp2p, PrivateKey } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'

export type MemberRole = 'server' | 'client'

/**
 * The status of a member, as this node sees it.
 *
 * - `alive`: the member takes part in the group.
 * - `suspect`: another member could not reach it. It becomes `alive` again if it responds, and otherwise `failed` after
 *   a few seconds.
 * - `failed`: the member did not respond. The other members keep trying to reach it for three days.
 * - `left`: the member announced that it was stopping, or `forceLeave` declared that it has left.
 */
export type MemberStatus = 'alive' | 'suspect' | 'failed' | 'left'

/** One node of the group, as this node sees it. */
export interface Member {
  /** The name of the member. Among the members that are alive, names are unique, ignoring case. */
  readonly name: string
  readonly peerId: string
  /** The multiaddrs of the member, without the peer ID at the end. */
  readonly addresses: readonly string[]
  readonly role: MemberRole
  readonly datacenter: string
  /** Short key-value pairs that the member publishes about itself. */
  readonly tags: Readonly<Record<string, string>>
  readonly status: MemberStatus
  /**
   * When the member got its current status, in milliseconds since 1970 on this node's clock. For a failed member, this
   * is the time at which it became suspect.
   */
  readonly since: number
  /**
   * Whether the member has left and is not expected to return, so that the application can remove its vote and its
   * data. Always false unless `status` is `left`.
   */
  readonly permanent: boolean
}

/** What a node publishes about itself. */
export interface SelfDescription {
  /** The name of this node, which must have 1 to 128 bytes in UTF-8. */
  readonly name: string
  readonly role: MemberRole
  readonly datacenter: string
  /** Up to 16 multiaddrs at which the other members can reach this node. The peer ID at the end is optional. */
  readonly addresses: readonly string[]
  /** Up to 64 key-value pairs. All keys and values together may have at most 1 KiB. */
  readonly tags?: Readonly<Record<string, string>>
}

export interface GossipLogger {
  debug(message: string): void
  info(message: string): void
  warn(message: string): void
}

export interface GossipInit {
  /** A libp2p host that is already started. Closing the gossip does not stop the host. */
  readonly libp2p: Libp2p
  /**
   * Identifies addresses that lead to this host although the host does not announce them. `join` skips such an address.
   *
   * @default only the announced addresses are regarded as this host's own
   */
  readonly isOwnAddress?: (address: Multiaddr) => boolean
  /**
   * Returns the current addresses of this node, and is called every ten seconds. A non-empty result replaces
   * `self.addresses`, so that the other members learn about a new IP address.
   *
   * @default the addresses never change
   */
  readonly currentAddresses?: () => readonly string[]
  /**
   * The private key of the libp2p host. This node signs its own description with it, so that no other member can forge
   * that description.
   */
  readonly privateKey: PrivateKey
  readonly self: SelfDescription
  /**
   * The name to switch to if another node already uses `self.name`. Without an alternative, the group refuses this node
   * in that case.
   */
  readonly alternativeName?: string
  /**
   * The folder in which the addresses of the members are saved, so that this node finds them again after a restart.
   * Without a folder, nothing is saved.
   */
  readonly folder?: string
  readonly log: GossipLogger
  /**
   * The libp2p protocol ID. It keeps groups apart, because a node with a different protocol ID cannot join.
   *
   * @default '/quorate/gossip/1'
   */
  readonly protocol?: string
  /**
   * Decides whether another node may be listed as a member. An application can use this to reject the nodes of another
   * cluster, for example. It is called often, so it must be fast.
   *
   * @returns the reason for refusing the node, in plain words for that node's operator, or undefined to accept it
   */
  readonly refuse?: (member: Member) => string | undefined
  /**
   * Decides whether this node accepts messages directly from a peer, and is called for each new link. A refused peer
   * can still be listed, because other members may pass on its description.
   *
   * @returns the reason for refusing the peer, or undefined to accept it
   */
  readonly refuseLink?: (peerId: string) => string | undefined
  /** Aborting this signal has the same effect as calling `close`. */
  readonly signal?: AbortSignal
}

export interface JoinFailure {
  /** The address exactly as it was passed to `join`. */
  readonly address: string
  readonly reason: string
}

export interface JoinResult {
  /** The number of addresses that were joined successfully. An address of this node itself is counted as a success. */
  readonly joined: number
  readonly failures: readonly JoinFailure[]
}

/**
 * Receives the new state of a member that has changed. `member` is undefined if the member was removed from the list,
 * because it was pruned or because it left or failed days ago.
 */
export type MemberListener = (peerId: string, member: Member | undefined) => void

export interface Gossip {
  /** This node's own entry in the list of members. */
  readonly self: Member
  /** Returns all members, including this node, sorted by name. Returns the same array until a member changes. */
  members(): readonly Member[]
  /**
   * Calls `listener` each time a member is added, changed or removed. It is not called for the current state of the
   * existing members, so read that with `members`.
   *
   * @returns a function that stops the notifications
   */
  follow(listener: MemberListener): () => void
  /**
   * Contacts the nodes at these addresses and learns the members of their group. Resolves when each address has
   * succeeded or failed.
   *
   * @param addresses - multiaddrs, with or without a peer ID at the end
   */
  join(addresses: readonly string[], options?: { readonly signal?: AbortSignal }): Promise<JoinResult>
  /** Whether this multiaddr belongs to this node itself. `join` does not dial such an address. */
  isOwnAddress(address: string): boolean
  /**
   * Announces that this node is stopping, so that the other members list it as `left`. Resolves when the directly
   * linked members have acknowledged the announcement, or after two seconds. Call `close` afterwards.
   *
   * @param options.permanent - whether this node does not intend to return. If true, it also deletes its saved list of
   *   members. The default is false
   */
  leave(options?: { readonly permanent?: boolean; readonly signal?: AbortSignal }): Promise<void>
  /**
   * Declares that a failed member has left permanently. If the member is in fact alive, it refutes the declaration and
   * stays in the group.
   *
   * @param name - the name or the peer ID of the member
   * @param options.prune - whether to also remove the member from `members`. This works for a member that has already
   *   left, too. The default is false
   * @returns false if no member has this name or peer ID
   */
  forceLeave(name: string, options?: { readonly prune?: boolean }): boolean
  /**
   * Replaces the tags of this node.
   *
   * @throws {GossipInputError} if the tags are too large
   */
  setTags(tags: Readonly<Record<string, string>>): Promise<void>
  /** Changes the role of this node. */
  setRole(role: Member['role']): Promise<void>
  /**
   * Closes all links without any announcement. Unless `leave` was called first, the other members will list this node
   * as failed.
   */
  close(): Promise<void>
}
