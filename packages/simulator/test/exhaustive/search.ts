/**
 * Searches every interleaving of events in a small group of real cores. The simulator only samples interleavings; this search covers all of them
 * within its bounds. It is breadth-first, so the first violation has a shortest sequence of events. States are compared by 64-bit hashes, and states
 * that differ only in the names of the nodes count as the same.
 *
 * These events are possible: a node campaigns; a message arrives, in any order and any number of times; a write becomes durable; the leader receives
 * a proposal, a membership change or a heartbeat; a node crashes, loses what is not durable, and starts again. Lost messages and hung disks need no
 * events, because a message may never arrive, and a write may never end. The number of events of each kind is limited, and the rest of each limit is
 * part of a state.
 *
 * Two things happen in one step, because nothing depends on events in between: a pre-vote is requested and granted at once, because it changes
 * nothing on the voter, and committed entries are applied at once.
 *
 * Many states need not be searched, because another state allows everything that they allow. Three files explain what is left out and why nothing is
 * lost by it: `network.ts` for messages, `nodes.ts` for nodes and `safety-history.ts` for votes. A plain search leaves nothing out, and
 * `reductions.release.sim.ts` compares the two.
 */

import type { ClusterConfig, Term } from '../../../raft/src/core/types.ts'
import type { Mutation } from '../../src/raft/bugs/mutations.ts'
import { describeMessage } from '../../src/raft/history.ts'
import { Violation } from '../../src/violation.ts'
import { Network } from './network.ts'
import { type Flying, type NodeState, Nodes, type Outcome, type Stored } from './nodes.ts'
import { SafetyHistories, type SafetyHistory } from './safety-history.ts'
import { HashSet, Queue, Ways } from './seen.ts'

/** The limit of each kind of event in one sequence. */
export interface Bounds {
  /** The highest term in which a node may campaign. */
  readonly maxTerm: Term
  readonly campaigns: number
  readonly proposals: number
  readonly changes: number
  readonly crashes: number
  readonly heartbeats: number
}

export interface SearchInit {
  readonly voters: number
  /** The initial content of the disks. @default empty */
  readonly disks?: (config: ClusterConfig) => readonly Stored[]
  readonly bounds: Bounds
  /** The most events in one sequence. */
  readonly depth: number
  /** Stops the search after this many states. @default no limit */
  readonly maxStates?: number
  readonly mutations?: ReadonlySet<Mutation>
  /** Omits the rules that a single step can break, so that only actual harm is found. @default false */
  readonly consequencesOnly?: boolean
  /**
   * Leaves no states out, for comparison. Each message arrives at most once, or any number of times. In the second case, a write that contains only
   * messages still ends together with the one before it, because otherwise there would be no limit to their number. @default states are left out
   */
  readonly plain?: 'once' | 'often'
  /** Called for each new state. */
  readonly onState?: (group: readonly NodeState[]) => void
  /** Called when all sequences of up to this many events were searched. */
  readonly onLevel?: (level: Level) => void
}

export interface Level {
  readonly depth: number
  readonly states: number
  /** The number of states that were found but not searched yet. */
  readonly waiting: number
  readonly transitions: number
  readonly nodeStates: number
}

export interface SearchResult {
  /** The number of distinct states of the group, without regard to the names of the nodes. */
  readonly states: number
  /** The number of steps from one state to another. */
  readonly transitions: number
  /** The number of distinct states of a single node, including its disk. */
  readonly nodeStates: number
  /** All sequences of up to this many events were searched. */
  readonly depth: number
  /** Whether no further event was possible within the bounds. */
  readonly exhausted: boolean
  readonly violation:
    | { readonly judge: string; readonly message: string; readonly events: readonly string[] }
    | undefined
}

const BUDGETS = ['campaigns', 'proposals', 'changes', 'crashes', 'heartbeats'] as const
type Budget = (typeof BUDGETS)[number]
type Left = Readonly<Record<Budget, number>>

interface State {
  /** The number of the state in the order of discovery, from 0 on. */
  readonly number: number
  readonly group: readonly NodeState[]
  /** The numbers of the messages in flight. */
  readonly flying: ArrayLike<number>
  readonly left: Left
  readonly history: SafetyHistory
}

