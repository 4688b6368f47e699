/**
 * Runs a few real cores under the control of a script. Messages, writes and applied entries wait until the script continues them, and every event is
 * recorded in one line. `transcript.ts` adds a text language. The tests of the paper call this class directly.
 *
 * Nothing is random and nothing happens by itself. Messages of a link stay in order, and the clock moves only when the script says so.
 */

import { crc32 } from 'node:zlib'
import type { CoreBug } from '../../../../simulator/src/raft/bugs/core-patches.ts'
import { loadCore } from '../../../../simulator/src/raft/bugs/load-core.ts'
import { describeConfig, describeEntries, describeMessage } from '../../../../simulator/src/raft/describe.ts'
import { EMPTY_CONFIG } from '../../../src/core/members.ts'
import type { Message } from '../../../src/core/messages.ts'
import { defaultCoreOptions } from '../../../src/core/options.ts'
import type {
  ClusterConfig,
  CoreOptions,
  Effect,
  Entry,
  HardState,
  Index,
  Input,
  LogBase,
  NodeId,
  RaftCore
} from '../../../src/core/types.ts'

type Persist = Extract<Effect, { type: 'persist' }>

/** One node: its core, the content of its disk, and its unfinished operations. */
export interface Actor {
  readonly id: NodeId
  /** Differs between two starts, as with the driver. */
  seed: number
  core: RaftCore
  up: boolean
  /** An invariant was broken, so the node has stopped permanently. */
  halted: boolean
  hardState: HardState
  base: LogBase
  entries: Entry[]
  /** The content of the state machine. It survives a crash, like a snapshot or a flushed state. */
  appliedIndex: Index
  writes: Persist[]
  applies: (readonly Entry[])[]
  diskHeld: boolean
  /** Whether `settle` applies no entries on this node. */
  applyHeld: boolean
  installing: { readonly from: NodeId; readonly base: LogBase } | undefined
}

/** The content of a disk at some time. */
type Image = Pick<Actor, 'hardState' | 'base' | 'entries' | 'appliedIndex'>

interface Letter {
  readonly from: NodeId
  readonly to: NodeId
  readonly message: Message
}

/** The difference between the seeds of two starts of one node. */
const SEEDS_PER_START = 1000

export class Stage {
  readonly options: CoreOptions
  readonly actors = new Map<NodeId, Actor>()
  /** The recorded lines, oldest first. */
  readonly lines: string[] = []
  /** All effects, with the node that produced them. */
  readonly effects: { readonly node: NodeId; readonly effect: Effect }[] = []
  nowMs = 0
  readonly #mutations: ReadonlySet<CoreBug>
  /** Options of single nodes, by name. `version` is the highest feature level that the node knows. */
  readonly #own = new Map<NodeId, Record<string, number>>()
  #mail: Letter[] = []
  /** Delayed messages. They wait until `arrive`. */
  #late: Letter[] = []
  /** The initial state of each disk, and the states that a script kept. */
  readonly #images = new Map<NodeId, { readonly first: Image; kept: Image }>()
  readonly #cut = new Set<string>()
  #ticket = 0

  constructor(options: Partial<CoreOptions> = {}, mutations: ReadonlySet<CoreBug> = new Set()) {
    // Transcripts state exact times, so the timeouts adapt only on request.
    this.options = { ...defaultCoreOptions, trailingEntries: 0, longestTimeoutMs: undefined, ...options }
    this.#mutations = mutations
  }

  /** Starts this node with a different option than the others, from its next start on. */
  own(id: NodeId, name: string, value: number): void {
    this.#own.set(id, { ...this.#own.get(id), [name]: value })
  }

  /** Starts nodes that all know `config`. With an empty one, they wait to be added. */
  add(ids: readonly NodeId[], config: ClusterConfig): void {
    for (const id of ids) {
      const base: LogBase = { index: 0, term: 0, chain: 0, config }
      const hardState = { term: 0, votedFor: undefined }
      const seed = this.actors.size + 1
      const core = this.#start(id, seed, hardState, base, [], 0)
      const disk: Image = { hardState, base, entries: [], appliedIndex: 0 }
      const empty = { ...disk, base: { ...base, config: EMPTY_CONFIG } }
      this.#images.set(id, { first: empty, kept: disk })
      const idle = { writes: [], applies: [], diskHeld: false, applyHeld: false, installing: undefined }
      this.actors.set(id, { id, seed, core, up: true, halted: false, ...disk, ...idle })
      this.step(id, { type: 'tick' })
    }
  }

