/** This node, the nodes around it, and the other datacenters. */

import type { AbortOptions } from '@quorate/base'
import type { QuorateClient } from '@quorate/client'
import type {
  AgentInfo,
  DatacenterInfo,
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

/** The datacenters that know each other (`datacenters/`). Work in this one never waits for another. */
export interface Datacenters {
  /** The name of this one. */
  readonly local: string
  /** Those that it knows: this one, then the others by their distance, then by name. Names of which no server answers are among them. */
  list(options?: AbortOptions): Promise<readonly DatacenterInfo[]>
  /**
   * The API of another datacenter: its pins, their status, its peers. One of its servers answers, and changes what the policy there allows.
   * Every method may reject with an {@link ApiError}: `unknown-datacenter`, `datacenter-unreachable`, `forbidden`.
   */
  client(name: string): QuorateClient
  /** The servers of all datacenters, this one included. None on a client. */
  members(): readonly GroupMember[]
  /** Asks each other server of all datacenters. @throws {ApiError} if this node is not in the wide-area pool */
  reachability(options?: AbortOptions): Promise<readonly ServerReach[]>
  /** Joins this datacenter with those of the servers at these addresses. @throws {ApiError} on a client */
  join(addresses: readonly string[], options?: AbortOptions): Promise<JoinOutcome>
  /** Why the addresses of `retry_join` do not answer, while no other datacenter is known. Missing on a client. */
  joinErrors?(): JoinOutcome['errors']
}

/** This node and the nodes around it. Answers also while the node has no cluster yet (`agent/node/local-agent.ts`). */
export interface Agent {
  readonly datacenters: Datacenters
  info(): AgentInfo
  /** Servers and clients, also those that left or failed. */
  members(): readonly GroupMember[]
  /** The same with the members that only store, which take no part in gossip. */
  allMembers(): readonly GroupMember[]
  /** @param addresses - host names, IP addresses or multiaddresses */
  join(addresses: readonly string[], options?: AbortOptions): Promise<JoinOutcome>
  /** Lets one new machine join the cluster without its secret. @param validMs - how long the invitation is valid */
  invite(validMs: number, storing: StoringCopies | undefined, call?: AbortOptions): Promise<Invitation>
  /** Lets a peer join that has the secret already. See `Servers.admit`. */
  admit(request: AdmissionRequest, call?: AbortOptions): Promise<void>
  /** Leaves the cluster permanently, and stops this process. @throws {LastPeerError} */
  leave(options?: AbortOptions): Promise<void>
  /** Declares that a failed node has left permanently. A server loses its vote. @param options - `prune` also removes it from the list of members */
  forceLeave(name: string, options: { readonly prune: boolean }, call?: AbortOptions): Promise<void>
  /** The log of this process from now on. */
  log(level: LogQuery['level'], options: AbortOptions): AsyncIterable<LogLine>
  /** Reads the configuration again, and uses what can change while the process runs. */
  reload(options?: AbortOptions): Promise<ReloadOutcome>
}
