/** Interfaces for information about this node, the other nodes in its datacenter, and other datacenters. */

import type { AbortOptions } from '@quorate/base'
import type { QuorateClient } from '@quorate/client'
import type {
  AgentInfo,
  DatacenterInfo,
  ForceLeaveQuery,
  GroupMember,
  Invitation,
  JoinOutcome,
  LogLine,
  LogQuery,
  ReloadOutcome,
  ServerReach,
  StoringCopies
} from '@quorate/client/api'
import type { AdmissionRequest } from './members.ts'

/**
 * Gives access to the datacenters that are connected with this one. Work in the local datacenter never waits for
 * another datacenter. Implemented in `service/src/features/datacenters/`.
 */
export interface Datacenters {
  /** The name of the local datacenter. */
  readonly local: string
  /**
   * Lists the known datacenters. The local one comes first, and the others are sorted by network distance and then by
   * name. Datacenters in which no server responds are included.
   */
  list(options?: AbortOptions): Promise<readonly DatacenterInfo[]>
  /**
   * Returns an API client for another datacenter. A server of that datacenter answers the requests, and allows changes
   * only as far as its own policy permits. Every method of the client may reject with the {@link ApiError}
   * `unknown-datacenter`, `datacenter-unreachable` or `forbidden`.
   */
  client(name: string): QuorateClient
  /** Lists the servers of all datacenters, including the local one. The list is empty if this node is a client. */
  members(): readonly GroupMember[]
  /**
   * Tests whether this node can reach every other server of every datacenter.
   *
   * @throws {ApiError} if this node is not in the wide-area pool, the gossip group that connects the datacenters
   */
  reachability(options?: AbortOptions): Promise<readonly ServerReach[]>
  /**
   * Connects this datacenter with the datacenters of the servers at these addresses.
   *
   * @throws {ApiError} if this node is a client
   */
  join(addresses: readonly string[], options?: AbortOptions): Promise<JoinOutcome>
  /**
   * Returns the errors from trying to join the `retry_join` addresses, for as long as no other datacenter is known. A
   * client does not have this method.
   */
  joinErrors?(): JoinOutcome['errors']
}

/**
 * Reports on this node and manages its membership. It works even before the node has joined a cluster. Implemented in
 * `service/src/agent/node/local-agent.ts`.
 */
export interface Agent {
  readonly datacenters: Datacenters
  info(): AgentInfo
  /** Lists the servers and clients that gossip knows, including those that have left or failed. */
  members(): readonly GroupMember[]
  /** Like `members`, but also lists the storing members, which do not take part in gossip. */
  allMembers(): readonly GroupMember[]
  /**
   * Joins the nodes at these addresses.
   *
   * @param addresses - host names, IP addresses or multiaddresses
   */
  join(addresses: readonly string[], options?: AbortOptions): Promise<JoinOutcome>
  /**
   * Creates an invitation with which one new machine can join the cluster without knowing the cluster secret.
   *
   * @param validMs - how long the invitation is valid
   */
  invite(validMs: number, storing: StoringCopies | undefined, call?: AbortOptions): Promise<Invitation>
  /** Allows a peer that already has the cluster secret to join. See `Servers.admit`. */
  admit(request: AdmissionRequest, call?: AbortOptions): Promise<void>
  /**
   * Leaves the cluster permanently and stops this process.
   *
   * @throws {LastPeerError} if the peer is the last voter
   */
  leave(options?: AbortOptions): Promise<void>
  /**
   * Declares that a failed node has left permanently. If it was a server, it loses its vote.
   *
   * @param options - with `prune`, the node is also removed from the list of members
   */
  forceLeave(name: string, options: ForceLeaveQuery, call?: AbortOptions): Promise<void>
  /** Streams the log lines that this process writes from now on. */
  log(level: LogQuery['level'], options: AbortOptions): AsyncIterable<LogLine>
  /** Rereads the configuration and applies the settings that can change without a restart. */
  reload(options?: AbortOptions): Promise<ReloadOutcome>
}
