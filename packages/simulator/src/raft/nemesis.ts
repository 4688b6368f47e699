/**
 * Injects the faults that come from outside a node: crashes, pauses, network partitions, membership changes, transfers
 * of leadership, and faults aimed at a new leader. The profile of the seed says which are on, and how often. Each kind
 * has its own random generator.
 *
 * It acts on nodes and network, and does not know the judges.
 */

import { membersOf } from '../../../raft/src/core/members.ts'
import type { ClusterConfig, Health, NodeId } from '../../../raft/src/core/types.ts'
import type { Prng } from '../prng.ts'
import type { SimActor, Stage } from './actor.ts'
import { TraceCode } from './history.ts'
import { Overload } from './overload.ts'
import type { ElectionStage } from './surroundings.ts'
import { Timers } from './timers.ts'
import type { Workload } from './workload.ts'

const HEALTHS: readonly Health[] = ['good', 'good', 'degraded', 'unfit']

export interface NemesisStats {
  crashes: number
  pauses: number
  partitions: number
  changes: number
  transfers: number
  strikes: number
  diskFailures: number
}

export class Nemesis {
  readonly stats: NemesisStats = {
    crashes: 0,
    pauses: 0,
    partitions: 0,
    changes: 0,
    transfers: 0,
    strikes: 0,
    diskFailures: 0
  }
  readonly #c: Stage
  readonly #clients: Workload | undefined
  readonly #prng: Prng
  readonly #strikes: Prng
  readonly #hints: Prng
  readonly #churnAtOnce: Prng
  readonly #failures: Prng
  readonly #healths: Prng
  readonly #insistence: Prng
  readonly #overload: Overload
  /** The approximate time from a decision of one node until it is durable on another. */
  readonly #hopUs: number
  readonly #timers: Timers
  /** Counts the partitions, so that the end of an earlier one can be ignored. */
  #cut = 0

  /** @param clients - clients that keep writing to an isolated leader, and read from a node as soon as it is back */
  constructor(components: Stage, prng: Prng, clients?: Workload) {
    this.#clients = clients
    this.#c = components
    this.#timers = new Timers(components.world)
    this.#prng = prng
    this.#strikes = prng.fork('strikes')
    this.#hints = prng.fork('hints')
    this.#churnAtOnce = prng.fork('churn at once')
    this.#failures = prng.fork('disk failures')
    this.#healths = prng.fork('health')
    this.#insistence = prng.fork('insistence')
    this.#overload = new Overload(components, this.#timers, prng.fork('overload'))
    const { network, disk } = components.profile
    this.#hopUs = network.minDelayUs + network.meanDelayUs + disk.minWriteUs + disk.meanWriteUs
  }

