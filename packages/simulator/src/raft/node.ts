/**
 * A node of the core mode: the real core, on a simulated disk, network and state machine. It carries out effects in
 * order, as the real driver does. Every completion is an event of its own, so a crash, a message or another effect can
 * happen between any two.
 *
 * Called by `simulate.ts` with events, and by `nemesis.ts` and `workload.ts`. It reports everything to the judges, and
 * never corrects the core.
 */

import type { Message } from '../../../raft/src/core/messages.ts'
import type {
  CoreOptions,
  CoreStatus,
  Effect,
  Health,
  Index,
  Input,
  NodeId,
  RaftCore
} from '../../../raft/src/core/types.ts'
import { checksum } from '../../../raft/src/storage/checksum.ts'
import type { KnownPeers } from '../../../raft/src/transport/admission.ts'
import type { Prng } from '../prng.ts'
import { Violation } from '../violation.ts'
import { EventKind } from '../world.ts'
import type { SimActor } from './actor.ts'
import { knownTo } from './admissions.ts'
import { SimApplier } from './applier.ts'
import { loadCore } from './bugs/load-core.ts'
import { type Disk, type PersistEffect, stateOf } from './disk.ts'
import { messageDigest, TraceCode } from './history.ts'
import type { ElectionConduct } from './judges/election-conduct.ts'
import { REFUSED_MESSAGE_CODES } from './judges/refused-message.ts'
import type { NodeView } from './judges/view.ts'
import { drawOptions, upgraded } from './node-traits.ts'
import { Requests } from './requests.ts'
import { NodeSnapshots } from './snapshots.ts'
import { StepReporter } from './step-reporter.ts'
import type { NodeSurroundings, SteppedNode } from './surroundings.ts'

/** The longest time of a write on a slow disk, if no other fault delays it. */
export const SLOWEST_WRITE_US = 3_000_000

export class SimNode implements SimActor, SteppedNode {
  readonly slot: number
  readonly id: NodeId
  readonly disk: Disk
  readonly view: NodeView
  /** Counts starts and crashes. Events of an earlier start are ignored. */
  boot = 0
  paused = false
  core: RaftCore | undefined
  readonly applier: SimApplier
  readonly #around: NodeSurroundings
  readonly #prng: Prng
  readonly #out: Effect[] = []
  readonly #clockRate: number
  readonly #failures: Prng
  readonly #snapshots: NodeSnapshots
  /** Whether this is the node with the slowest disk. */
  readonly #slowest: boolean
  /** The members according to the log. */
  #members: KnownPeers = { index: 0, peers: new Set() }
  #held: (() => void)[] = []
  readonly #reporter: StepReporter
  /** The commit index that the node knows. */
  readonly #known = (): Index => this.status()?.commitIndex ?? 0
  /** When each write that is not durable yet was requested. */
  readonly #writesMs: number[] = []
  /** The options of this node. Priorities differ between nodes. */
  readonly #options: CoreOptions
  readonly #finishWriteLater = (): void => this.#finishWrite()
  readonly #finishApplyLater = (): void => this.applier.finishApply()
  readonly #versions: Prng
  readonly requests: Requests

  constructor(view: NodeView, disk: Disk, prng: Prng, around: NodeSurroundings) {
    this.slot = view.slot
    this.id = view.id
    this.disk = disk
    this.view = view
    this.#prng = prng
    this.#around = around
    this.#failures = prng.fork('failures')
    this.#snapshots = new NodeSnapshots(this, prng, around)
    this.#reporter = new StepReporter(view.slot, view, around)
    this.#slowest = view.slot === 0
    this.applier = new SimApplier(this, prng.fork('applier'), around)
    const { clockSkew } = around.profile.node
    this.#clockRate = clockSkew === 0 ? 1 : 1 + (prng.between(0, 2 * clockSkew) - clockSkew) / 1000
    this.#options = drawOptions(prng.fork('options'), around.profile.core, around.profile.traits)
    this.#versions = prng.fork('versions')
    this.requests = new Requests(this, around)
    view.priority = this.#options.priority
  }

