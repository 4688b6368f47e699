/** Makes the background work of the store take short turns, and pause while uploads and reads are running. Each block store has one `Pace`. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { pause } from '@quorate/base'

/** The length of a turn while the store has no users. It bounds the delay of the first request. */
const IDLE_TURN_MS = 5
/** The length of a turn while the store has users. */
const BUSY_TURN_MS = 0.5
/** While the store has users, a pause is this many times as long as the turn before it. */
const PAUSE_FACTOR = 4
const LONGEST_PAUSE_MS = 50
/** The store has users for this time after an upload or a read. */
const BUSY_MS = 250

/**
 * @example
 * const turn = blocks.pace.turn(signal)
 * for (const item of items) {
 *   work(item)
 *   if (turn.isOver) await turn.pause()
 * }
 */
export interface Turn {
  readonly isOver: boolean
  /** Whether the store has users, and none of them waits for the background work. */
  readonly isBusy: boolean
  /** Lets other work run, and begins the next turn. @throws the reason of the signal */
  pause(): Promise<void>
}

export class Pace {
  #usedAtMs = Number.NEGATIVE_INFINITY
  #hurriedAtMs = Number.NEGATIVE_INFINITY

  /** An upload or a read uses the store. */
  noteUse(): void {
    this.#usedAtMs = performance.now()
  }

  /** A user waits for the background work, which therefore runs as if the store had no users. */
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
