/**
 * Runs costly pieces of work apart from the others, so that ordinary requests do not wait behind them. Decoding one block can take 100 ms, and cannot
 * be interrupted. Used by `read-budget.ts`.
 */

const PIECES_PER_TURN = 8
/** No more pieces begin after this time in a turn of the event loop. */
const TURN_MS = 5
/** After a longer turn the lane pauses even if it is empty, because the next piece may be that of a connection that is not accepted yet. */
const LONG_TURN_MS = 20
/** The lane is busy if a piece has waited for this long. */
const BUSY_MS = 250

interface Piece<Owner> {
  readonly owner: Owner
  readonly sinceMs: number
  readonly dueMs: number
  readonly begin: () => void
}

export class SlowLane<Owner> {
  /** By `dueMs`, the latest first. The callers limit its length. */
  #waiting: Piece<Owner>[] = []
  #isRunning = false

  get length(): number {
    return this.#waiting.length
  }

  get isBusy(): boolean {
    const nowMs = performance.now()
    return this.#waiting.some(({ sinceMs }) => nowMs - sinceMs > BUSY_MS)
  }

  /** Await this before a piece of work. @param delayMs - pieces that come within this time may pass it. It does not wait if there are none */
  next(owner: Owner, delayMs: number): Promise<void> {
    return new Promise((begin) => {
      const sinceMs = performance.now()
      const dueMs = sinceMs + delayMs
      const at = this.#waiting.findLastIndex((piece) => piece.dueMs > dueMs) + 1
      this.#waiting.splice(at, 0, { owner, sinceMs, dueMs, begin })
      if (!this.#isRunning) this.#run()
    })
  }

  /** Resolves the calls of an owner that will not do their work. */
  release(owner: Owner): void {
    for (const piece of this.#waiting) if (piece.owner === owner) piece.begin()
    this.#waiting = this.#waiting.filter((piece) => piece.owner !== owner)
  }

  /** Node does a whole piece before the next immediate, which then knows how long the turn has taken. */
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
      // Everything else gets at least half of the time.
      if (tookMs > (this.#waiting.length > 0 ? TURN_MS : LONG_TURN_MS)) setTimeout(() => this.#run(), tookMs)
      else this.#run()
    })
  }
}