  get up(): boolean {
    return this.core !== undefined
  }

  /** Starts the node from the data on its disk. */
  start(): void {
    const { history, panel, profile, mutations } = this.#around
    const { image } = this.disk
    if (this.boot > 0) this.view.version = upgraded(this.view.version, this.#versions, profile.traits)
    this.boot++
    history.note(TraceCode.start, this.slot, image.log.base.index, image.log.lastIndex)
    if (image.state.index < image.log.base.index) this.#recoverState()
    this.applier.started()
    panel.started(this.view, this.nowMs)
    this.#writesMs.length = 0
    this.core = loadCore(mutations).createRaftCore({
      id: this.id,
      options: this.#options,
      supportedLevel: this.view.version,
      checksum,
      seed: this.#prng.u32(),
      hardState: image.hardState,
      base: image.log.base,
      entries: this.disk.loadEntries(),
      appliedIndex: image.state.index
    })
    this.#members = knownTo(this.core)
    this.#scheduleTick(this.#prng.below(this.#tickUs()))
  }

  /**
   * The crash came between the reset of the log and the restore of the state. The snapshot became durable before both,
   * so the state is restored from it.
   */
  #recoverState(): void {
    const { image } = this.disk
    const snapshot = image.snapshots[image.snapshots.length - 1]
    if (snapshot === undefined || snapshot.base.index < image.log.base.index) {
      throw new Violation('disk', `n${this.slot} has neither the log nor a snapshot from ${image.state.index} on`)
    }
    image.state = stateOf(snapshot)
  }

  /** Ends the process. The disk keeps what was synced, and the beginning of the write in progress. */
  crash(): void {
    const { history, panel, network } = this.#around
    history.note(TraceCode.crash, this.slot, this.boot, 0)
    this.core = undefined
    this.boot++
    this.paused = false
    this.#held = []
    this.disk.crash(this.#prng)
    network.processDied(this.slot)
    this.#snapshots.crashed()
    const settles = [...this.requests.crashed(), ...this.applier.crashed()]
    panel.crashed(this.view)
    for (const { settle } of settles) settle({ type: 'unknown' })
  }

  pause(): void {
    this.paused = true
  }

  /** Ends a pause. Everything that arrived during the pause is handled now, in order. */
  resume(): void {
    this.paused = false
    const held = this.#held
    this.#held = []
    const { boot } = this
    for (const happen of held) if (this.boot === boot && this.core !== undefined) happen()
  }

  get nowMs(): number {
    return (this.#around.world.nowUs * this.#clockRate) / 1000
  }

  status(): CoreStatus | undefined {
    return this.core?.status(this.nowMs)
  }

  setHealth(health: Health): void {
    if (this.core === undefined) return
    this.whenAwake(() => {
      this.view.health = health
      this.#around.panel.conduct?.healthChanged(this.view, this.nowMs)
      this.step({ type: 'health', health })
    })
  }

  /** Calls `happen` now, or when the node's pause ends. */
  whenAwake(happen: () => void): void {
    if (this.paused) this.#held.push(happen)
    else happen()
  }

  after(delayUs: number, happen: () => void): void {
    const { boot } = this
    this.#around.world.after(delayUs, () => {
      if (this.boot === boot) happen()
    })
  }

  // ---- events

