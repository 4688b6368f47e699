/**
 * Implements the API operations that concern this node and the other nodes known by gossip, such as `members`, `join`
 * and `leave`. It is available while the node's network is open, even before the node has a cluster.
 */

import type { AbortOptions } from '@quorate/base'
import {
  type AgentInfo,
  ApiError,
  BadRequestError,
  type ForceLeaveQuery,
  type GroupMember,
  type Invitation,
  type JoinOutcome,
  type LogLine,
  type LogQuery,
  type PeerIdString,
  type ReloadOutcome,
  type StoringCopies
} from '@quorate/client/api'
import type { AdmissionRequest, HttpAgent, HttpDatacenters, Member, PeerRemoval } from '@quorate/ports'
import type { InvitationTerms } from '../../cluster/access/invitations.ts'
import type { StartMode } from '../../cluster/bootstrap/start-mode.ts'
import { findFailedNode } from '../../cluster/members/failed-node.ts'
import type { Pool } from '../../cluster/members/pool.ts'
import { withStoringMembers } from '../../cluster/members/storing-members.ts'
import type { LogFollowers } from '../../node/telemetry/log-followers.ts'

const stillStarting = () =>
  new ApiError('not-ready', 'this peer is not ready yet: it is starting', { reason: 'starting' })

export interface LocalAgentComponents {
  readonly pool: Pool
  readonly datacenters: HttpDatacenters
  readonly log: LogFollowers
  readonly reload: (options: AbortOptions) => Promise<ReloadOutcome>
  readonly invite: (validMs: number, terms: InvitationTerms) => Invitation
  readonly openApis?: AgentInfo['openApis'] | undefined
  readonly anonymousApis?: readonly string[]
  /** Stops the process. Called after the node has left. */
  readonly stop: () => void
}

/** The operations that are available only once the node is a member of a cluster. */
export interface MemberActions {
  /** Removes this node from the cluster, and ends its process. */
  leave(options: AbortOptions): Promise<void>
  /** Removes a member that is not running. */
  remove(peer: PeerIdString, options: PeerRemoval): Promise<void>
  admit(request: AdmissionRequest, options: AbortOptions): Promise<void>
  members(): readonly Member[]
}

export class LocalAgent implements HttpAgent {
  readonly #parts: LocalAgentComponents
  readonly #mode: StartMode
  /** Undefined while this node is in no cluster. */
  #member: MemberActions | undefined

  constructor(components: LocalAgentComponents, mode: StartMode) {
    this.#parts = components
    this.#mode = mode
  }

  get datacenters(): HttpDatacenters {
    return this.#parts.datacenters
  }

  setMemberActions(actions: MemberActions | undefined): void {
    this.#member = actions
  }

  info(): AgentInfo {
    const { pool } = this.#parts
    const members = this.allMembers()
    const count = (status: GroupMember['status']): number => members.filter((member) => member.status === status).length
    const { name, role, datacenter } = pool.gossip.self
    const joinErrors = [
      ...pool.joinErrors().map((failure) => ({ ...failure, wan: false })),
      ...(this.datacenters.joinErrors?.() ?? []).map((failure) => ({ ...failure, wan: true }))
    ]
    return {
      id: pool.id,
      name,
      role,
      datacenter,
      clusterId: pool.clusterId() ?? '',
      bootstrapMode: this.#mode,
      waitingFor: pool.waitingFor(),
      ...(this.#parts.openApis && { openApis: this.#parts.openApis }),
      ...(this.#parts.anonymousApis && { anonymousApis: this.#parts.anonymousApis }),
      ...(joinErrors.length > 0 && { joinErrors }),
      members: members.length,
      failed: count('failed'),
      left: count('left')
    }
  }

  members(): readonly GroupMember[] {
    return this.#parts.pool.members()
  }

  allMembers(): readonly GroupMember[] {
    return withStoringMembers(this.members(), this.#member?.members() ?? [], this.#parts.pool.id)
  }

  async join(addresses: readonly string[], options: AbortOptions = {}): Promise<JoinOutcome> {
    if (addresses.length === 0) throw new BadRequestError('parameter addresses invalid: it names no address')
    return await this.#parts.pool.join(addresses, options)
  }

  async invite(validMs: number, storing: StoringCopies | undefined, call: AbortOptions = {}): Promise<Invitation> {
    const { pool, invite } = this.#parts
    if (pool.clusterId() === undefined)
      throw new ApiError(
        'not-ready',
        `this peer has no cluster yet to which it could invite others. ${pool.waitingFor()}`
      )
    if (this.#member?.members().some((member) => member.id === pool.id && member.storing !== undefined) === true)
      throw new ApiError('forbidden', 'this member only stores, and cannot invite. Ask another member')
    const invitation = invite(validMs, {
      onlyStores: storing !== undefined,
      admit: async (peer, options) => {
        await this.admit({ peer, storing }, options)
        return (this.#member?.members() ?? []).flatMap(({ id, role }) => (role === 'server' ? [id] : []))
      }
    })
    // The invited machine will learn the cluster secret. So the cluster must become invitation-only before the
    // invitation is returned.
    if (storing !== undefined) await this.admit({ storing }, call)
    return invitation
  }

  async admit(request: AdmissionRequest, call: AbortOptions = {}): Promise<void> {
    if (this.#member === undefined) throw stillStarting()
    await this.#member.admit(request, call)
  }

  async leave(options: AbortOptions = {}): Promise<void> {
    const { pool, stop } = this.#parts
    if (this.#member !== undefined) return await this.#member.leave(options)
    this.#refuseWhileStarting()
    await pool.leave({ ...options, permanent: true })
    stop()
  }

  async forceLeave(name: string, options: ForceLeaveQuery, call: AbortOptions = {}): Promise<void> {
    const { pool } = this.#parts
    const node = findFailedNode(name, this.allMembers(), this.#member?.members() ?? [])
    this.#refuseWhileStarting()
    await this.#member?.remove(node.id, { ...call, allowLoss: options.allowLoss })
    if (node.storing === undefined) pool.gossip.forceLeave(node.id, options)
  }

  forget(peer: PeerIdString): void {
    this.#parts.pool.forget(peer)
  }

  log(level: LogQuery['level'], { signal = new AbortController().signal }: AbortOptions): AsyncIterable<LogLine> {
    return this.#parts.log.follow(level, signal)
  }

  reload(options: AbortOptions = {}): Promise<ReloadOutcome> {
    return this.#parts.reload(options)
  }

  /**
   * Refuses to leave or force-leave while a member is still starting, because it cannot change the set of voters yet.
   * Only a node that is waiting for a cluster may perform these operations through gossip alone.
   */
  #refuseWhileStarting(): void {
    if (this.#member === undefined && this.#parts.pool.waitingFor() === '') throw stillStarting()
  }
}
