/**
 * Decides whether a node may tick slowly (`ticker.ts`). An idle node spends most of its processor time on ticks in
 * which nothing happens, and on heartbeats. A node is *calm* if it has seen only heartbeats and their answers for a
 * while, and if no election timeout can end before the next slow tick. So a silent peer is noticed as early as with
 * quick ticks. Created by `parts.ts`, and informed by `driver.ts` of each step of the core.
 */

import type { Message } from '../core/messages.ts'
import type { Effect, Input, NodeId } from '../core/types.ts'

/**
 * A node ticks quickly for this many election timeouts after any other event. The waits that such an event starts, such
 * as for a read, a transfer of leadership or a hanging write, end within this time.
 */
const BUSY_TIMEOUTS = 4

const isHeartbeat = (message: Message): boolean =>
  message.type === 'append-entries-request'
    ? message.entries.length === 0
    : message.type === 'append-entries-response' && message.success

export class Calm {
  readonly #electionTimeoutMs: number
  readonly #slowMs: number
  /** When each peer last sent a heartbeat or answered one. A peer is removed when its timeout is about to end. */
  readonly #heardMs = new Map<NodeId, number>()
  #busyUntilMs = Number.NEGATIVE_INFINITY
  #leads = false

  /** @param slowMs - the time between two slow ticks */
  constructor(electionTimeoutMs: number, slowMs: number) {
    this.#electionTimeoutMs = electionTimeoutMs
    this.#slowMs = slowMs
  }

  /**
   * Notes a step of the core, whose effects are those from `from` on.
   *
   * @returns whether the step ends the calm
   */
  note(input: Input, nowMs: number, effects: readonly Effect[], from: number): boolean {
    let isRoutine = input.type === 'tick'
    if (input.type === 'receive' && isHeartbeat(input.message)) {
      isRoutine = true
      this.#heardMs.set(input.from, nowMs)
    }
    for (let at = from; at < effects.length; at++) {
      const effect = effects[at]!
      if (effect.type === 'role-changed') this.#leads = effect.role === 'leader'
      if (effect.type !== 'send' || !isHeartbeat(effect.message)) isRoutine = false
    }
    if (!isRoutine) this.disturb(nowMs)
    return !isRoutine
  }

  disturb(nowMs: number): void {
    this.#busyUntilMs = nowMs + BUSY_TIMEOUTS * this.#electionTimeoutMs
  }

  /** Whether the next tick may be a slow one. */
  isCalm(nowMs: number): boolean {
    for (const [peer, heardMs] of this.#heardMs) {
      if (nowMs + this.#slowMs < heardMs + this.#electionTimeoutMs) continue
      this.#heardMs.delete(peer)
      this.disturb(nowMs)
    }
    // A node without a leader may have to campaign at any time.
    return nowMs >= this.#busyUntilMs && (this.#leads || this.#heardMs.size > 0)
  }
}
