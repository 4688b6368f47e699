/**
 * Checks when nodes campaign, vote and step down. A node must not campaign too early, too late, without need, or if it
 * may not lead. It must not help to replace a leader that it hears. A leader that cannot work must step down.
 * Violations reduce availability and lose no data, so the judges of safety do not find them. The liveness phase rarely
 * does, because all faults have ended by then.
 *
 * All times are from the clock of the node, in milliseconds. If a node may know more than the judge, the judge accepts
 * its action. Disabled by `consequencesOnly`.
 */

import { campaignDelayMs } from '../../../../raft/src/core/campaign-delay.ts'
import { isOnlyVoter, isVoter } from '../../../../raft/src/core/members.ts'
import type { Message, VoteRequest } from '../../../../raft/src/core/messages.ts'
import { STREAM_LOSS_RETRIES } from '../../../../raft/src/core/options.ts'
import { quorumReached } from '../../../../raft/src/core/quorum.ts'
import { MAX_TOLERATED_PAUSES } from '../../../../raft/src/core/stalls.ts'
import type { ClusterConfig, CoreStatus, Health, Index, NodeId, Role, Term } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { NodeView } from './view.ts'

/** What the judge remembers of a node since its last start. */
class Conduct {
  /** The last valid restart of the election timer. */
  timerStartMs: number
  /** The number of campaigns that need not wait, because the stream to the leader broke. */
  earlyCampaigns = 0
  /** Until this time, the node had a reason not to campaign. */
  cannotCampaignUntilMs = Number.NEGATIVE_INFINITY
  lastTickMs: number | undefined
  heardMs = Number.NEGATIVE_INFINITY
  heardFrom: NodeId | undefined
  heardInTerm: Term = 0
  /** The nodes that granted a pre-vote, and the requested term. */
  preVotesTerm: Term = 0
  readonly preVotes = new Set<NodeId>()
  /** The term of the last request by a leader to take over. */
  askedToLeadIn: Term = -1
  /**
   * The term before the current request. The node hears a leader and must ignore the request, so the term must not
   * change.
   */
  ignores: Term | undefined
  /** The current or last vote request. */
  request: VoteRequest | undefined
  readonly answeredMs = new Map<NodeId, number>()
  /** The health that peers reported in their answers to this leader. */
  readonly answeredHealth = new Map<NodeId, Health>()
  /** When each peer last answered that it is unfit. */
  readonly unfitMs = new Map<NodeId, number>()
  /** The peers that may have lost entries of this leader, because they refused some or their stream broke. */
  readonly lossy = new Set<NodeId>()
  /** Until this time, a former leader whose entries were lost need not campaign. */
  staysBackUntilMs = Number.NEGATIVE_INFINITY
  /** The first pre-vote that the node granted in a term. With adaptive timeouts, it postpones the node's campaign. */
  gaveWay: { readonly term: Term; readonly atMs: number } | undefined
  /** The nodes that a transfer request to this node named as the target. */
  readonly transferTargets = new Set<NodeId>()
  /** Since when the node has had its current health. */
  healthSinceMs = Number.NEGATIVE_INFINITY
  /** The silence of peers is counted from this time. */
  floorMs = 0
  /** The end of the last pause after which the node must restart its timer, and the number of such pauses in a row. */
  pausedUntilMs = Number.NEGATIVE_INFINITY
  pauses = 0
  /**
   * The end of the last pause after which the node may restart its timer. It differs from the above because the judge
   * cannot always see when the node resets its count.
   */
  mayWaitFromMs = Number.NEGATIVE_INFINITY
  lenientPauses = 0
  /** The commit index that the leader knew when its disk was first seen to be behind, and since when. */
  diskBehind: { readonly index: Index; sinceMs: number } | undefined

  /**
   * The longest timeouts that the node has reported, if they adapt. The node may act later by their sum, but never
   * earlier.
   */
  adaptedMs = 0

  constructor(nowMs: number) {
    this.timerStartMs = nowMs
  }

  /** The node cannot campaign now. */
  cannotCampaign(nowMs: number): void {
    this.cannotCampaignUntilMs = nowMs
    this.lenientPauses = 0
  }

  /** The node requested votes. If it may campaign early, it may soon do so again. */
  requestedVotes(nowMs: number): void {
    const { earlyCampaigns } = this
    this.restarts(nowMs)
    this.earlyCampaigns = earlyCampaigns
  }