  #start(
    id: NodeId,
    seed: number,
    hardState: HardState,
    base: LogBase,
    entries: Entry[],
    appliedIndex: Index
  ): RaftCore {
    const { version, ...own } = this.#own.get(id) ?? {}
    const options = { ...this.options, ...own }
    const init = { id, options, checksum: crc32, seed, hardState, base, entries: [...entries], appliedIndex }
    return loadCore(this.#mutations).createRaftCore(version === undefined ? init : { ...init, supportedLevel: version })
  }

  actor(id: NodeId): Actor {
    const actor = this.actors.get(id)
    if (actor === undefined) throw new Error(`there is no node ${id}`)
    return actor
  }

  say(line: string): void {
    this.lines.push(line)
  }

  /** Passes one input to a node, and records the effects. */
  step(id: NodeId, input: Input): Effect[] {
    const actor = this.actor(id)
    const out: Effect[] = []
    if (!actor.up) return out
    actor.core.step(input, this.nowMs, out)
    for (const effect of out) {
      this.effects.push({ node: id, effect })
      this.#begin(actor, effect)
    }
    return out
  }

  #begin(actor: Actor, effect: Effect): void {
    const { id } = actor
    switch (effect.type) {
      case 'send':
        this.#post(id, effect.to, effect.message)
        break
      case 'persist': {
        actor.writes.push(effect)
        const parts: string[] = []
        if (effect.hardState !== undefined) {
          parts.push(`term ${effect.hardState.term} vote ${effect.hardState.votedFor ?? '-'}`)
        }
        if (effect.truncateFrom !== undefined) parts.push(`cut from ${effect.truncateFrom}`)
        if (effect.entries.length > 0) parts.push(describeEntries(effect.entries))
        if (effect.release.length > 0) parts.push(`then ${effect.release.length} to send`)
        this.say(`${id} writes ${parts.join(', ')}`)
        break
      }
      case 'apply':
        actor.applies.push(effect.entries)
        this.say(`${id} applies ${describeEntries(effect.entries)}`)
        break
      case 'need-snapshot':
        this.say(`${id} needs a snapshot for ${effect.to}`)
        break
      case 'install-snapshot':
        actor.installing = { from: effect.from, base: effect.base }
        this.say(`${id} fetches the snapshot at ${effect.base.index} from ${effect.from}`)
        break
      case 'compact':
        actor.base = effect.base
        actor.entries = actor.entries.filter((entry) => entry.index > effect.base.index)
        this.say(`${id} compacts its log to ${effect.base.index}`)
        break
      case 'proposed':
        this.say(`${id} has ticket ${effect.ticket} at ${effect.first}..${effect.last}`)
        break
      case 'refused':
        this.say(`${id} refuses ticket ${effect.ticket}: ${effect.reason}; ${effect.detail}`)
        break
      case 'read-ready':
        this.say(`${id} may serve read ${effect.ticket} from ${effect.index}`)
        break
      case 'transferred':
        this.say(`${id} has handed over, ticket ${effect.ticket}`)
        break
      case 'role-changed':
        this.say(`${id} is ${effect.role} in term ${effect.term}, leader ${effect.leader ?? '-'}`)
        break
      case 'config-changed': {
        const state = effect.committed ? 'committed' : 'in force'
        this.say(`${id} has ${describeConfig(effect.config)} of ${effect.index} ${state}`)
        break
      }
      case 'alarm':
        this.say(`${id} ALARM ${effect.code}: ${effect.detail}`)
        break
      case 'state-diverged':
        actor.up = false
        this.say(`${id} ENDS ${effect.detail}`)
        break
      case 'halt':
        actor.up = false
        actor.halted = true
        this.say(`${id} HALT ${effect.reason}`)
        break
    }
  }

  #post(from: NodeId, to: NodeId, message: Message): void {
    if (this.#cut.has(`${from}>${to}`)) {
      this.say(`${from} ⇥ ${to} ${describeMessage(message)}`)
      return
    }
    this.say(`${from} → ${to} ${describeMessage(message)}`)
    this.#mail.push({ from, to, message })
  }

  /** Delivers the messages in flight. Answers are sent, but wait for the next call. */
  deliver(wanted: (from: NodeId, to: NodeId) => boolean = () => true): boolean {
    const mail = this.#mail
    this.#mail = mail.filter((letter) => !wanted(letter.from, letter.to))
    const due = mail.filter((letter) => wanted(letter.from, letter.to))
    for (const { from, to, message } of due) {
      if (this.actors.get(to)?.up) this.step(to, { type: 'receive', from, message })
    }
    return due.length > 0
  }

  /** Delays the messages in flight on some links, or a copy of them, until `arrive`. */
  delay(wanted: (from: NodeId, to: NodeId) => boolean, copies = false): void {
    for (const letter of this.#mail) if (wanted(letter.from, letter.to)) this.#late.push(letter)
    if (!copies) this.drop(wanted)
  }

  /** Puts the delayed messages back on their links, after all messages that were sent in the meantime. */
  arrive(wanted: (from: NodeId, to: NodeId) => boolean): void {
    for (const letter of this.#late) if (wanted(letter.from, letter.to)) this.#mail.push(letter)
    this.#late = this.#late.filter((letter) => !wanted(letter.from, letter.to))
  }

  /** Drops the messages in flight on some links. */
  drop(wanted: (from: NodeId, to: NodeId) => boolean = () => true): void {
    this.#mail = this.#mail.filter((letter) => !wanted(letter.from, letter.to))
  }

  /** Delivers a message that no node has sent now: an old one again, or one of a node that is not a member. */
  forge(from: NodeId, to: NodeId, message: Message): Effect[] {
    return this.step(to, { type: 'receive', from, message })
  }

  /** Separates each of `ids` from all other nodes, including those that do not exist yet. */
  isolate(ids: readonly NodeId[], others: readonly NodeId[]): void {
    for (const a of ids) this.cut(others.filter((b) => b !== a).flatMap((b) => [`${a}>${b}`, `${b}>${a}`]))
  }

  /** Makes links, written as `A>B`, lose all messages in this direction. */
  cut(links: readonly string[]): void {
    for (const link of links) this.#cut.add(link)
    this.drop((from, to) => this.#cut.has(`${from}>${to}`))
  }

  heal(): void {
    this.#cut.clear()
  }

  /** Completes the first `count` writes of a node, or all, as one group. Then sends the messages that waited for them. */
  persist(id: NodeId, count = Number.POSITIVE_INFINITY): boolean {
    const actor = this.actor(id)
    const writes = actor.writes.slice(0, count)
    const last = writes.at(-1)
    if (last === undefined || !actor.up) return false
    actor.writes = actor.writes.slice(writes.length)
    for (const write of writes) {
      if (write.hardState !== undefined) actor.hardState = write.hardState
      if (write.truncateFrom !== undefined) {
        const from = write.truncateFrom
        actor.entries = actor.entries.filter((entry) => entry.index < from)
      }
      actor.entries.push(...write.entries)
    }
    for (const write of writes) for (const { to, message } of write.release) this.#post(id, to, message)
    this.step(id, { type: 'persisted', seq: last.seq })
    return true
  }

  apply(id: NodeId): boolean {
    const actor = this.actor(id)
    const entries = actor.applies.shift()
    const last = entries?.at(-1)
    if (last === undefined || !actor.up) return false
    actor.appliedIndex = last.index
    this.step(id, { type: 'applied', index: last.index })
    return true
  }

  /** Delivers, writes and applies until nothing changes any more, for `ids` or for all nodes. */
  settle(ids: readonly NodeId[] = [...this.actors.keys()]): void {
    let moved = true
    while (moved) {
      moved = this.deliver((from, to) => ids.includes(from) && ids.includes(to))
      for (const id of ids) {
        if (!this.actor(id).diskHeld && this.persist(id)) moved = true
        if (!this.actor(id).applyHeld && this.apply(id)) moved = true
      }
    }
  }

  /** Moves the clock in steps of a third of a heartbeat. After each step, `ids` get a tick and everything is handled. */
  wait(ms: number, ids: readonly NodeId[] = [...this.actors.keys()]): void {
    const end = this.nowMs + ms
    while (this.nowMs < end) {
      this.nowMs = Math.min(end, this.nowMs + this.options.heartbeatMs / 3)
      for (const id of ids) this.step(id, { type: 'tick' })
      this.settle()
    }
  }

  /** Advances only the clock of this node until it campaigns. The other nodes have lost their leader too, but are slower. */
  campaign(id: NodeId): void {
    const start = this.nowMs
    while (this.nowMs - start <= 3 * this.options.electionTimeoutMs) {
      this.nowMs += this.options.heartbeatMs / 3
      const effects = this.step(id, { type: 'tick' })
      if (effects.some((effect) => effect.type === 'role-changed' && effect.role !== 'follower')) return
    }
    this.say(`${id} does not campaign`)
  }

  /** Ends the process. Unfinished writes, messages to the node and unfinished calls of the state machine are lost. */
  crash(id: NodeId): void {
    const actor = this.actor(id)
    actor.up = false
    actor.writes = []
    actor.applies = []
    actor.installing = undefined
    this.drop((_, to) => to === id)
    this.say(`${id} crashes`)
  }

  /** Remembers the current content of a node's disk. */
  keepImage(id: NodeId): void {
    const { hardState, base, entries, appliedIndex } = this.actor(id)
    this.#imagesOf(id).kept = { hardState, base, entries: [...entries], appliedIndex }
  }

  /** Restores the disk of a stopped node to the remembered content. */
  putBack(id: NodeId): void {
    const { kept } = this.#imagesOf(id)
    Object.assign(this.actor(id), { ...kept, entries: [...kept.entries] })
    this.say(`the disk of ${id} is put back to log ${kept.base.index}..${kept.base.index + kept.entries.length}`)
  }

  /** Makes the disk of a stopped node empty. The node then knows no configuration, like one that waits to be added. */
  wipe(id: NodeId): void {
    Object.assign(this.actor(id), { ...this.#imagesOf(id).first, entries: [] })
    this.say(`the disk of ${id} is wiped`)
  }

  #imagesOf(id: NodeId): { readonly first: Image; kept: Image } {
    const images = this.#images.get(id)
    if (images === undefined) throw new Error(`there is no node ${id}`)
    return images
  }

  restart(id: NodeId): void {
    const actor = this.actor(id)
    const { hardState, base, entries, appliedIndex } = actor
    actor.seed += SEEDS_PER_START
    try {
      actor.core = this.#start(id, actor.seed, hardState, base, entries, Math.max(appliedIndex, base.index))
    } catch (error) {
      actor.halted = true
      this.say(`${id} HALT at its start: ${error instanceof Error ? error.message : String(error)}`)
      return
    }
    actor.up = true
    const last = base.index + entries.length
    this.say(`${id} starts in term ${hardState.term}, vote ${hardState.votedFor ?? '-'}, log ${base.index}..${last}`)
    this.step(id, { type: 'tick' })
  }

  /** Completes the installation of the snapshot that the node is fetching. */
  install(id: NodeId): void {
    const actor = this.actor(id)
    const { installing } = actor
    if (installing === undefined) throw new Error(`${id} fetches no snapshot`)
    actor.installing = undefined
    actor.base = installing.base
    actor.entries = []
    actor.appliedIndex = installing.base.index
    this.step(id, { type: 'snapshot-installed', base: installing.base })
  }

  ticket(): number {
    return ++this.#ticket
  }

  leader(): NodeId | undefined {
    const leaders = [...this.actors.values()].filter((actor) => actor.up && this.status(actor.id).role === 'leader')
    return leaders.sort((a, b) => this.status(b.id).term - this.status(a.id).term)[0]?.id
  }

  status(id: NodeId): ReturnType<RaftCore['status']> {
    return this.actor(id).core.status(this.nowMs)
  }
}
