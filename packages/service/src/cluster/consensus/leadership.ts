/**
 * Reports the consensus status of each server, and transfers leadership when an operator asks for it (Raft dissertation
 * §3.10). It works on any server: a transfer is forwarded to the leader, and the status is collected from all servers.
 * Called by `api/operations/peers.ts`.
 *
 * Operators use peer IDs, so this file translates between peer IDs and the names of Raft nodes.
 */

import { type AbortOptions, errorMessage, pauseOrThrow } from '@quorate/base'
import {
  ApiError,
  levelBlockers,
  NoLeaderError,
  type PeerIdString,
  type RaftFollower,
  type RaftPeer,
  type RaftRole,
  type RaftVoice
} from '@quorate/client/api'
import type { AdmissionRequest, OwnRaftState, Servers } from '@quorate/ports'
import { type ClusterConfig, type CoreStatus, type NodeId, NotLeaderError, peerOf, type Raft } from '@quorate/raft'
import { clusterClock } from '@quorate/rules'
import { FeatureOffError } from '../../state/feature-levels.ts'
import type { OpResult } from '../../state/log/ops.ts'
import { nameOfPeer } from '../peer-names.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import { peersOf } from './member-names.ts'
import type { RaftConsensus } from './raft-consensus.ts'

/**
 * A transfer to a peer that responds is attempted at least this often. Under a heavy write load, even a healthy
 * successor may need more than one attempt to catch up with the log. The leader accepts no writes during an attempt, so
 * each attempt leaves less to catch up on.
 */
const LEAST_ATTEMPTS = 5
/**
 * The attempts also continue for this long. Their length fits the leader's disk, but a successor with a slower disk
 * needs several syncs for the last entries and its vote. Writes wait meanwhile, by default for up to 15 s.
 */
const PATIENCE_MS = 8_000
const CATCH_UP_POLL_MS = 50
/** How often a transfer is begun if a slow write of the successor makes it fail. */
const MAX_ROUNDS = 3
const WRITE_POLL_MS = 250
/** Raft's longest timeout. A write that takes longer is not waited for. */
const HANGING_DISK_MS = 30_000
/** If Raft has not heard from the target of a transfer for this long, the leader checks that it is still there. */
const SILENCE_MS = 3_000
/** A peer that does not answer within this time is listed with an error. */
const STATUS_TIMEOUT_MS = 3_000

export interface LeadershipComponents {
  readonly raft: Raft<OpResult>
  readonly rpc: PeerRpc
  readonly consensus: Pick<RaftConsensus, 'peers' | 'leader' | 'withLeader' | 'addPeer' | 'removePeer' | 'drainPeer'>
  /** The name of a member; empty if it is not known. */
  readonly peernameOf: (peer: PeerIdString) => string
  readonly admit: Servers['admit']
  readonly allowPrivate: Servers['allowPrivate']
}

export class Leadership implements Servers {
  readonly #parts: LeadershipComponents
  readonly #id: PeerIdString

