/**
 * Limits the rate at which a process sends content (`send_bandwidth`). The limit is kept in shared memory, because the
 * IPFS node sends from a thread of its own.
 */

import { pauseOrThrow } from './pause.ts'
import { Semaphore } from './semaphore.ts'

const [RATE, PAID_UNTIL] = [0, 1]
/** Members may send this far ahead of the rate. While they use all of it, the turn of a stranger never comes. */
const MEMBER_LEAD_MS = 200
/** Idle time that is credited to later bytes, so that late timers do not lower the rate. */
const BURST_MS = 50
/** A waiting sender notices a new limit within this time. */
const LONGEST_PAUSE_MS = 250

const nowUs = (): bigint => process.hrtime.bigint() / 1000n

export class SendLimit {
  /** Pass it to the constructor in another thread. */
  readonly memory: SharedArrayBuffer
  /** The bytes per second, and the time in microseconds at which all bytes so far would have left at that rate. */
  readonly #state: BigInt64Array
  readonly #turns = { member: new Semaphore(1), stranger: new Semaphore(1) }

  constructor(memory = new SharedArrayBuffer(16)) {
    this.memory = memory
    this.#state = new BigInt64Array(memory)
  }

  get isOn(): boolean {
    return Atomics.load(this.#state, RATE) > 0n
  }

  /** Infinite if there is no limit. */
  get bytesPerSecond(): number {
    return Number(Atomics.load(this.#state, RATE)) || Number.POSITIVE_INFINITY
  }

  /** @param bytesPerSecond - 0 for no limit */
  set(bytesPerSecond: number): void {
    const rate = BigInt(Math.ceil(bytesPerSecond))
    if (Atomics.exchange(this.#state, RATE, rate) !== rate) Atomics.store(this.#state, PAID_UNTIL, 0n)
  }

  /** Waits until `bytes` may be sent. Senders of one kind go in the order of their calls. */
  async take(bytes: number, to: 'member' | 'stranger', signal?: AbortSignal): Promise<void> {
    if (!this.isOn) return
    await this.#turns[to].run(async () => {
      for (let rate = Atomics.load(this.#state, RATE); rate > 0n; rate = Atomics.load(this.#state, RATE)) {
        signal?.throwIfAborted()
        const paidUs = Atomics.load(this.#state, PAID_UNTIL)
        const aheadMs = Number(paidUs - nowUs()) / 1000
        const waitMs = aheadMs - (to === 'member' ? MEMBER_LEAD_MS : 0)
        if (waitMs > 0) await pauseOrThrow(Math.min(waitMs, LONGEST_PAUSE_MS), signal)
        else {
          const fromUs = aheadMs < -BURST_MS ? nowUs() - BigInt(1000 * BURST_MS) : paidUs
          const untilUs = fromUs + (BigInt(bytes) * 1_000_000n) / rate
          if (Atomics.compareExchange(this.#state, PAID_UNTIL, paidUs, untilUs) === paidUs) return
        }
      }
    })
  }
}

/** The limit of the main thread. */
export const sendLimit: SendLimit = new SendLimit()
