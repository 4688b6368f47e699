/**
 * The second phase of a run: all faults have ended, and the group must recover. Within a number of election timeouts
 * there must be a leader and a commit, and then all members must catch up. Called by `simulate.ts`; a failure is a
 * violation named `liveness`.
 */

import { LONGEST_RETRY_TIMEOUTS, SETTLED_TIMEOUTS } from '../../../raft/src/core/fitness.ts'
import { membersOf } from '../../../raft/src/core/members.ts'
import type { CoreStatus, Index, Term } from '../../../raft/src/core/types.ts'
import { Violation } from '../violation.ts'
import type { SimActor, Stage } from './actor.ts'
import type { Nemesis } from './nemesis.ts'
import { SLOWEST_WRITE_US } from './node.ts'
import type { Outcome } from './outcome.ts'
import type { SwarmProfile } from './swarm.ts'
import type { Workload } from './workload.ts'

/** A write must commit within this many election timeouts, and the group must then make progress at least as often. */
const PATIENCE_TIMEOUTS = 30
const INSPECT_EVERY_US = 50_000
/** Several times the number of writes after which the nodes compare their states. */
const MAX_EXTRA_WRITES = 64

export interface LivenessComponents extends Stage {
  /** The profile that the nodes use. */
  readonly around: { profile: SwarmProfile }
  readonly nemesis: Nemesis
  readonly workload: Workload
  /** Whether all activity beside the group has ended, such as the return of a node under a new name. @default it has */
  readonly settled?: () => boolean
  /**
   * The longest time that nodes may wait for other reasons than elections, such as pauses between retries or unanswered
   * calls.
   *
   * @default 0
   */
  readonly slackUs?: number
}

export class LivenessPhase {
  over = false
  readonly #c: LivenessComponents
  /** The term of the leader that was asked for a write and has not answered yet. 0 if there is none. */
  #askedTerm: Term = 0
  #committed: Index | undefined
  /** The number of writes that were made only so that the nodes compare their states. */
  #extraWrites = 0
  #progress = -1
  #progressUs = 0

  constructor(components: LivenessComponents) {
    this.#c = components
  }

