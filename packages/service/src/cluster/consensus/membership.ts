/**
 * Adds and removes members. It runs on every server, but only the leader changes the Raft configuration.
 *
 * A new peer joins as a learner, and the leader makes it a voter once it has caught up (Raft dissertation §4.2.1). So a
 * slow or unreachable new peer can never cause a loss of quorum.
 *
 * A peer that rejoins without its data gets a new node name. It is a learner under that name until it has caught up.
 * The new name then replaces the old one in a single joint configuration change. The peer never votes under the old
 * name again, and the number of voters never drops.
 *
 * `raft-consensus.ts` forwards requests to the leader. The joining peer runs `cluster/bootstrap/join.ts`.
 */

import { type AbortOptions, everyBeat, Lock, type Logger, retry } from '@quorate/base'
import { ApiError, type Founding, LastPeerError, type MultiaddrString, type PeerIdString } from '@quorate/client/api'
import { type MembershipChange, type NodeId, nodeNameOf, peerOf, type Raft } from '@quorate/raft'
import type * as z from 'zod'
import type { PeerRecord } from '../../state/access/peer-record.ts'
import { encodeOperation, type OpResult } from '../../state/log/ops.ts'
import { notInvited, type Trust } from '../access/trust.ts'
import { IdentityInUseError } from '../identity-in-use.ts'
import type { Sessions } from '../network/sessions.ts'
import { nameOfPeer } from '../peer-names.ts'
import type { joined } from '../rpc/schemas.ts'
import { foundingIn } from './founding-id.ts'
import type { Grants } from './grants.ts'
import { namesIn, namesOf, peersOf } from './member-names.ts'
import { MAX_SILENCE_MS, VoterChoice } from './voter-choice.ts'

/** How often the leader checks whether a learner has caught up. */
const PROMOTION_INTERVAL_MS = 100
/** How often a server checks for dead voters and new learners while there is no learner. */
const IDLE_INTERVAL_MS = 1000
/**
 * How long a removal waits for enough of the other voters to respond. The wait is needed because a newly elected leader
 * has not heard from any voter yet.
 */
const ANSWERS_TIMEOUT_MS = 2_000
const ANSWERS_INTERVAL_MS = 50

export interface MembershipComponents {
  readonly raft: Raft<OpResult>
  readonly logger: Logger
  readonly sessions: Pick<Sessions, 'duplicatesOf'>
  /** The replicated records of all members. */
  readonly records: () => readonly PeerRecord[]
  /** Asks a peer, which need not be a member, for the ID of its cluster. */
  readonly clusterOf: (peer: PeerIdString, options: AbortOptions) => Promise<string>
  readonly grants: Pick<Grants, 'issue'>
  /** Says which peers may not become servers. @default every peer that knows the cluster's secret may join */
  readonly trust?: Pick<Trust, 'limitOf'>
}

export interface JoinRequest {
  readonly peer: PeerIdString
  readonly peername: string
  readonly addresses: readonly MultiaddrString[]
  /** The session ID of the joining process (`cluster/network/sessions.ts`). */
  readonly session: string
  /** Random hex digits that identify the joining peer's new set of consensus data. */
  readonly incarnation: string
  /**
   * Set if the joining peer already has valid consensus data: the cluster to which the data belongs, and the peer's
   * node name in that cluster.
   */
  readonly current?: { readonly clusterId: string; readonly name: NodeId } | undefined
  /**
   * True if the peer was a member and rejoins automatically. The leader refuses this if the peer was removed in the
   * meantime.
   */
  readonly returns?: boolean | undefined
}

export type JoinAnswer = Readonly<z.infer<typeof joined>>

const without = (names: readonly NodeId[], peer: PeerIdString): NodeId[] =>
  names.filter((name) => peerOf(name) !== peer)

export class Membership {
  private readonly parts: MembershipComponents
  private readonly clusterId: string
  private idleTimer: Disposable | undefined
  /** Runs only while there are learners. */
  private timer: NodeJS.Timeout | undefined
  private promoting = false
  private readonly choice = new VoterChoice()
  /** Serializes configuration changes, because each change is computed from the result of the previous one. */
  private readonly lock = new Lock()

  constructor(components: MembershipComponents, clusterId: string) {
    this.parts = components
    this.clusterId = clusterId
  }

  start(): void {
    this.idleTimer = everyBeat(IDLE_INTERVAL_MS, () => {
      if (this.timer === undefined) void this.promote()
      this.watchLearners()
    })
    this.watchLearners()
  }

  stop(): void {
    this.idleTimer?.[Symbol.dispose]()
    this.idleTimer = undefined
    this.watchLearners()
  }

  private watchLearners(): void {
    if (this.idleTimer !== undefined && this.parts.raft.status().config.learners.length > 0) {
      this.timer ??= setInterval(() => void this.promote(), PROMOTION_INTERVAL_MS).unref()
      return
    }
    clearInterval(this.timer)
    this.timer = undefined
  }