  tick(boot: number): void {
    if (boot !== this.boot) return
    if (!this.paused) {
      const { conduct } = this.#around.panel
      const { nowMs } = this
      conduct?.ticks(this.view, nowMs)
      if (this.#around.profile.core.longestTimeoutMs !== undefined) conduct?.adapts(this.view, this.status()?.timeouts)
      this.step(tickInput)
      if (this.core !== undefined) conduct?.ticked(this.view, nowMs, this.#known)
    }
    this.#scheduleTick(this.#tickUs())
  }

  #tickUs(): number {
    return Math.floor((this.#around.profile.core.heartbeatMs * 1000) / 3)
  }

  #scheduleTick(delayUs: number): void {
    this.#around.world.schedule(delayUs, EventKind.tick, this.slot, this.boot, 0, undefined)
  }

  deliver(from: number, connection: number, message: Message): void {
    const { network, history, nodes, admissions } = this.#around
    if (this.core === undefined || !network.arrives(from, this.slot, connection)) {
      history.note(TraceCode.lost, this.slot, from, messageDigest(message), message)
      return
    }
    history.note(TraceCode.deliver, this.slot, from, messageDigest(message), message)
    const { id } = nodes[from] as SteppedNode
    if (!admissions.listens(this.id, this.#members, id)) return
    if (this.paused) this.#holdMessage(id, message)
    else this.#receive(id, message)
  }

  #holdMessage(from: NodeId, message: Message): void {
    this.#held.push(() => this.#receive(from, message))
  }

  #receive(from: NodeId, message: Message): void {
    const { panel } = this.#around
    panel.conduct?.receives(this.view, from, message, this.nowMs)
    panel.confirmations?.receives(this.view, from, message)
    this.step({ type: 'receive', from, message })
  }

  peerHint(boot: number, peer: NodeId, up: boolean): void {
    if (boot !== this.boot || this.core === undefined) return
    this.whenAwake(() => {
      this.#around.panel.conduct?.streamChanges(this.view, peer)
      if (!up) this.#around.panel.conduct?.losesStream(this.view, peer)
      if (!up) this.step({ type: 'peer-down', peer })
      else this.step({ type: 'peer-up', peer, featureLevel: this.#around.panel.levels.knownBy(peer) })
    })
  }

  diskDone(boot: number): void {
    if (boot !== this.boot) return
    if (this.paused) this.#held.push(this.#finishWriteLater)
    else this.#finishWrite()
  }

  applyDone(boot: number): void {
    if (boot !== this.boot) return
    if (this.paused) this.#held.push(this.#finishApplyLater)
    else this.applier.finishApply()
  }

  // ---- the core

  step(input: Input): void {
    const core = this.core
    if (core === undefined) return
    const { panel } = this.#around
    const out = this.#out
    out.length = 0
    panel.steps(this.view)
    const { nowMs } = this
    core.step(input, nowMs, out)
    // Most steps are ticks without effects.
    if (out.length > 0) this.#takeEffects(core, out)
    this.#reporter.stepped(core, nowMs)
    this.applier.beginApply()
    this.beginWrite()
  }

  #takeEffects(core: RaftCore, out: readonly Effect[]): void {
    const { panel } = this.#around
    // Entries that a step appends already count for the messages of the same step. So the judges' view gets the log
    // first.
    for (let i = 0; i < out.length; i++) {
      const effect = out[i] as Effect
      if (effect.type === 'persist') panel.persists(this.view, effect, this.#known)
    }
    if (panel.conduct !== undefined) this.#judgeDecisions(panel.conduct, out)
    for (let i = 0; i < out.length; i++) this.#carryOut(core, out[i] as Effect)
  }

  /** Judges decisions at the time of the step, although the messages may be sent later. */
  #judgeDecisions(conduct: ElectionConduct, out: readonly Effect[]): void {
    const { nowMs, view } = this
    for (let i = 0; i < out.length; i++) {
      const effect = out[i] as Effect
      if (effect.type !== 'role-changed') continue
      conduct.roleChanged(view, effect.role, effect.term, nowMs)
      if (effect.role === 'leader') this.#around.panel.confirmations?.begins(view)
    }
    for (let i = 0; i < out.length; i++) {
      const effect = out[i] as Effect
      if (effect.type === 'send') conduct.decides(view, effect.to, effect.message, nowMs)
      else if (effect.type === 'persist') {
        for (const { to, message } of effect.release) conduct.decides(view, to, message, nowMs)
      }
    }
  }

  #carryOut(core: RaftCore, effect: Effect): void {
    this.#reporter.effect(core, effect)
    switch (effect.type) {
      case 'send':
        this.#send(effect.to, effect.message)
        return
      case 'persist':
        this.disk.enqueue(effect)
        this.#writesMs.push(this.nowMs)
        this.view.oldestWriteMs = this.#writesMs[0]
        return
      case 'apply':
        this.applier.enqueue(effect.entries)
        return
      case 'role-changed':
        return
      case 'config-changed':
        this.#members = knownTo(core)
        return
      case 'need-snapshot':
        this.#snapshots.offer()
        return
      case 'install-snapshot':
        this.#snapshots.fetch(effect.from, effect.base)
        return
      case 'compact':
        this.disk.enqueue(effect)
        return
      case 'alarm':
        if (REFUSED_MESSAGE_CODES.includes(effect.code)) {
          throw new Violation('refused-message', `n${this.slot} refused a message: ${effect.detail}`)
        }
        return
      case 'halt':
        throw new Violation('halt', `n${this.slot} halted: ${effect.reason}`)
      case 'state-diverged':
        if (!this.view.broken)
          throw new Violation('state-diverged', `n${this.slot} ended, and was right: ${effect.detail}`)
        this.#rebuildState()
        return
      default:
        this.requests.answer(effect)
    }
  }

  /** The process ends, discards its state, and starts again, like the driver and its next start. */
  #rebuildState(): void {
    const { profile } = this.#around
    this.after(1, () => {
      this.crash()
      const { image } = this.disk
      image.state = { ...image.state, broken: false }
      this.after(1 + this.#prng.below(profile.core.electionTimeoutMs * 1000), () => this.start())
    })
  }

  #send(to: NodeId, message: Message): void {
    const { history, panel, network } = this.#around
    const slot = panel.slotOf.get(to)
    if (slot === undefined || slot === this.slot)
      throw new Violation('send', `n${this.slot} sends ${message.type} to ${to}`)
    history.note(TraceCode.send, this.slot, slot, messageDigest(message), message)
    panel.sends(this.view, to, message)
    network.send(this.slot, slot, message)
  }

  // ---- disk

  beginWrite(): void {
    if (!this.disk.begin()) return
    const { world, profile } = this.#around
    const { minWriteUs, meanWriteUs, stall, stallUs, slowestFactor } = profile.disk
    let delayUs = minWriteUs + this.#prng.exponential(meanWriteUs)
    if (this.#slowest) delayUs = Math.max(delayUs, Math.min(delayUs * slowestFactor, SLOWEST_WRITE_US))
    if (this.#prng.chance(stall)) delayUs += this.#prng.below(stallUs)
    world.schedule(delayUs, EventKind.diskDone, this.slot, this.boot, 0, undefined)
  }

  #finishWrite(): void {
    const { history, panel, profile } = this.#around
    if (this.#failures.chance(profile.disk.failure)) {
      this.#around.onDiskFailure(this.slot)
      return
    }
    const { write, fault } = this.disk.finish()
    if (fault !== undefined) throw new Violation('disk', `n${this.slot}: ${fault}`)
    panel.diskChanged(this.view)
    if (write.type === 'persist') {
      this.#writesMs.splice(0, write.effects.length)
      this.view.oldestWriteMs = this.#writesMs[0]
      let last: PersistEffect | undefined
      for (const effect of write.effects) {
        last = effect
        for (const { to, message } of effect.release) this.#send(to, message)
      }
      history.note(TraceCode.durable, this.slot, last?.seq ?? 0, this.disk.image.log.lastIndex)
      if (last !== undefined) this.step({ type: 'persisted', seq: last.seq })
    } else if (write.type === 'install') {
      const { base } = write.snapshot
      history.note(TraceCode.install, this.slot, base.index, base.term)
      panel.installed(this.view)
      this.applier.restored(stateOf(write.snapshot))
      this.view.installing = false
      this.step({ type: 'snapshot-installed', base })
      if (this.core !== undefined) panel.reports(this.view, this.core.status(this.nowMs))
    }
    this.beginWrite()
  }
}

const tickInput: Input = { type: 'tick' }
