/**
 * The clients of a run: they write payloads that occur only once, and make linearizable reads. They ask the node that
 * they believe to lead, and sometimes another. They repeat nothing, so that each outcome can be judged by itself; only
 * the clients in `sessions.ts` do. Writes and reads use a few registers. `ClientPromises` and `Linearizability` judge
 * the answers.
 */

import type { Prng } from '../prng.ts'
import type { SimActor, Stage } from './actor.ts'
import { registerOf } from './applier.ts'
import { type History, TraceCode } from './history.ts'
import { type Linearizability, type Operation, REGISTERS } from './judges/linearizable.ts'
import type { Outcome } from './outcome.ts'
import type { SessionProfile } from './session-profile.ts'
import { SessionWriters } from './sessions.ts'
import type { WorkloadProfile } from './swarm.ts'
import { Timers } from './timers.ts'

export interface WorkloadStats {
  proposed: number
  acknowledged: number
  lost: number
  refused: number
  unknown: number
  reads: number
  readsServed: number
}

export class Workload {
  readonly stats: WorkloadStats = {
    proposed: 0,
    acknowledged: 0,
    lost: 0,
    refused: 0,
    unknown: 0,
    reads: 0,
    readsServed: 0
  }
  readonly #history: History
  readonly #nodes: readonly SimActor[]
  readonly #profile: WorkloadProfile
  readonly #writes: Prng
  readonly #reads: Prng
  #believed = 0
  #serial = 0
  readonly #timers: Timers
  readonly #registers: Linearizability
  /** Draws the register that a read requests. */
  readonly #asked: Prng
  readonly #atStart: Prng
  readonly #insisting: Prng
  readonly #sessions: Prng
  readonly #writers: SessionWriters | undefined

  constructor({ world, history, nodes, panel, profile }: Stage, prng: Prng, sessions?: SessionProfile) {
    this.#timers = new Timers(world)
    this.#history = history
    this.#nodes = nodes
    this.#profile = profile.workload
    this.#writes = prng.fork('writes')
    this.#reads = prng.fork('reads')
    this.#registers = panel.registers
    this.#asked = prng.fork('registers')
    this.#atStart = prng.fork('reads at start')
    this.#insisting = prng.fork('insisting')
    this.#sessions = prng.fork('sessions')
    this.#writers = sessions && this.#writersIn(sessions)
  }

  start(): void {
    const { meanProposalUs, meanReadUs } = this.#profile
    this.#timers.repeat(meanProposalUs, this.#writes, () => this.#proposeTo(this.#whom(this.#writes), this.#writes))
    this.#timers.repeat(meanReadUs, this.#reads, () => this.#readFrom(this.#whom(this.#reads), this.#asked))
    if (this.#writers !== undefined) this.#timers.repeat(meanProposalUs, this.#sessions, () => this.#writers?.act())
  }

  #writersIn(profile: SessionProfile): SessionWriters {
    return new SessionWriters({
      profile,
      prng: this.#sessions,
      registers: this.#registers,
      whom: (prng) => this.#whom(prng),
      later: (delayUs, job) => this.#timers.after(delayUs, job),
      nextSerial: () => ++this.#serial,
      registerOf
    })
  }

  stop(): void {
    this.#timers.stopped = true
  }

  /** A node became leader. Most clients learn about it. */
  leaderSeen(slot: number): void {
    this.#believed = slot
  }

  /** Proposes commands with unique serial numbers. `extraBytes` has the size of each beyond its serial number. */
  write(node: SimActor, extraBytes: readonly number[], settle: (outcome: Outcome) => void): void {
    const calls: Operation[] = []
    const payloads: Uint8Array[] = []
    for (const extra of extraBytes) {
      const serial = ++this.#serial
      const bytes = new Uint8Array(4 + extra)
      bytes[0] = serial
      bytes[1] = serial >>> 8
      bytes[2] = serial >>> 16
      bytes[3] = serial >>> 24
      payloads.push(bytes)
      calls.push(this.#registers.called(registerOf(serial), serial))
    }
    node.requests.propose(payloads, (outcome) => {
      if (outcome.type === 'acknowledged') for (const call of calls) this.#registers.answered(call)
      else if (outcome.type === 'refused') for (const call of calls) call.failed = true
      // Another command took the index of the last one. The outcome of the earlier ones is unknown.
      else if (outcome.type === 'lost') (calls[calls.length - 1] as Operation).failed = true
      settle(outcome)
    })
  }

  #whom(prng: Prng): SimActor {
    return (prng.chance(this.#profile.astray) ? prng.pick(this.#nodes) : this.#nodes[this.#believed]) as SimActor
  }

  /** Clients that waited for the node read from it at once. */
  nodeStarted(slot: number): void {
    if (this.#timers.stopped || this.#profile.readsAtStart === 0) return
    const node = this.#nodes[slot] as SimActor
    const count = this.#atStart.below(this.#profile.readsAtStart + 1)
    for (let i = 0; i < count; i++) {
      this.#timers.after(1 + this.#atStart.exponential(10_000), () => this.#readFrom(node, this.#atStart))
    }
  }

  /** The clients of a node write many commands at once, whether or not the node can commit them. */
  writeBurst(slot: number): void {
    if (this.#timers.stopped) return
    const count = this.#insisting.pick([5, 20, 80])
    for (let i = 0; i < count; i++) this.#proposeTo(this.#nodes[slot] as SimActor, this.#insisting)
  }

  #proposeTo(node: SimActor, prng: Prng): void {
    const count = prng.between(1, this.#profile.maxBatch)
    const extraBytes: number[] = []
    for (let i = 0; i < count; i++) extraBytes.push(prng.below(this.#profile.maxPayloadBytes))
    this.stats.proposed++
    this.write(node, extraBytes, (outcome) => this.#written(outcome))
  }

  #written(outcome: Outcome): void {
    if (outcome.type === 'acknowledged') this.stats.acknowledged++
    else if (outcome.type === 'lost') this.stats.lost++
    else if (outcome.type === 'refused') {
      this.stats.refused++
      const slot = this.#nodes.findIndex((node) => node.id === outcome.leader)
      if (slot >= 0) this.#believed = slot
    } else this.stats.unknown++
  }

  #readFrom(node: SimActor, prng: Prng): void {
    const register = prng.below(REGISTERS)
    this.stats.reads++
    this.#history.note(TraceCode.read, node.slot, 0, 0)
    const call = this.#registers.called(register, undefined)
    node.requests.read((outcome) => {
      if (outcome.type !== 'read') return
      this.stats.readsServed++
      this.#registers.answered(call, outcome.registers[register])
    })
  }
}