/** A step that is searched again, to describe the events that lead to a violation. */
interface Sought {
  readonly step: number
  found: { readonly state: State; readonly events: readonly string[] } | undefined
}

/** Searches until the depth or the number of states is reached, or until the first violation. */
export function search(init: SearchInit): SearchResult {
  return new Search(init).run()
}

class Search {
  readonly #init: SearchInit
  readonly #nodes: Nodes
  readonly #histories: SafetyHistories
  readonly #network: Network
  readonly #seen = new HashSet()
  readonly #ways = new Ways()
  readonly #waiting = new Queue()
  readonly #lefts = new Map<number, Left>()
  #transitions = 0
  /** The number of steps taken from the current state. */
  #steps = 0
  #sought: Sought | undefined
  #found: { violation: Violation; state: number; event: string } | undefined
  #full = false

  constructor(init: SearchInit) {
    const { voters, mutations = new Set(), plain, bounds } = init
    this.#init = init
    this.#nodes = new Nodes({
      config: this.#config,
      renamings: permutations(voters),
      mutations,
      plain: plain !== undefined,
      groupsWrites: plain !== 'once',
      ticks: bounds.heartbeats > 0,
      changes: bounds.changes > 0
    })
    this.#histories = new SafetyHistories(this.#nodes, plain !== undefined)
    // With this bug, an answer of an old term still has an effect, so it must not be dropped.
    this.#network = new Network(
      this.#nodes,
      bounds.maxTerm,
      plain !== undefined || mutations.has('answers-of-old-terms-counted')
    )
  }

  get #config(): ClusterConfig {
    return { voters: Array.from({ length: this.#init.voters }, (_, slot) => `n${slot}`), outgoing: [], learners: [] }
  }

  run(): SearchResult {
    const { depth } = this.#init
    this.#visit(this.#first(), 0)
    let number = 0
    let level = 0
    while (level < depth && this.#waiting.length > 0 && this.#found === undefined && !this.#full) {
      for (let left = this.#waiting.length; left > 0 && this.#found === undefined && !this.#full; left--) {
        this.#expand(this.#unpack(number++))
      }
      if (this.#full || this.#found !== undefined) break
      level++
      const { size: states } = this.#seen
      const { count: nodeStates } = this.#nodes
      this.#init.onLevel?.({
        depth: level,
        states,
        waiting: this.#waiting.length,
        transitions: this.#transitions,
        nodeStates
      })
    }
    const found = this.#found
    return {
      states: this.#seen.size,
      transitions: this.#transitions,
      nodeStates: this.#nodes.count,
      depth: level,
      exhausted: this.#waiting.length === 0 && found === undefined && !this.#full,
      violation: found && {
        judge: found.violation.judge,
        message: found.violation.message,
        events: [...this.#story(found.state), found.event]
      }
    }
  }

  #first(): State {
    const { voters, disks, bounds } = this.#init
    const empty: Stored = { hardState: { term: 0, votedFor: undefined }, entries: [] }
    const stored = disks?.(this.#config) ?? Array.from({ length: voters }, () => empty)
    const group = stored.map((disk, slot) => this.#nodes.start(slot, disk))
    const { maxTerm: _, ...left } = bounds
    return { number: 0, group, flying: [], left, history: this.#histories.empty }
  }

  /** @param from - the number of the previous state */
  #visit(state: State, from: number): void {
    if (this.#full || !this.#add(state)) return
    this.#ways.add(from, this.#steps)
    this.#init.onState?.(state.group)
    this.#waiting.push(this.#pack(state))
    if (this.#seen.size >= (this.#init.maxStates ?? Number.POSITIVE_INFINITY)) this.#full = true
  }

  /**
   * Adds a state under the lowest of its hashes over all renamings of the nodes, so that states which differ only in names have the same hash. The
   * hash of a state is the sum of the hashes of its parts. Each of these depends on the place of the part in the state.
   * is made of, each of which looks like chance and says where it belongs.
   */
  #add({ group, flying, left, history }: State): boolean {
    const counts = codeOf(left) + 1
    const { flyingHashes, renamings } = this.#nodes
    const width = 2 * renamings.length
    let high = 0
    let low = 0
    for (let r = 0; r < renamings.length; r++) {
      const at = 2 * r
      let sumHigh = history.hashes[at]! + Math.imul(counts, 0x9e37_79b1)
      let sumLow = history.hashes[at + 1]! + Math.imul(counts, 0x85eb_ca6b)
      for (let n = 0; n < group.length; n++) {
        const { hashes } = group[n]!
        sumHigh = (sumHigh + hashes[at]!) | 0
        sumLow = (sumLow + hashes[at + 1]!) | 0
      }
      for (let i = 0; i < flying.length; i++) {
        const of = flying[i]! * width + at
        sumHigh = (sumHigh + flyingHashes[of]!) | 0
        sumLow = (sumLow + flyingHashes[of + 1]!) | 0
      }
      if (r === 0 || sumHigh < high || (sumHigh === high && sumLow < low)) {
        high = sumHigh
        low = sumLow
      }
    }
    return this.#seen.add(high, low)
  }

  #pack({ group, flying, left, history }: State): number[] {
    const code = codeOf(left)
    if (!this.#lefts.has(code)) this.#lefts.set(code, left)
    const list = [code, history.id]
    for (const { id } of group) list.push(id)
    for (let i = 0; i < flying.length; i++) list.push(flying[i]!)
    return list
  }

  #unpack(number: number): State {
    const list = this.#waiting.shift()
    const { voters } = this.#init
    const group: NodeState[] = []
    for (let n = 0; n < voters; n++) group.push(this.#nodes.byId(list[2 + n]!))
    const left = this.#lefts.get(list[0]!) as Left
    return { number, group, flying: list.subarray(2 + voters), left, history: this.#histories.byId(list[1]!) }
  }

  /** Describes the events from the first state to this one, by taking the same steps again. */
  #story(number: number): string[] {
    let state = this.#first()
    return this.#ways.to(number).flatMap((step) => {
      const sought: Sought = { step, found: undefined }
      this.#sought = sought
      this.#expand(state)
      this.#sought = undefined
      const { found } = sought as { found: NonNullable<Sought['found']> }
      state = found.state
      return found.events
    })
  }

  // ---- possible events

  #expand(state: State): void {
    this.#steps = 0
    const { group, flying, left } = state
    for (const node of group) {
      if (node.writes.length > 0) this.#take(state, () => `n${node.slot} write durable`, this.#nodes.finishWrite(node))
      if (left.crashes > 0) this.#crash(state, node)
      if (node.role === 'leader') this.#lead(state, node)
      else if (left.campaigns > 0 && node.term < this.#init.bounds.maxTerm) this.#campaign(state, node)
    }
    for (let i = 0; i < flying.length; i++) this.#deliver(state, this.#nodes.flyingById(flying[i]!))
  }

  #deliver(state: State, flying: Flying): void {
    const node = state.group[flying.to] as NodeState
    this.#take(state, () => heard(flying), this.#nodes.receive(node, flying), undefined, flying.id)
  }

  #crash(state: State, node: NodeState): void {
    this.#take(state, () => `n${node.slot} crashes`, this.#nodes.crash(node, 0), 'crashes')
    if (node.writes.length === 0) return
    this.#take(
      state,
      () => `n${node.slot} crashes, its oldest write just durable`,
      this.#nodes.crash(node, 1),
      'crashes'
    )
  }

  #lead(state: State, node: NodeState): void {
    const { left } = state
    const name = `n${node.slot}`
    if (left.proposals > 0) {
      // The command contains the proposer. So commands of two leaders at the same index and term are never equal by chance.
      const outcome = this.#nodes.step(node, 'p', {
        type: 'propose',
        ticket: 1,
        payloads: [Uint8Array.of(node.slot)]
      })
      this.#take(state, () => `${name} proposes`, outcome, 'proposals')
    }
    if (left.heartbeats > 0) {
      const outcome = this.#nodes.step(node, 'h', { type: 'tick' }, 75)
      this.#take(state, () => `${name} heartbeats`, outcome, 'heartbeats')
    }
    if (left.changes === 0) return
    for (const gone of node.config.voters) {
      if (node.config.voters.length === 1) continue
      const change = { voters: node.config.voters.filter((id) => id !== gone), learners: [] }
      const outcome = this.#nodes.step(node, `-${gone}`, { type: 'change-members', ticket: 1, change })
      this.#take(state, () => `${name} removes ${gone}`, outcome, 'changes')
    }
  }

  /** The node has not heard a leader for long, and one other node grants it a pre-vote. If it is the only voter, it needs none. */
  #campaign(state: State, node: NodeState): void {
    const asking = this.#nodes.ask(node)
    if (asking.next.role === 'candidate') {
      this.#take(state, () => `n${node.slot} campaigns`, asking, 'campaigns')
      return
    }
    for (const { to, message } of asking.sent) {
      if (message.type !== 'pre-vote-request') continue
      const helper = state.group[to] as NodeState
      const answering = this.#nodes.grant(helper, node.slot, message)
      if (answering === undefined) continue
      const campaigning = this.#nodes.step(asking.next, `g${to}`, {
        type: 'receive',
        from: this.#nodes.ids[to] as string,
        message: { type: 'pre-vote-response', term: message.term, granted: true }
      })
      if (campaigning.next.role !== 'candidate') continue
      const event = (): string => `n${node.slot} campaigns, with a pre-vote of n${to}`
      this.#take(state, event, campaigning, 'campaigns', undefined, answering.next)
    }
  }

  // ---- results of events

  /**
   * @param spend - the limit that the event reduces by one
   * @param landed - the message that arrived
   * @param helper - the node that granted the pre-vote, after it did
   */
  #take(
    state: State,
    event: () => string,
    outcome: Outcome,
    spend?: Budget,
    landed?: number,
    helper?: NodeState
  ): void {
    const { plain } = this.#init
    const { next, sent, before } = outcome
    // The event changes nothing, and its messages are already in flight. So it leads to the same state.
    const isIdle = next === before && spend === undefined && state.group[next.slot] === next
    if (isIdle && plain === undefined && outcome.violation === undefined) return
    this.#transitions++
    const step = ++this.#steps
    const sought = this.#sought
    if (sought !== undefined && sought.step !== step) return
    const group = state.group.slice()
    if (helper !== undefined) group[helper.slot] = helper
    group[next.slot] = next
    const left = spend === undefined ? state.left : { ...state.left, [spend]: state.left[spend] - 1 }
    try {
      this.#judge(outcome)
      let history = this.#histories.after(state.history, outcome, group)
      const before = plain === 'once' ? Array.from(state.flying).filter((id) => id !== landed) : state.flying
      const told: string[] = []
      const changed = spend === 'crashes' ? -1 : (1 << next.slot) | (helper === undefined ? 0 : 1 << helper.slot)
      const flying = this.#network.after(before, sent, changed, group, left.crashes, (message, answer, isNew) => {
        this.#judge(answer)
        history = this.#histories.after(history, answer, group)
        if (sought !== undefined && isNew) told.push(heard(message))
      })
      const after = { number: 0, group, flying, left, history }
      if (sought === undefined) this.#visit(after, state.number)
      else sought.found = { state: { ...after, flying: flying.slice() }, events: [event(), ...told] }
    } catch (error) {
      if (!(error instanceof Violation)) throw error
      this.#found ??= { violation: error, state: state.number, event: event() }
    }
  }

  /** @throws {Violation} if the step breaks a rule that concerns only one node */
  #judge({ violation }: Outcome): void {
    if (violation !== undefined && !(this.#init.consequencesOnly && !HARM.includes(violation.judge))) throw violation
  }
}

/** The judges of a single step that find actual harm, and not only a broken rule. */
const HARM: readonly string[] = ['halt', 'refused-message']

const heard = ({ from, to, message }: Flying): string => `n${to} hears n${from}: ${describeMessage(message)}`

/** The rest of each limit, encoded as one number. */
function codeOf(left: Left): number {
  let code = 0
  for (const budget of BUDGETS) code = code * 16 + left[budget]
  return code
}

/** All permutations of `count` nodes. The identity is first. */
export function permutations(count: number): number[][] {
  if (count === 0) return [[]]
  return permutations(count - 1).flatMap((rest) =>
    Array.from({ length: count }, (_, at) => [
      ...rest.slice(0, count - 1 - at),
      count - 1,
      ...rest.slice(count - 1 - at)
    ])
  )
}
