/**
 * The links between nodes, one per direction: delay, loss, duplicates, replays, reordering, and partitions of any
 * shape.
 *
 * There are two kinds. On streams, which libp2p provides, messages stay in order, and a partition or a crash of the
 * receiver loses everything under way. As datagrams, messages may overtake each other, and old ones may reach a
 * restarted node. `node.ts` sends, `nemesis.ts` partitions.
 */

import type { Prng } from './prng.ts'
import { EventKind, type World } from './world.ts'

/** Times are in microseconds, probabilities in millionths. */
export interface NetworkProfile {
  /** Messages of one connection stay in order, as on libp2p streams. Otherwise each message has its own delay. */
  readonly stream: boolean
  readonly minDelayUs: number
  readonly meanDelayUs: number
  readonly drop: number
  readonly duplicate: number
  /** The probability of a copy that arrives up to `replayDelayUs` later. */
  readonly replay: number
  readonly replayDelayUs: number
  /** Whether nodes are told when a connection is opened or lost. */
  readonly hints: boolean
}

export interface NetworkStats {
  sent: number
  dropped: number
  duplicated: number
}

export class Network<Message> {
  readonly stats: NetworkStats = { sent: 0, dropped: 0, duplicated: 0 }
  /** Decides whether a connection stalls at a message. Nothing more passes in that direction until `reconnect`. */
  stallsAt: ((from: number, to: number, message: Message) => boolean) | undefined
  readonly #world: World
  readonly #prng: Prng
  readonly #size: number
  #profile: NetworkProfile
  /** One element for each directed link, at `from * size + to`. */
  readonly #blocked: Uint8Array
  /** The number of the current connection of each link. Messages of earlier connections do not arrive. */
  readonly #connection: Int32Array
  /** Stream mode: the arrival time of the last message on each link. */
  readonly #lastArrivalUs: Float64Array

  constructor(world: World, prng: Prng, profile: NetworkProfile, size: number) {
    this.#world = world
    this.#prng = prng
    this.#profile = profile
    this.#size = size
    this.#blocked = new Uint8Array(size * size)
    this.#connection = new Int32Array(size * size)
    this.#lastArrivalUs = new Float64Array(size * size)
  }

  /** Replaces delays and faults from now on. */
  setProfile(profile: NetworkProfile): void {
    this.#profile = profile
  }

  send(from: number, to: number, message: Message): void {
    const link = from * this.#size + to
    const profile = this.#profile
    const prng = this.#prng
    this.stats.sent++
    if (this.#blocked[link] === 0 && this.stallsAt?.(from, to, message) === true) this.#blocked[link] = 1
    if (this.#blocked[link] === 1 || prng.chance(profile.drop)) {
      this.stats.dropped++
      return
    }
    let delayUs = profile.minDelayUs + prng.exponential(profile.meanDelayUs)
    const { nowUs } = this.#world
    if (profile.stream) {
      const arrivalUs = Math.max(nowUs + delayUs, this.#lastArrivalUs[link] as number)
      this.#lastArrivalUs[link] = arrivalUs
      delayUs = arrivalUs - nowUs
    }
    const connection = this.#connection[link] as number
    this.#world.schedule(delayUs, EventKind.deliver, to, from, connection, message)
    if (profile.stream) return
    if (prng.chance(profile.duplicate)) {
      this.stats.duplicated++
      const again = profile.minDelayUs + prng.exponential(profile.meanDelayUs)
      this.#world.schedule(again, EventKind.deliver, to, from, connection, message)
    }
    if (prng.chance(profile.replay)) {
      this.stats.duplicated++
      this.#world.schedule(prng.below(profile.replayDelayUs), EventKind.deliver, to, from, connection, message)
    }
  }

  /** Whether a message sent on `connection` of this link still arrives. */
  arrives(from: number, to: number, connection: number): boolean {
    return this.#connection[from * this.#size + to] === connection
  }

  isBlocked(from: number, to: number): boolean {
    return this.#blocked[from * this.#size + to] === 1
  }

  /** Blocks one direction. Messages in flight on it are lost. */
  block(from: number, to: number): void {
    const link = from * this.#size + to
    this.#blocked[link] = 1
    this.#connection[link]!++
  }

  /** Replaces a stalled connection. Messages in flight on it are lost, in both directions. */
  reconnect(from: number, to: number): void {
    this.#blocked[from * this.#size + to] = 0
    this.#connection[from * this.#size + to]!++
    this.#connection[to * this.#size + from]!++
  }

  unblockAll(): void {
    this.#blocked.fill(0)
  }

  /** A process ended. On streams, messages in flight to it do not reach its next start either. */
  processDied(slot: number): void {
    if (!this.#profile.stream) return
    for (let from = 0; from < this.#size; from++) this.#connection[from * this.#size + slot]!++
  }
}
