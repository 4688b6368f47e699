/** The members of the cluster, and the servers among them. */

import type { AbortOptions } from '@quorate/base'
import type {
  DrainProgress,
  MultiaddrString,
  PeerIdString,
  PeerInfo,
  RaftPeer,
  RebalanceProgress,
  StoringCopies
} from '@quorate/client/api'

/** One node of the cluster, as this node sees it. */
export interface Member {
  readonly id: PeerIdString
  /** Empty until the node has published its name. */
  readonly peername: string
  /** Without the peer ID at the end. */
  readonly addresses: readonly MultiaddrString[]
  /** A server takes part in consensus and has the whole pinset; a client asks a server. */
  readonly role: 'server' | 'client'
  readonly datacenter: string
  /** What the node says about itself, such as its version as `build`. */
  readonly tags: Readonly<Record<string, string>>

  readonly status: 'alive' | 'left' | 'failed'
  /** Its pins move to other peers, and it gets no new ones. */
  readonly draining: boolean
  /** False for a client that has `pin_content` turned off. */
  readonly holdsPins: boolean
  /** Set for a client that only stores, and says whether its copies count towards the minimum of a pin. It may lie about them. */
  readonly storing?: StoringCopies | undefined
}

export interface AdmissionRequest {
  readonly peer?: PeerIdString | undefined
  /** Undefined: it may join as a server or a client. */
  readonly storing?: StoringCopies | undefined
}

/** The members of the cluster. Answers from memory (`members/`). */
export interface Members {
  /** Peer IDs of all members, sorted; this node is one of them. */
  ids(): readonly PeerIdString[]
  /** All members, sorted by peer ID. */
  list(): readonly Member[]
}

/** Manages the servers, which are the members of the Raft group (`consensus/`). */
export interface Servers {
  /** Makes a peer a server: it learns the state first, and votes once it has caught up. Does nothing for a voter. */
  add(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /** Lets a peer join a cluster that admits by invitation only. With `storing`, the cluster becomes one permanently, also without a `peer`. */
  admit(request: AdmissionRequest, options?: AbortOptions): Promise<void>
  /** Does nothing if the peer is not a member. @throws {LastPeerError} */
  remove(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /** Begins or ends the draining of a member: its pins move to other peers, and it gets no new ones. */
  drain(peer: PeerIdString, draining: boolean, options?: AbortOptions): Promise<void>
  /** The consensus status of each server, sorted by ID; `error` is set if one does not answer. */
  status(options?: AbortOptions): AsyncIterable<RaftPeer>
  /** Hands leadership to `to`, or without it to the voter that can take over soonest. @returns the new leader */
  transfer(to: PeerIdString | undefined, options?: AbortOptions): Promise<PeerIdString>
}

/** The consensus state of this server, with details that other peers are not told. */
export interface OwnRaftState extends RaftPeer {
  /** The term of the last entry of the log. */
  readonly lastTerm: number
  /** The index of the entry that has set the voters and learners. */
  readonly configIndex: number
}

/** The members (`api/operations/peers.ts`). */
export interface PeersApi {
  info(options?: AbortOptions): Promise<PeerInfo>
  list(options?: AbortOptions): AsyncIterable<PeerInfo>
  add(peer: PeerIdString, options?: AbortOptions): Promise<PeerInfo>
  /** Moves the pins of the peer to others first. */
  remove(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /** Moves the pins of a peer to others, and tells how many are left until there are none. Continues when the caller goes away. */
  drain(peer: PeerIdString, options?: AbortOptions): AsyncIterable<DrainProgress>
  /** Lets a peer that was drained hold pins again. */
  undrain(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /** Moves pins from full disks to emptier ones, until the caller goes away. Another call continues. */
  rebalance(options?: AbortOptions): AsyncIterable<RebalanceProgress>
  raft(options?: AbortOptions): AsyncIterable<RaftPeer>
  transfer(to: PeerIdString | undefined, options?: AbortOptions): Promise<PeerIdString>
}