  restarts(nowMs: number): void {
    this.timerStartMs = nowMs
    this.earlyCampaigns = 0
    this.pauses = 0
    this.lenientPauses = 0
    this.pausedUntilMs = Number.NEGATIVE_INFINITY
    this.mayWaitFromMs = Number.NEGATIVE_INFINITY
  }
}

export class ElectionConduct {
  readonly #timeoutMs: number
  readonly #conducts: Conduct[] = []

  constructor(electionTimeoutMs: number) {
    this.#timeoutMs = electionTimeoutMs
  }

  started(view: NodeView, nowMs: number): void {
    this.#conducts[view.slot] = new Conduct(nowMs)
  }

  #of(view: NodeView): Conduct {
    return this.#conducts[view.slot] as Conduct
  }

  #broken(view: NodeView, what: string): Violation {
    return new Violation('election-conduct', `n${view.slot}, in term ${view.hardState.term}, ${what}`)
  }

  #config(view: NodeView): ClusterConfig {
    return view.log.config(0)
  }

  #diskHangs(view: NodeView, nowMs: number, limitMs = this.#timeoutMs): boolean {
    return view.oldestWriteMs !== undefined && nowMs - view.oldestWriteMs > limitMs
  }

  /** The additional time that this node should wait, compared to others. */
  #delayMs(view: NodeView): number {
    return campaignDelayMs({ electionTimeoutMs: this.#timeoutMs, priority: view.priority }, view.health)
  }

  // ---- inputs

  /** The health of the node changes. */
  healthChanged(view: NodeView, nowMs: number): void {
    this.#of(view).healthSinceMs = nowMs
  }

  /** A caller requested that `to` becomes leader, whatever its health. */
  transferRequested(view: NodeView, to: NodeId): void {
    this.#of(view).transferTargets.add(to)
  }

  adapts(view: NodeView, timeouts: CoreStatus['timeouts']): void {
    const conduct = this.#of(view)
    if (timeouts !== undefined)
      conduct.adaptedMs = Math.max(conduct.adaptedMs, timeouts.electionMs + timeouts.silenceMs)
  }

  /** The timeout after which the node must have acted. */
  #longestMs(view: NodeView): number {
    return Math.max(this.#timeoutMs, this.#of(view).adaptedMs)
  }

  /** The node is about to get a tick. */
  ticks(view: NodeView, nowMs: number): void {
    const conduct = this.#of(view)
    // The timer begins with the first action of the node. A pause right after the start delays it.
    if (conduct.lastTickMs === undefined) conduct.cannotCampaignUntilMs = nowMs
    // The process was paused, and the messages from that time are not read yet. So silence is counted from now, but
    // only for a limited number of pauses.
    const pausedForMs = conduct.lastTickMs === undefined ? 0 : nowMs - conduct.lastTickMs
    if (pausedForMs > this.#timeoutMs / 2) {
      if (conduct.diskBehind !== undefined) conduct.diskBehind.sinceMs += pausedForMs
      if (conduct.pauses++ < MAX_TOLERATED_PAUSES) conduct.pausedUntilMs = nowMs
      if (conduct.lenientPauses++ < MAX_TOLERATED_PAUSES) {
        conduct.mayWaitFromMs = nowMs
        conduct.floorMs = nowMs
      }
    }
    conduct.lastTickMs = nowMs
  }

  /** The stream to a peer broke or was opened. */
  streamChanges(view: NodeView, peer: NodeId): void {
    this.#of(view).lossy.add(peer)
  }

  /** The stream to a peer broke. If that peer was the leader, the node need not wait. */
  losesStream(view: NodeView, peer: NodeId): void {
    const conduct = this.#of(view)
    if (conduct.heardFrom !== peer) return
    conduct.heardMs = Number.NEGATIVE_INFINITY
    conduct.earlyCampaigns = 1 + STREAM_LOSS_RETRIES
  }

  /** The node is about to receive a message. */
  receives(view: NodeView, from: NodeId, message: Message, nowMs: number): void {
    const conduct = this.#of(view)
    const { term } = view.hardState
    switch (message.type) {
      case 'append-entries-request':
      case 'install-snapshot-request':
        if (message.term < term) return
        conduct.heardMs = nowMs
        conduct.heardFrom = from
        conduct.heardInTerm = message.term
        conduct.restarts(nowMs)
        return
      case 'pre-vote-request':
        // The leader has stepped down, which a node with adaptive timeouts treats like a broken stream.
        if (conduct.adaptedMs > 0 && message.term > term) this.losesStream(view, from)
        return
      case 'pre-vote-response':
        if (!message.granted) return
        if (conduct.preVotesTerm > message.term) return
        if (conduct.preVotesTerm < message.term) conduct.preVotes.clear()
        conduct.preVotesTerm = message.term
        conduct.preVotes.add(from)
        return
      case 'timeout-now':
        conduct.askedToLeadIn = message.term
        return
      case 'vote-request':
        conduct.request = message
        if (message.term > term && !message.transfer && this.#hearsLeader(view, from, nowMs)) conduct.ignores = term
        return
      case 'append-entries-response':
      case 'install-snapshot-response':
        if (message.term !== term) return
        conduct.answeredMs.set(from, nowMs)
        if (message.type === 'append-entries-response' && !message.success) conduct.lossy.add(from)
        if (message.type === 'append-entries-response') conduct.answeredHealth.set(from, message.health)
        if (conduct.answeredHealth.get(from) === 'unfit') conduct.unfitMs.set(from, nowMs)
        return
      default:
        return
    }
  }

  #hearsLeader(view: NodeView, candidate: NodeId, nowMs: number): boolean {
    if (view.role === 'leader') return true
    const { heardFrom, heardInTerm, heardMs } = this.#of(view)
    if (view.role !== 'follower' || heardFrom === candidate || heardInTerm !== view.hardState.term) return false
    return nowMs - heardMs < this.#timeoutMs
  }

  // ---- outputs

  /** The node decides to send a message, either now or when some data is durable. */
  decides(view: NodeView, to: NodeId, message: Message, nowMs: number): void {
    const conduct = this.#of(view)
    switch (message.type) {
      case 'pre-vote-response':
        if (message.granted && this.#hearsLeader(view, to, nowMs)) {
          throw this.#broken(view, `grants ${to} a pre-vote while it hears ${conduct.heardFrom ?? 'itself'} lead`)
        }
        if (message.granted) this.#givesWay(view, conduct, to, nowMs)
        return
      case 'vote-response':
        if (!message.granted) return
        conduct.restarts(nowMs)
        this.#checkCandidate(view, to, conduct.request)
        return
      case 'pre-vote-request':
      case 'vote-request':
        conduct.requestedVotes(nowMs)
        return
      case 'timeout-now':
        if (conduct.answeredHealth.get(to) === 'unfit' && !conduct.transferTargets.has(to)) {
          throw this.#broken(view, `transfers leadership to ${to}, which reported that it is unfit`)
        }
        return
      default:
        return
    }
  }

  /** The node's role changes in this step. Called before the messages of the step. */
  roleChanged(view: NodeView, role: Role, term: Term, nowMs: number): void {
    const conduct = this.#of(view)
    if (role === 'follower' && view.role === 'leader') this.#stepsDown(view, conduct, term, nowMs)
    if (role === 'pre-candidate') this.#asks(view, conduct, nowMs)
    else if (role === 'candidate') this.#campaigns(view, conduct, term)
    else if (role === 'leader') {
      conduct.floorMs = nowMs
      conduct.diskBehind = undefined
      conduct.answeredMs.clear()
      conduct.answeredHealth.clear()
      conduct.unfitMs.clear()
      conduct.lossy.clear()
      this.#leads(view, term)
    }
    if (role === 'pre-candidate' || role === 'candidate') conduct.requestedVotes(nowMs)
    else if (role === 'leader' || view.role === 'leader') conduct.restarts(nowMs)
  }

  /**
   * A leader that has a quorum, and whose disk has all committed entries, has no reason to step down, however slow the
   * disk is. With adaptive timeouts, it has one if uncommitted entries were lost on their way to every majority.
   */
  #stepsDown(view: NodeView, conduct: Conduct, term: Term, nowMs: number): void {
    const config = this.#config(view)
    const mayCommit = quorumReached(config, (id) => (conduct.lossy.has(id) ? 0 : 1)) === 1
    const hasLostEntries = conduct.adaptedMs > 0 && !mayCommit && view.log.lastIndex > view.commitIndex
    if (hasLostEntries) {
      conduct.staysBackUntilMs = nowMs + 30_000
      return
    }
    if (term !== view.ledInTerm || !isVoter(config, view.id) || view.log.configIndex(0) > view.commitIndex) return
    const answeredMs = quorumReached(config, (id) =>
      id === view.id ? nowMs : (conduct.answeredMs.get(id) ?? Number.NEGATIVE_INFINITY)
    )
    if (nowMs - answeredMs > this.#timeoutMs / 2 || view.commitIndex > view.disk.log.lastIndex) return
    throw this.#broken(view, 'steps down, although a quorum answers and its disk has all committed entries')
  }

  /** Of two nodes that ask at the same moment, only the one with the greater ID gives way (decision 0087). */
  #givesWay(view: NodeView, conduct: Conduct, candidate: NodeId, nowMs: number): void {
    const { term } = view.hardState
    if (conduct.gaveWay?.term === term || (view.role === 'pre-candidate' && view.id < candidate)) return
    conduct.gaveWay = { term, atMs: nowMs }
  }

  #asks(view: NodeView, conduct: Conduct, nowMs: number): void {
    const alone = isOnlyVoter(this.#config(view), view.id)
    const quietMs = nowMs - conduct.timerStartMs
    const mayHurry = conduct.earlyCampaigns > 0
    if (mayHurry) conduct.earlyCampaigns--
    if (quietMs < this.#timeoutMs && !mayHurry && !alone) {
      throw this.#broken(view, `campaigns ${quietMs} ms after it heard a leader, voted or started`)
    }
    if (nowMs - conduct.pausedUntilMs < this.#timeoutMs && !mayHurry && !alone) {
      throw this.#broken(view, `campaigns ${nowMs - conduct.pausedUntilMs} ms after a pause`)
    }
    const delayMs = this.#delayMs(view)
    if (conduct.healthSinceMs <= conduct.timerStartMs && quietMs < this.#timeoutMs + delayMs && !mayHurry && !alone) {
      throw this.#broken(view, `is ${view.health}, of priority ${view.priority}, and campaigns after ${quietMs} ms`)
    }
    if (this.#diskHangs(view, nowMs, this.#longestMs(view)) && !alone)
      throw this.#broken(view, 'campaigns while its disk hangs')
    if (!this.#mayBeVoter(view, view.commitIndex)) throw this.#broken(view, 'campaigns, but is not a voter')
  }

  #campaigns(view: NodeView, conduct: Conduct, term: Term): void {
    if (conduct.askedToLeadIn === term - 1) return
    const granted = (id: NodeId): number =>
      id === view.id || (conduct.preVotesTerm === term && conduct.preVotes.has(id)) ? 1 : 0
    if (quorumReached(this.#config(view), granted) !== 1) {
      throw this.#broken(view, `campaigns for term ${term} without the pre-votes of a quorum`)
    }
  }

  #leads(view: NodeView, term: Term): void {
    const { hardState } = view.disk
    if (!isVoter(this.#config(view), view.id) || hardState.term > term) return
    if (hardState.term < term || hardState.votedFor !== view.id) {
      throw this.#broken(view, `leads, but its vote for itself in term ${term} is not on disk`)
    }
  }

  /** Whether the node is a voter in the active configuration, or in one since `commitIndex`. */
  #mayBeVoter(view: NodeView, commitIndex: Index): boolean {
    for (let back = 0; ; back++) {
      if (isVoter(view.log.config(back), view.id)) return true
      if (view.log.configIndex(back) <= commitIndex || back >= view.log.configIndexes.length) return false
    }
  }

  /**
   * Paper §5.4.1: the log of the candidate must be at least as complete as that of the voter. Checked for every granted
   * vote.
   */
  #checkCandidate(view: NodeView, to: NodeId, request: VoteRequest | undefined): void {
    const { lastTerm, lastIndex } = view.log
    if (request === undefined || request.lastTerm > lastTerm) return
    if (request.lastTerm === lastTerm && request.lastIndex >= lastIndex) return
    throw this.#broken(
      view,
      `votes for ${to}, whose log ends at ${request.lastIndex} of term ${request.lastTerm}, its own at ${lastIndex} of ${lastTerm}`
    )
  }

  // ---- lasting conditions

  /** A step has ended. */
  stepped(view: NodeView): void {
    const conduct = this.#of(view)
    if (conduct.ignores === undefined) return
    const { ignores } = conduct
    conduct.ignores = undefined
    if (view.hardState.term !== ignores) {
      throw this.#broken(view, `left term ${ignores} because of a vote request, although it heard a leader`)
    }
  }

  /**
   * The node has handled a tick.
   *
   * @param known - returns the commit index that the node knows. Called only when necessary.
   */
  ticked(view: NodeView, nowMs: number, known: () => Index): void {
    const conduct = this.#of(view)
    if (view.role === 'leader') this.#staysLeader(view, conduct, nowMs, known)
    else this.#staysQuiet(view, conduct, nowMs, known)
  }

  /** A leader must step down because its disk hangs, but only if the disks of a quorum do not. */
  #comparesDisks(view: NodeView, conduct: Conduct, nowMs: number, known: () => Index): void {
    const durable = view.disk.log.lastIndex
    if (conduct.diskBehind !== undefined && durable >= conduct.diskBehind.index) conduct.diskBehind = undefined
    if (!this.#diskHangs(view, nowMs)) return
    if (conduct.diskBehind === undefined && known() > durable) conduct.diskBehind = { index: known(), sinceMs: nowMs }
    if (conduct.diskBehind !== undefined && nowMs - conduct.diskBehind.sinceMs > 2 * this.#longestMs(view)) {
      // With adaptive timeouts, it waits for 30 s if all other voters were unfit in the last minute.
      const isNoBetter = (id: NodeId): boolean =>
        id === view.id ||
        conduct.answeredHealth.get(id) === 'unfit' ||
        nowMs - (conduct.unfitMs.get(id) ?? -Infinity) <= 60_000
      const mayWait = conduct.adaptedMs > 0 && this.#config(view).voters.every(isNoBetter)
      if (mayWait && nowMs - conduct.diskBehind.sinceMs <= 30_000 + this.#longestMs(view)) return
      throw this.#broken(view, 'stays leader although its disk hangs and those of the others do not')
    }
  }

  #staysLeader(view: NodeView, conduct: Conduct, nowMs: number, known: () => Index): void {
    this.#comparesDisks(view, conduct, nowMs, known)
    const config = this.#config(view)
    if (view.log.configIndex(0) <= view.commitIndex && !isVoter(config, view.id)) {
      throw this.#broken(view, 'stays leader after its removal was committed')
    }
    // A node that was just added had no time to answer, so silence is counted from the change.
    if (view.log.configIndex(0) > view.commitIndex) {
      conduct.floorMs = nowMs
      conduct.lenientPauses = 0
    }
    const answeredMs = quorumReached(config, (id) =>
      id === view.id ? nowMs : (conduct.answeredMs.get(id) ?? Number.NEGATIVE_INFINITY)
    )
    if (answeredMs > conduct.floorMs) conduct.lenientPauses = 0
    const heardMs = Math.max(answeredMs, conduct.floorMs)
    if (nowMs - heardMs > 2 * this.#longestMs(view)) {
      throw this.#broken(view, `stays leader without answers of a quorum for ${nowMs - heardMs} ms`)
    }
  }

  #staysQuiet(view: NodeView, conduct: Conduct, nowMs: number, known: () => Index): void {
    if (view.installing || this.#diskHangs(view, nowMs) || nowMs < conduct.staysBackUntilMs)
      conduct.cannotCampaign(nowMs)
    // The timeout is drawn from one to two election timeouts. The node checks it at every tick, and ticks come at least
    // every half timeout.
    const silentMs = nowMs - Math.max(conduct.timerStartMs, conduct.cannotCampaignUntilMs, conduct.mayWaitFromMs)
    // Settles almost every tick, because no node must campaign this early.
    if (silentMs <= this.#timeoutMs / 2) return
    // Whether the node was the only voter when it started or stopped leading, so that it need not wait for others.
    const alone = isOnlyVoter(this.#config(view), view.id) && view.log.configIndex(0) <= view.commitIndex
    const hasNobody = alone && conduct.heardFrom === undefined && view.role === 'follower'
    if (silentMs <= (hasNobody ? this.#timeoutMs / 2 : 2.5 * this.#longestMs(view) + this.#delayMs(view))) return
    if (conduct.gaveWay !== undefined && nowMs - conduct.gaveWay.atMs < conduct.adaptedMs) return
    if (!this.#mayBeVoter(view, known())) conduct.cannotCampaign(nowMs)
    else throw this.#broken(view, `has heard no leader for ${silentMs} ms, but does not campaign`)
  }
}