  /** @param id - the ID of this peer */
  constructor(components: LeadershipComponents, id: PeerIdString) {
    this.#parts = components
    this.#id = id
    components.rpc.handle(rpcMethods.consensus.transfer, async ({ to }, { signal }) => ({
      leader: await this.#transferHere(to, signal)
    }))
    components.rpc.handle(rpcMethods.consensus.status, async () => this.#ownStatus())
  }

  add(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    return this.#parts.consensus.addPeer(peer, options)
  }

  admit(request: AdmissionRequest, options: AbortOptions = {}): Promise<void> {
    return this.#parts.admit(request, options)
  }

  allowPrivate(peer: PeerIdString, isAllowed: boolean, options: AbortOptions = {}): Promise<void> {
    return this.#parts.allowPrivate(peer, isAllowed, options)
  }

  drain(peer: PeerIdString, draining: boolean, options: AbortOptions = {}): Promise<void> {
    return this.#parts.consensus.drainPeer(peer, draining, options)
  }

  remove(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    return this.#parts.consensus.removePeer(peer, options)
  }

  /**
   * Transfers leadership to the voter `to`. If `to` is undefined, it chooses the voter that can take over soonest.
   *
   * @returns the new leader
   * @throws {ApiError} `transfer-refused` if `to` is already the leader or is not a voter, and `transfer-failed` if it
   *   did not take over in time
   * @throws {NoLeaderError} if there is no leader
   */
  async transfer(to: PeerIdString | undefined, options: AbortOptions = {}): Promise<PeerIdString> {
    for (let round = 1; ; round++) {
      const { term } = this.#parts.raft.status()
      try {
        return await this.#askLeader(to, options)
      } catch (error) {
        const isLate = error instanceof NoLeaderError || (error instanceof ApiError && error.code === 'transfer-failed')
        if (!isLate || to === undefined || round === MAX_ROUNDS) throw error
        const role = await this.#roleAfterWrite(to, term, options)
        if (role === undefined) throw error
        if (role === 'leader') return to
      }
    }
  }

  /**
   * Waits for the write that has kept a successor from taking over: the last entries, or its vote for itself. One sync
   * can take longer than the leader may refuse writes. The cluster takes writes meanwhile, so the successor may lose
   * its election, and must then be asked again.
   *
   * @param termBefore - the term in which the transfer began. A later one shows that the peer has campaigned
   * @returns undefined if the peer does not answer, its disk hangs, or its disk was not the cause
   */
  async #roleAfterWrite(
    peer: PeerIdString,
    termBefore: number,
    options: AbortOptions
  ): Promise<RaftPeer['role'] | undefined> {
    const first = await this.#statusOf(peer, options)
    const isWriting = ({ role, term, durableIndex }: RaftPeer): boolean =>
      (role === 'candidate' && term === first.term) || durableIndex < first.lastIndex
    if (first.role === 'leader') return first.role
    if (this.#parts.consensus.leader() === undefined && first.role !== 'candidate') return undefined
    if (!isWriting(first) && first.term === termBefore) return undefined
    const endMs = performance.now() + HANGING_DISK_MS
    for (let now = first; now.error === '' && performance.now() < endMs; now = await this.#statusOf(peer, options)) {
      if (!isWriting(now)) return now.role
      await pauseOrThrow(WRITE_POLL_MS, options.signal)
    }
    return undefined
  }

  async #askLeader(to: PeerIdString | undefined, options: AbortOptions): Promise<PeerIdString> {
    let asked: PeerIdString | undefined
    return await this.#parts.consensus.withLeader('hand leadership over', options, async (leader, signal) => {
      if (asked !== undefined && leader !== asked) return confirmed(leader, to)
      asked = leader
      if (leader === this.#id) return await this.#transferHere(to, signal)
      return (
        await this.#parts.rpc.call(leader, rpcMethods.consensus.transfer, to === undefined ? {} : { to }, { signal })
      ).leader
    })
  }

  /**
   * Yields the status that each server reports about itself, sorted by ID. `error` is set for a server that does not
   * respond.
   */
  async *status(options: AbortOptions = {}): AsyncIterable<RaftPeer> {
    yield* await Promise.all(this.#parts.consensus.peers().map((peer) => this.#statusOf(peer, options)))
  }

  /**
   * Must be called before a command that needs a level above `MIN_LEVEL` is proposed.
   *
   * @param what - says what is not possible, such as `files cannot be locked`
   * @throws {FeatureOffError} if the cluster is below `level`. The message names the servers that are missing or old
   */
  async requireLevel(level: number, what: string, options: AbortOptions = {}): Promise<void> {
    if (this.#parts.raft.status().level >= level) return
    const servers = await Array.fromAsync(this.status(options))
    if (servers.some((server) => (server.level ?? 0) >= level)) return
    const why = levelBlockers(servers, level).join('; ') || 'the leader is about to raise it'
    throw new FeatureOffError(`${what} until the cluster has feature level ${level}: ${why}`)
  }

  /**
   * Returns a lower bound for the cluster's current time, in milliseconds since the Unix epoch. Waits until the
   * cluster's time is known.
   */
  async commonTime({ signal }: AbortOptions = {}): Promise<number> {
    await clusterClock.whenKnown(signal)
    return clusterClock.earliest()
  }

  async #statusOf(peer: PeerIdString, options: AbortOptions): Promise<RaftPeer> {
    if (peer === this.#id) return this.#ownStatus()
    const { rpc, raft, peernameOf } = this.#parts
    try {
      const call = { ...options, timeoutMs: STATUS_TIMEOUT_MS }
      return { ...(await rpc.call(peer, rpcMethods.consensus.status, null, call)), id: peer }
    } catch (error) {
      options.signal?.throwIfAborted()
      const message = errorMessage(error)
      const suffrage = suffrageOf(raft.status().config, (name) => peerOf(name) === peer)
      return {
        ...unknownPeer,
        id: peer,
        peername: peernameOf(peer),
        error: message || 'it does not answer',
        voice: suffrage
      }
    }
  }

  #ownStatus(): RaftPeer {
    const { raft, peernameOf } = this.#parts
    const { count, sum } = raft.metrics().commitLatency
    return { ...describePeer(raft.status(), this.#id, peernameOf(this.#id)), commits: { count, totalMs: sum } }
  }

  /** Carries out a transfer on the leader. @throws {NotLeaderError} if this peer is not the leader */
  async #transferHere(to: PeerIdString | undefined, signal: AbortSignal): Promise<PeerIdString> {
    const { raft, consensus } = this.#parts
    const { role, config } = raft.status()
    let node: NodeId | undefined
    if (to !== undefined && role === 'leader') {
      if (to === this.#id) throw refused(to, 'it is already the leader')
      const suffrage = suffrageOf(config, (name) => peerOf(name) === to)
      if (suffrage !== 'voter') throw refused(to, whyNot[suffrage])
      node = config.voters.find((name) => peerOf(name) === to)
      await this.#letCatchUp(node, signal)
    }
    const sinceMs = performance.now()
    for (let attempt = 1; ; attempt++) {
      try {
        await raft.transferLeadership(node, { signal })
        return confirmed(consensus.leader(), to)
      } catch (error) {
        const isLate = (error as { reason?: unknown }).reason === 'transfer-failed'
        // This peer has stepped down, so an election is under way. The error makes `transfer` retry and wait for the
        // result.
        if (isLate && raft.status().role !== 'leader') throw new NotLeaderError(raft.status().leader)
        const isOver = attempt >= LEAST_ATTEMPTS && performance.now() - sinceMs >= PATIENCE_MS
        if (!isLate || isOver || !(await this.#answers(node, signal))) throw translate(error, to)
      }
    }
  }

  /**
   * Waits until `node` has synced the entries that the log has now, or does not answer. Writes go on meanwhile, so a
   * slow disk holds them up only for the last entries and the vote.
   */
  async #letCatchUp(node: NodeId | undefined, signal: AbortSignal): Promise<void> {
    const { raft } = this.#parts
    const { lastIndex } = raft.status()
    const isBehind = (): boolean => raft.status().peers.some((peer) => peer.id === node && peer.matchIndex < lastIndex)
    const endMs = performance.now() + PATIENCE_MS
    while (isBehind() && performance.now() < endMs && (await this.#answers(node, signal)))
      await pauseOrThrow(CATCH_UP_POLL_MS, signal)
  }

  /**
   * Whether `node` is running and can be reached. If `node` is undefined, any other node is enough. Its Raft messages
   * wait for its disk, which may need several syncs in a row. So a silent node is asked for its status, which does not.
   */
  async #answers(node: NodeId | undefined, signal: AbortSignal): Promise<boolean> {
    const peers = this.#parts.raft.status().peers.filter(({ id }) => node === undefined || id === node)
    if (peers.some(({ lastContactAgoMs }) => lastContactAgoMs <= SILENCE_MS)) return true
    const statuses = await Promise.all(peers.map(({ id }) => this.#statusOf(peerOf(id), { signal })))
    return statuses.some(({ error }) => error === '')
  }
}

const whyNot: Readonly<Record<Exclude<RaftVoice, 'voter'>, string>> = {
  learner: 'it is a learner',
  leaving: 'it is leaving',
  '': 'it is not a member'
}

const refused = (to: PeerIdString, why: string): ApiError =>
  new ApiError('transfer-refused', `cannot hand leadership to ${nameOfPeer(to)}: ${why}`)

/**
 * Checks the result of a transfer.
 *
 * @returns the new leader
 * @throws {ApiError} `transfer-failed` if there is no leader, or if the leader is not the requested peer
 */
function confirmed(leader: PeerIdString | undefined, to: PeerIdString | undefined): PeerIdString {
  if (leader !== undefined && (to === undefined || leader === to)) return leader
  const who = leader === undefined ? 'there is no leader at the moment' : `${nameOfPeer(leader)} leads now`
  throw new ApiError(
    'transfer-failed',
    `leadership was not handed to ${to === undefined ? 'another peer' : nameOfPeer(to)}: ${who}`
  )
}

/**
 * Converts the error of a failed transfer to an API error. Other errors are returned unchanged, so that `withLeader`
 * can decide whether to retry.
 */
function translate(error: unknown, to: PeerIdString | undefined): unknown {
  const { name, reason, message } = error as Error & { reason?: unknown }
  const whom = to === undefined ? 'another peer' : nameOfPeer(to)
  if (name === 'OutcomeUnknownError') {
    return new ApiError('transfer-failed', `it is not known whether ${whom} leads: ${message}`, { cause: error })
  }
  if (name !== 'ProposalRefusedError' || reason === 'stopped') return error
  const code = reason === 'illegal-change' ? 'transfer-refused' : 'transfer-failed'
  return new ApiError(code, `leadership was not handed to ${whom}: ${message}`, { cause: error })
}

/** The placeholder status of a peer whose consensus state is unknown. */
export const unknownPeer: Omit<RaftPeer, 'id'> = {
  peername: '',
  error: '',
  role: '',
  voice: '',
  term: 0,
  leader: undefined,
  baseIndex: 0,
  lastIndex: 0,
  durableIndex: 0,
  commitIndex: 0,
  appliedIndex: 0,
  voters: [],
  learners: [],
  outgoing: [],
  followers: [],
  notes: []
}

/**
 * Returns whether a node is a voter, a learner or leaving in a configuration, or an empty string if it is not in it.
 *
 * @param isIt - matches the name of one node, or all names of a peer. A peer that is rejoining has two names
 *   (`member-names.ts`), and is reported as a learner
 */
function suffrageOf({ voters, outgoing, learners }: ClusterConfig, isIt: (name: NodeId) => boolean): RaftVoice {
  if (learners.some(isIt)) return 'learner'
  if (voters.some(isIt)) return 'voter'
  return outgoing.some(isIt) ? 'leaving' : ''
}

/** Returns the consensus state of this peer without asking any other peer. `peername` is left empty. */
export const ownRaftState = (status: CoreStatus): OwnRaftState => ({
  ...describePeer(status, peerOf(status.id), ''),
  lastTerm: status.lastTerm,
  configIndex: status.configIndex
})

/** Converts a node's status to the format of the API. */
function describePeer(status: CoreStatus, id: PeerIdString, peername: string): RaftPeer {
  const role: RaftRole = status.role
  return {
    id,
    peername,
    error: '',
    role,
    voice: suffrageOf(status.config, (name) => name === status.id),
    term: status.term,
    leader: status.leader === undefined ? undefined : peerOf(status.leader),
    baseIndex: status.baseIndex,
    lastIndex: status.lastIndex,
    durableIndex: status.durableIndex,
    commitIndex: status.commitIndex,
    appliedIndex: status.appliedIndex,
    voters: peersOf(status.config.voters),
    learners: peersOf(status.config.learners),
    outgoing: peersOf(status.config.outgoing),
    followers: status.peers.map(
      (peer): RaftFollower => ({
        id: peerOf(peer.id),
        state: peer.state,
        matchIndex: peer.matchIndex,
        nextIndex: peer.nextIndex,
        inflightMessages: peer.inflightMessages,
        lastContactMs: Number.isFinite(peer.lastContactAgoMs) ? Math.round(peer.lastContactAgoMs) : undefined
      })
    ),
    notes: notesOf(status),
    level: status.level,
    supportedLevel: status.supportedLevel,
    clockMs: Date.now(),
    ...clusterClock.doubt()
  }
}

/**
 * Returns additional details for operators. Health and priority are listed only if they differ from the normal values.
 */
function notesOf({ level, supportedLevel, health, priority }: CoreStatus): string[] {
  const notes = [`feature level: ${level}${supportedLevel === level ? '' : `; its version knows ${supportedLevel}`}`]
  if (health !== 'good') notes.push(`health: ${health}`)
  if (priority !== 0) notes.push(`priority: ${priority}`)
  return notes
}
