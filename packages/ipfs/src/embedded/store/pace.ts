/**
 * Throttles the background work of the store. The work runs in short time slices, called turns, and pauses between them
 * while the store is busy with uploads or reads. Each block store has one `Pace`.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { pause } from '@quorate/base'

/** Length of a turn while the store is idle. This bounds the delay of the first request that arrives. */
const IDLE_TURN_MS = 5
/** Length of a turn while the store is busy with uploads or reads. */
const BUSY_TURN_MS = 0.5
/** While the store is busy, each pause is this many times as long as the turn before it. */
const PAUSE_FACTOR = 4
const LONGEST_PAUSE_MS = 50
/** The store is considered busy for this long after an upload or a read. */
const BUSY_MS = 250

/**
 * The current time slice of a background job.
 *
 * @example
 * const turn = blocks.pace.turn(signal)
 * for (const item of items) {
 *   work(item)
 *   if (turn.isOver) await turn.pause()
 * }
 */
export interface Turn {
  readonly isOver: boolean
  /** Whether uploads or reads are using the store, and none of them is waiting for the background work. */
  readonly isBusy: boolean
  /**
   * Lets other work run, and then begins the next turn.
   *
   * @throws the abort reason if the signal has aborted
   */
  pause(): Promise<void>
}

export class Pace {
  #usedAtMs = Number.NEGATIVE_INFINITY
  #hurriedAtMs = Number.NEGATIVE_INFINITY

  /** Records that an upload or a read is using the store. */
  noteUse(): void {
    this.#usedAtMs = performance.now()
  }

  /**
   * Records that a request is waiting for the background work. For the next `BUSY_MS`, the work runs at full speed, as
   * if the store were idle.
   */
  hurry(): void {
    this.#hurriedAtMs = performance.now()
  }

  /** Begins the first turn of a job. */
  turn(signal: AbortSignal): Turn {
    let beganMs = performance.now()
    const isBusy = (nowMs: number): boolean => nowMs - this.#usedAtMs < BUSY_MS && nowMs - this.#hurriedAtMs >= BUSY_MS
    return {
      get isBusy() {
        return isBusy(performance.now())
      },
      get isOver() {
        const nowMs = performance.now()
        return nowMs - beganMs >= (isBusy(nowMs) ? BUSY_TURN_MS : IDLE_TURN_MS)
      },
      async pause() {
        const nowMs = performance.now()
        await (isBusy(nowMs) ? pause(Math.min(LONGEST_PAUSE_MS, (nowMs - beganMs) * PAUSE_FACTOR)) : nextTurn())
        signal.throwIfAborted()
        beganMs = performance.now()
      }
    }
  }
}
