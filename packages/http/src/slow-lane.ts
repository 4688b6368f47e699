/**
 * A low-priority queue for expensive pieces of work, so that ordinary requests do not have to wait behind them. For
 * example, decoding one block can take 100 ms and cannot be interrupted. Used by `read-budget.ts`.
 */

const PIECES_PER_TURN = 8
/** Once the lane has used this much time in one turn of the event loop, it starts no more work in that turn. */
const TURN_MS = 5
/**
 * After a turn that took longer than this, the lane pauses even if its queue is empty. More expensive work may be about
 * to arrive on a connection that has not been accepted yet.
 */
const LONG_TURN_MS = 20
/** The lane is busy if a piece has waited for this long. */
const BUSY_MS = 250

interface Piece<Requester> {
  readonly requester: Requester
  readonly sinceMs: number
  readonly dueMs: number
  readonly begin: () => void
}

export class SlowLane<Requester> {
  /**
   * The queued work, sorted by `dueMs` in descending order, so that the last piece runs next. The code that uses the
   * lane must limit the length of the queue.
   */
  #waiting: Piece<Requester>[] = []
  #isRunning = false

  get length(): number {
    return this.#waiting.length
  }

  get isBusy(): boolean {
    const nowMs = performance.now()
    return this.#waiting.some(({ sinceMs }) => nowMs - sinceMs > BUSY_MS)
  }

  /**
   * Queues a piece of work. Await the result before doing the work.
   *
   * @param delayMs - a priority penalty: work that is queued up to this much later may run first. The penalty causes no
   *   wait if nothing else is queued
   */
  next(requester: Requester, delayMs: number): Promise<void> {
    return new Promise((begin) => {
      const sinceMs = performance.now()
      const dueMs = sinceMs + delayMs
      const at = this.#waiting.findLastIndex((piece) => piece.dueMs > dueMs) + 1
      this.#waiting.splice(at, 0, { requester, sinceMs, dueMs, begin })
      if (!this.#isRunning) this.#run()
    })
  }

  /**
   * Removes all queued work of `requester` and resolves its promises immediately. Call this when the work has been
   * cancelled.
   */
  release(requester: Requester): void {
    for (const piece of this.#waiting) if (piece.requester === requester) piece.begin()
    this.#waiting = this.#waiting.filter((piece) => piece.requester !== requester)
  }

  /**
   * Runs the next batch of work. Each piece starts in its own `setImmediate` callback. Node finishes a piece before it
   * runs the next callback, so each callback can measure how long the batch has taken so far.
   */
  #run(): void {
    this.#isRunning = this.#waiting.length > 0
    if (!this.#isRunning) return
    let beganMs: number | undefined
    for (let count = Math.min(PIECES_PER_TURN, this.#waiting.length); count > 0; count--)
      setImmediate(() => {
        beganMs ??= performance.now()
        if (performance.now() - beganMs < TURN_MS) this.#waiting.pop()?.begin()
      })
    setImmediate(() => {
      const tookMs = performance.now() - beganMs!
      // After a long batch, pause for the same time, so that other work gets at least half of the processor.
      if (tookMs > (this.#waiting.length > 0 ? TURN_MS : LONG_TURN_MS)) setTimeout(() => this.#run(), tookMs)
      else this.#run()
    })
  }
}