  start(): void {
    const { nemesis, traits } = this.#c.profile
    this.#timers.repeat(nemesis.crashEveryUs, this.#prng.fork('crash'), (prng) => this.#crashSome(prng))
    this.#timers.repeat(nemesis.pauseEveryUs, this.#prng.fork('pause'), (prng) =>
      this.#pause(prng.pick(this.#c.nodes), prng)
    )
    this.#timers.repeat(nemesis.partitionEveryUs, this.#prng.fork('partition'), (prng) => this.#partition(prng))
    this.#timers.repeat(nemesis.churnEveryUs, this.#prng.fork('churn'), (prng) =>
      this.#askForChange(this.#chooseTarget(prng), prng, false)
    )
    this.#timers.repeat(nemesis.transferEveryUs, this.#prng.fork('transfer'), (prng) => this.#transfer(prng))
    this.#timers.repeat(traits.healthEveryUs, this.#healths, () => this.#changeHealth())
    this.#overload.start()
    for (const node of this.#c.nodes) this.opened(node.slot)
  }

  /**
   * A node takes part from now on, which may be later than its start. It has not been told about connections that were
   * opened before.
   */
  opened(slot: number): void {
    if (this.#c.profile.traits.upgrade === 0) return
    // Tells the node about every other running node and its version.
    for (const peer of this.#c.nodes) if (peer.slot !== slot && peer.up) this.#hint(slot, peer.slot, true)
  }

  /** Changes the health of a node, usually that of the leader. */
  #changeHealth(): void {
    const node = this.#healths.below(2) === 0 ? this.#chooseTarget(this.#healths) : this.#healths.pick(this.#c.nodes)
    node.setHealth?.(this.#healths.pick(HEALTHS))
  }

  #churn(slot: number): void {
    this.#askForChange(this.#c.nodes[slot] as SimActor, this.#churnAtOnce, this.#churnAtOnce.below(4) > 0)
  }

  /**
   * A group is most vulnerable during an election, after a change of leader, and until the first commit of a new
   * leader. Injects faults then.
   */
  electionSeen(slot: number, stage: ElectionStage): void {
    if (this.#timers.stopped) return
    if (stage === 'asks') {
      this.#maybeCrashVoter(slot)
      return
    }
    this.#maybeStrike(slot)
    if (stage !== 'leads' || !this.#churnAtOnce.chance(this.#c.profile.nemesis.churnAtElection)) return
    const delayUs = 1 + this.#churnAtOnce.below(1 + this.#churnAtOnce.pick([0, 0, 1]) * this.#hopUs)
    this.#timers.after(delayUs, () => this.#churn(slot))
  }

  /** Sometimes crashes a voter that was just asked for its vote, and restarts it before the election is over. */
  #maybeCrashVoter(candidate: number): void {
    if (!this.#strikes.chance(this.#c.profile.nemesis.strike)) return
    const voter = this.#strikes.pick(this.#c.nodes)
    if (voter.slot === candidate) return
    const delayUs = 1 + this.#strikes.below(4 * this.#hopUs)
    this.#timers.after(delayUs, () => this.#strike(voter.slot, true))
  }

  /** Often without any delay, so that the messages which the leader has just sent do not arrive. */
  #maybeStrike(slot: number): void {
    if (!this.#strikes.chance(this.#c.profile.nemesis.strike)) return
    const delayUs = 1 + this.#strikes.below(1 + this.#strikes.pick([0, 0, 1, 3]) * this.#hopUs)
    this.#timers.after(delayUs, () => this.#strike(slot, false))
  }

  /** @param brief - crashes the node and restarts it at once */
  #strike(slot: number, brief: boolean): void {
    const node = this.#c.nodes[slot] as SimActor
    if (!node.up) return
    this.stats.strikes++
    if (brief) {
      this.#crash(node, this.#strikes, this.#hopUs)
      return
    }
    const kind = this.#strikes.below(10)
    if (kind < 5) this.#crash(node, this.#strikes)
    else if (kind < 9) this.#isolate(slot, this.#strikes)
    else this.#pause(node, this.#strikes)
  }

  /** Ends all faults and repairs everything. All nodes are then running and connected. */
  stop(): void {
    this.#timers.stopped = true
    this.#c.network.unblockAll()
    this.#c.history.note(TraceCode.heal, -1, 0, 0, 'permanently')
    for (const node of this.#c.nodes) {
      if (!node.up) node.start()
      else if (node.paused) node.resume()
      for (const peer of this.#c.nodes) if (peer !== node) this.#hint(peer.slot, node.slot, true)
    }
    if (this.#c.profile.traits.healthEveryUs > 0) this.#makeLeaderUnfit()
  }

  /** Makes the leader unfit and all others healthy, to check that another node takes over. */
  #makeLeaderUnfit(): void {
    const leader = this.#chooseTarget(this.#healths)
    for (const node of this.#c.nodes) node.setHealth?.(node === leader ? 'unfit' : 'good')
  }

  // ---- processes

  #crashSome(prng: Prng): void {
    const victims = prng.chance(this.#c.profile.nemesis.massCrash) ? prng.between(2, this.#c.nodes.length) : 1
    const order = prng.shuffle(this.#c.nodes.slice())
    for (const node of order.slice(0, victims)) this.#crash(node, prng)
  }

  #crash(node: SimActor, prng: Prng, meanDownUs = this.#c.profile.nemesis.downUs): void {
    if (!node.up) return
    this.stats.crashes++
    node.crash()
    for (const peer of this.#c.nodes) if (peer !== node) this.#hint(peer.slot, node.slot, false)
    const { boot } = node
    this.#timers.after(1 + prng.exponential(meanDownUs), () => {
      if (!node.up && node.boot === boot) this.#restart(node)
      this.#clients?.nodeStarted(node.slot)
    })
  }

  /** A write of the node failed. An operator frees space or replaces the disk, and starts the node again. */
  diskFailed(slot: number): void {
    this.stats.diskFailures++
    this.#crash(this.#c.nodes[slot] as SimActor, this.#failures)
  }

  #restart(node: SimActor): void {
    node.start()
    for (const peer of this.#c.nodes) if (peer !== node) this.#hint(peer.slot, node.slot, true)
    this.opened(node.slot)
  }

  #pause(node: SimActor, prng: Prng): void {
    if (!node.up || node.paused) return
    this.stats.pauses++
    this.#c.history.note(TraceCode.pause, node.slot, 0, 0)
    node.pause()
    const { boot } = node
    this.#c.world.after(1 + prng.exponential(this.#c.profile.nemesis.pauseUs), () => {
      if (!node.paused || node.boot !== boot) return
      this.#c.history.note(TraceCode.resume, node.slot, 0, 0)
      node.resume()
    })
  }

  // ---- network

  #hint(slot: number, peer: number, up: boolean): void {
    if (!this.#c.profile.network.hints) return
    const node = this.#c.nodes[slot] as SimActor
    if (!node.up) return
    const { boot } = node
    const { id } = this.#c.nodes[peer] as SimActor
    this.#c.world.after(1 + this.#hints.exponential(2000), () => node.peerHint(boot, id, up))
  }

  #block(from: number, to: number): void {
    if (from === to || this.#c.network.isBlocked(from, to)) return
    this.#c.network.block(from, to)
    this.#hint(to, from, false)
    this.#hint(from, to, false)
  }

  /**
   * Isolates a node, sometimes in one direction only. It stays alone, with a random node, or with the smallest majority
   * that it knows. The others can form another majority.
   */
  #isolate(slot: number, prng: Prng): void {
    const shape = prng.below(4)
    if (prng.below(2) === 0) this.#c.network.unblockAll()
    this.#cutBegins(slot, shape)
    const others = prng.shuffle(this.#c.nodes.map((node) => node.slot).filter((other) => other !== slot))
    let inside: number[] = []
    const company = prng.below(3)
    if (company === 1) inside = others.slice(0, prng.below(others.length))
    else if (company === 2) inside = this.#smallestMajority(slot, others)
    for (const from of [slot, ...inside]) {
      for (const to of others) {
        if (inside.includes(to)) continue
        if (shape !== 1) this.#block(from, to)
        if (shape !== 2) this.#block(to, from)
      }
    }
    this.#scheduleHeal(prng)
    this.#writeToIsolatedLeader(slot)
  }

  /**
   * Clients of an isolated leader may keep writing, and may request a membership change. The leader then has many
   * entries that no other node has.
   */
  #writeToIsolatedLeader(slot: number): void {
    const node = this.#c.nodes[slot] as SimActor
    if (node.view.role !== 'leader' || !this.#insistence.chance(this.#c.profile.nemesis.insistence)) return
    this.#clients?.writeBurst(slot)
    const delayUs = 1 + this.#insistence.below(2 * this.#hopUs)
    this.#timers.after(delayUs, () => this.#churn(slot))
  }

  /** The smallest number of other nodes that form a majority of the known voters together with the node at `slot`. */
  #smallestMajority(slot: number, others: readonly number[]): number[] {
    const { voters } = (this.#c.nodes[slot] as SimActor).view.log.config(0)
    const known = others.filter((other) => voters.includes((this.#c.nodes[other] as SimActor).id))
    return known.slice(0, Math.floor(voters.length / 2))
  }

  #partition(prng: Prng): void {
    this.stats.partitions++
    const order = prng.shuffle(this.#c.nodes.map((node) => node.slot))
    const shape = prng.below(6)
    // A partition on top of another one creates topologies that a single one cannot.
    if (prng.below(3) > 0) this.#c.network.unblockAll()
    if (shape === 0) {
      this.#isolate(order[0] as number, prng)
      return
    }
    this.#cutBegins(-1, shape)
    const half = shape === 1 ? Math.floor(order.length / 2) : prng.between(1, order.length - 1)
    order.forEach((from, i) => {
      order.forEach((to, j) => {
        const sameSide = i < half === j < half
        // Shapes 1 and 2: two sides. 3: two sides, and one node that is connected to both. 4: a ring. 5: each direction
        // separately.
        if ((shape === 1 || shape === 2) && !sameSide) this.#block(from, to)
        if (shape === 3 && !sameSide && i !== 0 && j !== 0) this.#block(from, to)
        if (shape === 4 && (j - i + order.length) % order.length !== 1 && (i - j + order.length) % order.length !== 1) {
          this.#block(from, to)
        }
        if (shape === 5 && prng.below(3) === 0) this.#block(from, to)
      })
    })
    this.#scheduleHeal(prng)
  }

  #cutBegins(slot: number, shape: number): void {
    this.#cut++
    this.#c.history.note(TraceCode.cut, slot, shape, this.#cut)
  }

  #scheduleHeal(prng: Prng): void {
    const cut = this.#cut
    this.#timers.after(1 + prng.exponential(this.#c.profile.nemesis.partitionUs), () => this.#heal(cut))
  }

  #heal(cut: number): void {
    if (cut !== this.#cut) return
    this.#c.history.note(TraceCode.heal, -1, cut, 0)
    for (const { slot: from } of this.#c.nodes) {
      for (const { slot: to } of this.#c.nodes) if (this.#c.network.isBlocked(from, to)) this.#hint(to, from, true)
    }
    this.#c.network.unblockAll()
  }

  // ---- membership and leadership

  /** The leader of the latest term, or sometimes a random node: a former leader, a follower, a removed node. */
  #chooseTarget(prng: Prng): SimActor {
    let found: SimActor | undefined
    for (const node of this.#c.nodes) {
      const { view } = node
      if (
        view.alive &&
        view.role === 'leader' &&
        (found === undefined || found.view.hardState.term < view.hardState.term)
      )
        found = node
    }
    return found === undefined || prng.below(8) === 0 ? prng.pick(this.#c.nodes) : found
  }

  /** @param oneVoter - a change of exactly one voter, which needs no joint configuration */
  #askForChange(node: SimActor, prng: Prng, oneVoter: boolean): void {
    if (!node.up) return
    const present = node.view.log.config(0)
    const target = this.#drawMembers(present, prng, oneVoter)
    if (this.#tooOld(present, target)) return
    this.stats.changes++
    this.#c.history.note(TraceCode.change, node.slot, 0, 0, JSON.stringify(target))
    node.requests.changeMembers(target.voters, target.learners, () => {})
    if (node.view.role === 'leader') this.#maybeStrike(node.slot)
  }

  /**
   * Whether the change adds a node whose version may not know the group's feature level. Such a node could only halt.
   */
  #tooOld(present: ClusterConfig, target: { readonly voters: NodeId[]; readonly learners: NodeId[] }): boolean {
    const known = membersOf(present)
    const added = [...target.voters, ...target.learners].filter((id) => !known.includes(id))
    const newest = Math.max(...this.#c.nodes.map(({ view }) => view.version))
    return this.#c.nodes.some(({ id, view }) => added.includes(id) && view.version < newest)
  }

  /** A legal membership. Usually it is one step away from the current one, sometimes it is random. */
  #drawMembers(config: ClusterConfig, prng: Prng, oneVoter: boolean): { voters: NodeId[]; learners: NodeId[] } {
    const all = this.#c.nodes.map((node) => node.id)
    const voters = config.voters.slice()
    let learners = config.learners.slice()
    const outside = all.filter((id) => !voters.includes(id) && !learners.includes(id))
    const leave = (id: NodeId): void => void voters.splice(voters.indexOf(id), 1)
    const move = oneVoter ? prng.pick([2, 3]) : prng.below(10)
    if (move === 0 && outside.length > 0) learners.push(prng.pick(outside))
    else if (move === 1 && learners.length > 0) voters.push(...learners.splice(prng.below(learners.length), 1))
    else if ((move === 2 || move === 8) && outside.length > 0) voters.push(prng.pick(outside))
    else if ((move === 3 || move === 9) && voters.length > 1) leave(prng.pick(voters))
    else if (move === 4 && voters.length > 1) {
      const demoted = prng.pick(voters)
      leave(demoted)
      learners.push(demoted)
    } else if (move === 5 && voters.length > 0 && outside.length > 0) {
      leave(prng.pick(voters))
      voters.push(prng.pick(outside))
    } else if (move === 6 || move === 7) {
      const order = prng.shuffle(all.slice())
      const count = prng.between(1, all.length)
      voters.splice(0, voters.length, ...order.slice(0, count))
      learners = order.slice(count).filter(() => prng.below(3) === 0)
    }
    if (voters.length === 0) voters.push(prng.pick(all))
    return { voters: voters.sort(), learners: learners.filter((id) => !voters.includes(id)).sort() }
  }

  #transfer(prng: Prng): void {
    const node = this.#chooseTarget(prng)
    if (!node.up) return
    this.stats.transfers++
    const to = prng.below(2) === 0 ? undefined : prng.pick(this.#c.nodes).id
    this.#c.history.note(TraceCode.transfer, node.slot, 0, 0, to)
    node.requests.transfer(to, () => {})
  }
}
