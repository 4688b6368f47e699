/** Interfaces for listing and managing the members of the cluster and its servers. */

import type { AbortOptions } from '@quorate/base'
import type {
  DrainProgress,
  MultiaddrString,
  NoPrivate,
  PeerIdString,
  PeerInfo,
  RaftPeer,
  RebalanceProgress,
  StoringCopies
} from '@quorate/client/api'

/** The IPFS node of a member. `old-release` is any node of a peer that knows no private content. */
export type NodeKind = 'embedded' | 'kubo' | 'old-release'

/** One member of the cluster, as this node sees it. */
export interface Member {
  readonly id: PeerIdString
  /** The member's name. Empty until the member has published it. */
  readonly peername: string
  /** The member's addresses, without the `/p2p/<peer ID>` suffix. */
  readonly addresses: readonly MultiaddrString[]
  /** A server takes part in consensus and stores the whole pinset. A client asks a server for the pinset. */
  readonly role: 'server' | 'client'
  readonly datacenter: string
  /** Values that the member publishes about itself. For example, the tag `build` is its version. */
  readonly tags: Readonly<Record<string, string>>

  readonly status: 'alive' | 'left' | 'failed'
  /** Whether the member is being drained: its pins are moved to other peers, and it is allocated no new pins. */
  readonly draining: boolean
  /** Whether pins can be allocated to the member. False for a client that has `pin_content` turned off. */
  readonly holdsPins: boolean
  /**
   * Set only for a storing member. Says whether its copies count towards a pin's minimum number of copies. This is a
   * choice because such a member could lie about having a copy.
   */
  readonly storing?: StoringCopies | undefined
  /** Undefined until a server has heard from the member. It stays known while the member is down. */
  readonly node?: NodeKind | undefined
  /** Why the member gets no private content. It is never set while the cluster is below the feature level for that. */
  readonly noPrivate?: NoPrivate | undefined
  /**
   * True if a private pin for every peer is not meant for this member. That follows from `noPrivate`, except that
   * members with Kubo keep what they have while no member can take it over.
   */
  readonly skipsPrivate?: boolean | undefined
}

export interface AdmissionRequest {
  readonly peer?: PeerIdString | undefined
  /** If set, the peer may join only as a storing member. Otherwise it may join as a server or a client. */
  readonly storing?: StoringCopies | undefined
}

/**
 * Lists the members of the cluster, from memory. Implemented by `RaftMembers` on a server and by `ClientMembers` on a
 * client.
 */
export interface Members {
  /** Returns the sorted peer IDs of all members, including this node. */
  ids(): readonly PeerIdString[]
  /** All members, sorted by peer ID. */
  list(): readonly Member[]
}

/** Manages the servers, which are the members of the Raft group in `service/src/cluster/consensus/`. */
export interface Servers {
  /**
   * Makes a peer a server. It first receives the state as a learner, and becomes a voter once it has caught up. Does
   * nothing if the peer is already a voter.
   */
  add(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /**
   * Allows a peer to join an invitation-only cluster. A request with `storing` also makes the cluster invitation-only
   * permanently, even if it names no `peer`.
   */
  admit(request: AdmissionRequest, options?: AbortOptions): Promise<void>
  /**
   * Removes a peer from the cluster. Does nothing if the peer is not a member.
   *
   * @throws {LastPeerError} if the peer is the last voter
   */
  remove(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /**
   * Starts or stops draining a member. While a member is being drained, its pins are moved to other peers and it is
   * allocated no new pins.
   */
  drain(peer: PeerIdString, draining: boolean, options?: AbortOptions): Promise<void>
  /** Sets whether a storing member may hold private content. */
  allowPrivate(peer: PeerIdString, isAllowed: boolean, options?: AbortOptions): Promise<void>
  /** Yields the consensus status of each server, sorted by ID. `error` is set for a server that does not respond. */
  status(options?: AbortOptions): AsyncIterable<RaftPeer>
  /**
   * Transfers leadership to `to`. If `to` is undefined, the voter that can take over soonest is chosen.
   *
   * @returns the new leader
   */
  transfer(to: PeerIdString | undefined, options?: AbortOptions): Promise<PeerIdString>
}

/** The consensus state of this server, including details that it does not report to other peers. */
export interface OwnRaftState extends RaftPeer {
  /** The term of the last entry of the log. */
  readonly lastTerm: number
  /** The index of the log entry that defines the current set of voters and learners. */
  readonly configIndex: number
}

export interface PeerRemoval extends AbortOptions {
  /** Whether to remove a peer that is down even if it may have the only copy of content. @default false */
  readonly allowLoss?: boolean | undefined
}

/** The operations on members that the HTTP endpoints call. Implemented in `service/src/api/operations/peers.ts`. */
export interface PeersApi {
  info(options?: AbortOptions): Promise<PeerInfo>
  list(options?: AbortOptions): AsyncIterable<PeerInfo>
  add(peer: PeerIdString, options?: AbortOptions): Promise<PeerInfo>
  /**
   * Removes a peer from the cluster, after moving its pins to other peers.
   *
   * @throws {ApiError} `content-at-risk` if the peer is down and may have the only copy of content
   */
  remove(peer: PeerIdString, options?: PeerRemoval): Promise<void>
  /**
   * Moves the pins of a peer to other peers, and reports how many are left until none remain. The draining continues if
   * the caller disconnects.
   */
  drain(peer: PeerIdString, options?: AbortOptions): AsyncIterable<DrainProgress>
  /** Allows pins to be allocated to a drained peer again. */
  undrain(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /** Sets whether a storing member may hold private content. */
  allowPrivate(peer: PeerIdString, isAllowed: boolean, options?: AbortOptions): Promise<void>
  /**
   * Moves pins from fuller disks to emptier ones. It stops if the caller disconnects, and a later call continues the
   * work.
   */
  rebalance(options?: AbortOptions): AsyncIterable<RebalanceProgress>
  raft(options?: AbortOptions): AsyncIterable<RaftPeer>
  transfer(to: PeerIdString | undefined, options?: AbortOptions): Promise<PeerIdString>
}