  /**
   * Adds the requesting peer as a learner, and resolves once the change is committed. Must be called on the leader.
   *
   * @throws {ApiError} `bad-request` if the peer tries to rejoin automatically but was removed
   * @throws {IdentityInUseError} if another process uses the peer's identity
   */
  async join(request: JoinRequest, options: AbortOptions = {}): Promise<JoinAnswer> {
    await this.refuseDuplicateIdentity(request)
    await this.parts.raft.readBarrier(options)
    const { peer, peername, addresses, current } = request
    this.refuseLimited(peer)
    const names = namesOf(this.parts.raft.status().config, peer)
    const alreadyMember = current?.clusterId === this.clusterId && names.includes(current.name)
    if (!alreadyMember) {
      if (request.returns === true && names.length === 0) {
        throw new ApiError(
          'bad-request',
          `${nameOfPeer(peer)} was removed from cluster ${this.clusterId}: start it with --bootstrap to join again`
        )
      }
      const admitted = this.parts.records().find(({ peerId }) => peerId === peer)?.admitted
      await this.propose({ peerId: peer, peername, addresses, ...(admitted && { admitted }) }, options)
      // A record from an earlier membership of this peer may still exist, so clear its `draining` flag.
      if (
        names.length === 0 &&
        this.parts.records().some(({ peerId, draining }) => peerId === peer && draining === true)
      ) {
        await this.parts.raft.propose(encodeOperation({ kind: 'peer-drain', peerId: peer, draining: false }), options)
      }
      await this.addLearner(peer, nodeNameOf(peer, request.incarnation), options)
      this.parts.logger.info(
        { peer, peername },
        names.length > 0
          ? 'a member rejoins without its data: it is a learner until it has caught up'
          : `added peer ${peername}, starting replication: it is a learner until it has caught up`
      )
    }
    const index = this.parts.raft.status().commitIndex
    const proof = await this.parts.grants.issue(peer, index)
    const founding = this.founding()
    return {
      clusterId: this.clusterId,
      ...(founding && { founding }),
      alreadyMember,
      peers: this.members(),
      index,
      proof
    }
  }

  /** Returns the founding ID from this server's local state. */
  founding(): Founding | undefined {
    return foundingIn({ get: (id) => this.parts.records().find(({ peerId }) => peerId === id) })
  }

  /**
   * Refuses a joining peer if another process uses the same identity.
   *
   * @throws {IdentityInUseError}
   */
  async refuseDuplicateIdentity({ peer, session }: Pick<JoinRequest, 'peer' | 'session'>): Promise<void> {
    const [duplicate] = await this.parts.sessions.duplicatesOf(peer, session)
    if (duplicate === undefined) return
    throw new IdentityInUseError(peer, duplicate.address)
  }

  /**
   * Adds a peer as a learner at an operator's request, without the peer asking to join. It is promoted later, like any
   * other learner. Must be called on the leader.
   *
   * @throws {ApiError} if the peer could never catch up: `peer-unreachable` if it does not respond, and `bad-request`
   *   if it belongs to another cluster
   */
  async addPeer(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    if (namesOf(this.parts.raft.status().config, peer).length > 0) return
    this.refuseLimited(peer)
    if (this.isClient(peer)) {
      throw new ApiError(
        'bad-request',
        `cannot add peer ${nameOfPeer(peer)} as a server, because it runs as a client. Stop it, and start it with --server instead of --client, and with --bootstrap <address of a server>`
      )
    }
    const advice = 'The members are as before. To let a peer join, start it with --bootstrap <address of a member>'
    const clusterId = await this.parts.clusterOf(peer, options).catch((error: unknown) => {
      options.signal?.throwIfAborted()
      const reason = error instanceof Error ? error.message : String(error)
      throw new ApiError(
        'peer-unreachable',
        `cannot add peer ${nameOfPeer(peer)}, because it does not answer: ${reason}. ${advice}`
      )
    })
    if (clusterId !== this.clusterId) {
      const reason = `it belongs to cluster ${clusterId}, and this is cluster ${this.clusterId}`
      throw new ApiError('bad-request', `cannot add peer ${nameOfPeer(peer)}, because ${reason}. ${advice}`)
    }
    await this.addLearner(peer, peer, options)
  }

  /**
   * Removes a server or a client, or withdraws a peer's permission to join. Does nothing if the cluster does not know
   * the peer. Must be called on the leader.
   *
   * @throws {LastPeerError} if the peer is the last voter
   * @throws {ApiError} `peer-needed` if too few of the other voters respond to elect a leader
   */
  async removePeer(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    let known = false
    const remove = (): Promise<void> =>
      this.change(options, ({ voters, learners }) => {
        known = [...voters, ...learners].some((name) => peerOf(name) === peer)
        if (!known) return undefined
        const left = without(voters, peer)
        if (left.length === 0) throw new LastPeerError()
        if (left.length < voters.length) this.refuseLossOfQuorum(peer, left)
        return { voters: left, learners: without(learners, peer) }
      })
    await retry(remove, {
      ...options,
      firstPauseMs: ANSWERS_INTERVAL_MS,
      timeoutMs: ANSWERS_TIMEOUT_MS,
      isTemporary: (error) => error instanceof ApiError && error.code === 'peer-needed'
    })
    const isAdmitted = this.parts.records().some(({ peerId, admitted }) => peerId === peer && admitted === true)
    if ((!known && !this.isClient(peer) && !isAdmitted) || this.parts.raft.status().role !== 'leader') return
    await this.parts.raft
      .propose(encodeOperation({ kind: 'peer-forget', peerId: peer }), { ...options, usesReserve: true })
      .catch((error: unknown) => {
        this.parts.logger.warn({ peer, error: String(error) }, 'removed a peer, but cannot delete its address record')
      })
  }