  begin(): void {
    const { world, network, profile, around, nemesis, workload } = this.#c
    const { delayUs = 0, writeUs = 0 } = profile.slowness ?? {}
    const calm: SwarmProfile = {
      ...profile,
      network: { ...profile.network, minDelayUs: 200 + delayUs, meanDelayUs: 500, drop: 0, duplicate: 0, replay: 0 },
      disk: { minWriteUs: 50 + writeUs, meanWriteUs: 200, stall: 0, stallUs: 1, failure: 0, slowestFactor: 1 },
      node: { ...profile.node, meanApplyUs: 50, meanSnapshotUs: 500, meanTransferUs: 1000, transferFailure: 0 }
    }
    around.profile = calm
    network.setProfile(calm.network)
    workload.stop()
    nemesis.stop()
    this.#progressUs = world.nowUs
    world.after(INSPECT_EVERY_US, () => this.#inspect())
  }

  /** Checks all nodes, and ends the run when the group has recovered. */
  #inspect(): void {
    const { world, nodes, panel } = this.#c
    const statuses = nodes.map((node) => {
      const status = node.status()
      if (status !== undefined) panel.reports(node.view, status)
      return status
    })
    const leader = this.#leader(statuses)
    if (leader !== undefined && this.#committed === undefined) {
      // A node that stopped leading may never learn the outcome.
      const { term } = statuses[leader] as CoreStatus
      if (term !== this.#askedTerm) this.#propose(nodes[leader] as SimActor, term)
    }
    const allThere =
      leader !== undefined && this.#committed !== undefined && this.#allThere(statuses, leader, this.#committed)
    const betterLeader = allThere ? this.#betterLeaderOf(statuses, leader) : undefined
    if (allThere && betterLeader === undefined) {
      const wrong = this.#wrongState(statuses[leader] as CoreStatus)
      if (wrong === undefined) {
        this.over = true
        return
      }
      if (this.#askedTerm === 0)
        this.#writeMore(nodes[leader] as SimActor, (statuses[leader] as CoreStatus).term, wrong)
    }
    const progress = statuses.reduce(
      (sum, status) => sum + (status?.appliedIndex ?? 0),
      this.#committed === undefined ? 0 : 1
    )
    // Terms and roles may change forever without any progress, so only applied entries count.
    if (progress > this.#progress) {
      this.#progress = progress
      this.#progressUs = world.nowUs
    } else if (
      world.nowUs - this.#progressUs >
      this.#patienceUs(betterLeader === undefined ? 0 : LONGEST_RETRY_TIMEOUTS)
    ) {
      throw new Violation('liveness', this.#complaint(statuses, leader))
    }
    world.after(INSPECT_EVERY_US, () => this.#inspect())
  }

  /**
   * How long the group may take. For a while after the end of the faults, disks may still be stalled, and late copies
   * of messages may still arrive.
   *
   * @param retryTimeouts - the time that a leader waits before it tries again to transfer leadership, if an attempt
   *   failed during the faults
   */
  #patienceUs(retryTimeouts: number): number {
    const { slackUs = 0 } = this.#c
    const { core, disk, network, slowness } = this.#c.profile
    const slowestUs = disk.slowestFactor > 1 ? SLOWEST_WRITE_US : 0
    return (
      slackUs +
      (PATIENCE_TIMEOUTS + retryTimeouts) * core.electionTimeoutMs * 1000 +
      // Timeouts that have adapted to the faults fade within a minute. Lasting slowness must be overcome in two.
      (core.longestTimeoutMs === undefined ? 0 : slowness === undefined ? 60_000_000 : 120_000_000) +
      (slowness === undefined || retryTimeouts === 0 ? 0 : SETTLED_TIMEOUTS * core.longestTimeoutMs! * 1000) +
      disk.stallUs +
      slowestUs +
      network.replayDelayUs
    )
  }

  #leader(statuses: readonly (CoreStatus | undefined)[]): number | undefined {
    let found: number | undefined
    statuses.forEach((status, slot) => {
      if (status?.role !== 'leader') return
      if (found === undefined || (statuses[found] as CoreStatus).term < status.term) found = slot
    })
    return found
  }

  /** A member whose state is wrong, if the other members can prove it. */
  #wrongState({ config }: CoreStatus): SimActor | undefined {
    const { voters, learners } = config
    return this.#c.nodes.find(({ id, up, view }) => {
      if (!up || !view.broken) return false
      return learners.includes(id) ? voters.length > 1 : voters.includes(id) && voters.length > 2
    })
  }

  #writeMore(leader: SimActor, term: Term, wrong: SimActor): void {
    if (++this.#extraWrites > MAX_EXTRA_WRITES) {
      throw new Violation(
        'liveness',
        `the state of ${wrong.id} is wrong, and no member reported this within ${MAX_EXTRA_WRITES} writes`
      )
    }
    this.#propose(leader, term)
  }

  #propose(node: SimActor, term: Term): void {
    this.#askedTerm = term
    this.#c.workload.write(node, [0], (outcome: Outcome) => {
      if (this.#askedTerm === term) this.#askedTerm = 0
      if (outcome.type === 'acknowledged') this.#committed = outcome.index
    })
  }

  /**
   * The voter that should lead instead of the leader: a healthy one if the leader is unfit, or a healthy one with a
   * higher priority.
   */
  #betterLeaderOf(statuses: readonly (CoreStatus | undefined)[], leader: number): CoreStatus | undefined {
    const present = statuses[leader] as CoreStatus
    return statuses.find((other) => {
      if (other === undefined || !present.config.voters.includes(other.id)) return false
      if (other.staysBackMs !== undefined) return false
      if (present.health === 'unfit') return other.health === 'good'
      return other.health === 'good' && other.priority > present.priority
    })
  }

  /**
   * Whether every member of the final configuration has applied the same history, and no membership change is
   * unfinished.
   */
  #allThere(statuses: readonly (CoreStatus | undefined)[], leader: number, index: Index): boolean {
    const { panel, settled } = this.#c
    if (settled?.() === false) return false
    const { config, configCommitted } = statuses[leader] as CoreStatus
    if (config.outgoing.length > 0 || !configCommitted) return false
    const end = panel.committed.lastIndex
    for (const id of membersOf(config)) {
      const status = statuses.find((one) => one?.id === id)
      if (status === undefined || status.appliedIndex < Math.max(index, end)) return false
    }
    statuses.forEach((status, slot) => {
      if (status === undefined || !membersOf(config).includes(status.id)) return
      const { log } = this.#c.nodes[slot]!.view
      panel.promises.kept(slot, status.appliedIndex, (at) => log.chainAt(at))
    })
    return true
  }

  #complaint(statuses: readonly (CoreStatus | undefined)[], leader: number | undefined): string {
    const betterLeader = leader === undefined ? undefined : this.#betterLeaderOf(statuses, leader)
    const instead = betterLeader === undefined ? '' : ` although ${betterLeader.id} should`
    const who = leader === undefined ? 'there is no leader' : `n${leader} leads${instead}`
    const done =
      this.#committed === undefined ? 'no write was committed' : `a write was committed at ${this.#committed}`
    const nodes = statuses.map((s, slot) =>
      s === undefined
        ? `slot ${slot} is not running`
        : `${s.id} ${s.role} term ${s.term} base ${s.baseIndex} last ${s.lastIndex}/${s.lastTerm} commit ${s.commitIndex} applied ${s.appliedIndex} ` +
          `voters ${s.config.voters.join('+')}${s.config.outgoing.length > 0 ? ` outgoing ${s.config.outgoing.join('+')}` : ''}` +
          `${s.config.learners.length > 0 ? ` learners ${s.config.learners.join('+')}` : ''}${s.configCommitted ? '' : ' (uncommitted)'}`
    )
    return `all faults have ended, ${who}, ${done}, and there was no progress for ${PATIENCE_TIMEOUTS} election timeouts:\n  ${nodes.join('\n  ')}`
  }
}