  /** Returns all servers with their names and addresses. */
  members(): { id: string; peername: string; addresses: string[] }[] {
    const records = new Map(this.parts.records().map((record) => [record.peerId, record]))
    return peersOf(namesIn(this.parts.raft.status().config)).map((id) => {
      const record = records.get(id)
      return { id, peername: record?.peername ?? '', addresses: [...(record?.addresses ?? [])] }
    })
  }

  /**
   * Refuses a removal unless a majority of the remaining voters responds. Committing the removal needs that majority.
   * Without it, the cluster would be stuck, and could not even add the peer back.
   */
  private refuseLossOfQuorum(peer: PeerIdString, staying: readonly NodeId[]): void {
    const silent = this.parts.raft
      .status()
      .peers.filter(({ id, lastContactAgoMs }) => staying.includes(id) && lastContactAgoMs > MAX_SILENCE_MS)
    const [answering, needed] = [staying.length - silent.length, Math.floor(staying.length / 2) + 1]
    if (answering >= needed) return
    throw new ApiError(
      'peer-needed',
      `cannot remove ${nameOfPeer(peer)}: ${answering} of the ${staying.length} other voters answer, and ${needed} are needed. ` +
        `Start the missing ones or remove them first: ${peersOf(silent.map(({ id }) => id))
          .map(nameOfPeer)
          .join(', ')}`
    )
  }

  /** @throws {ApiError} if the peer may not become a server */
  private refuseLimited(peer: PeerIdString): void {
    const limit = this.parts.trust?.limitOf(peer)
    if (limit === undefined) return
    const reason = limit === 'storing' ? `${nameOfPeer(peer)} only stores, and cannot be a server` : notInvited(peer)
    throw new ApiError('bad-request', reason)
  }

  private isClient(peer: PeerIdString): boolean {
    return this.parts.records().some(({ peerId, session }) => peerId === peer && session !== undefined)
  }

  /**
   * Adds a learner. If the same peer is already a learner under another node name, the new name replaces it. That is
   * safe, because the old learner never voted and its data is lost.
   */
  private async addLearner(peer: PeerIdString, name: NodeId, options: AbortOptions): Promise<void> {
    await this.change(options, ({ voters, learners }) =>
      voters.includes(name) || learners.includes(name)
        ? undefined
        : { voters: [...voters], learners: [...without(learners, peer), name].sort() }
    )
  }

  private async propose(record: PeerRecord, options: AbortOptions): Promise<void> {
    await this.parts.raft.propose(encodeOperation({ kind: 'peer-record', record }), { ...options, usesReserve: true })
  }

  /**
   * Changes the configuration after all earlier changes have finished. `next` computes the new configuration, or
   * returns undefined if no change is needed.
   */
  private change(
    options: AbortOptions,
    next: (config: MembershipChange) => MembershipChange | undefined
  ): Promise<void> {
    return this.lock.run(async () => {
      options.signal?.throwIfAborted()
      const { voters, learners } = this.parts.raft.status().config
      const target = next({ voters, learners })
      if (target !== undefined) await this.parts.raft.changeMembers(target, options)
      this.watchLearners()
    })
  }

  /**
   * Promotes a learner or demotes a voter, if `VoterChoice` says that a change is due. If a promoted peer is also a
   * voter under an old node name, the same change removes the old name.
   */
  private async promote(): Promise<void> {
    const next = this.choice.next(this.parts.raft.status(), performance.now())
    if (this.promoting || next === undefined) return
    const node = next.type === 'promote' ? next.learner : next.voter
    const peer = peerOf(node)
    this.promoting = true
    try {
      await this.change({ signal: AbortSignal.timeout(10_000) }, ({ voters, learners }) => {
        if (next.type === 'demote') {
          return voters.includes(node)
            ? { voters: voters.filter((name) => name !== node), learners: [...learners, node].sort() }
            : undefined
        }
        return learners.includes(node)
          ? { voters: [...without(voters, peer), node].sort(), learners: learners.filter((name) => name !== node) }
          : undefined
      })
      if (next.type === 'promote') this.parts.logger.info({ peer }, 'a learner has caught up and is a voter now')
      else {
        this.parts.logger.warn(
          { peer },
          'a voter does not answer, and others have taken its place: it votes again when it is back and stable'
        )
      }
    } catch (error) {
      this.parts.logger.debug({ peer, error: String(error) }, 'cannot change the votes yet')
    } finally {
      this.promoting = false
    }
  }
}
