/**
 * Limits how much bulk work runs in each turn (iteration) of the event loop, so that uploads, downloads and long
 * listings can share the main thread with everything else. A hundred of them at full speed would otherwise block the
 * event loop for seconds, and the leader would lose contact with its followers.
 */

/** Time budget of one turn of the event loop. Once it is used up, further pieces of work wait for the next turn. */
const TURN_MS = 10
const ACCEPTING_TURN_MS = 3

/** Whether this turn of the event loop has accepted a connection. */
let isAccepting = false

/**
 * Reports that a connection was accepted, which shortens the time budget of the current turn of the event loop. Node
 * accepts only one connection per turn. With long turns, a new caller would wait for seconds behind the other
 * connecting callers.
 */
export function noteConnection(): void {
  if (isAccepting) return
  isAccepting = true
  // This runs after the pieces of work that are already scheduled for this turn.
  setImmediate(() => {
    isAccepting = false
  })
}

/** Spreads pieces of work over the turns of the event loop, so that no turn takes long. */
export class Turns {
  readonly #maxPieces: number
  #turnBeganMs: number | undefined
  /** The number of pieces that have begun in this turn without waiting. */
  #begun = 0
  readonly #waiting: (() => void)[] = []

  /**
   * @param maxPieces - maximum number of pieces of work that start in one turn. The time budget alone is not enough,
   *   because many pieces can ask to start before the first has used any time
   */
  constructor(maxPieces = 8) {
    this.#maxPieces = maxPieces
  }

  /**
   * Waits until the next piece of work may start. Await this before each piece. Calls resolve in order. A call resolves
   * immediately if nothing else is waiting and the current turn still has budget.
   */
  async next(): Promise<void> {
    if (!this.tryNext()) await new Promise<void>((resolve) => this.#waiting.push(resolve))
  }

  /** Tries to start a piece of work without waiting. If this returns false, the caller must await `next`. */
  tryNext(): boolean {
    this.#turnBeganMs ??= this.#begin()
    if (this.#waiting.length > 0 || this.#begun >= this.#maxPieces) return false
    if (performance.now() - this.#turnBeganMs >= TURN_MS) return false
    this.#begun++
    return true
  }

  /**
   * Yields the items of a stream, and waits for a turn before each piece of work.
   *
   * @param size - the number of items that make up one piece of work
   */
  async *pace<T>(items: AsyncIterable<T>, size = 1): AsyncGenerator<T> {
    // Wait before the first item too, because producing it may be most of the work.
    await this.next()
    let count = 0
    for await (const item of items) {
      yield item
      if (++count % size === 0) await this.next()
    }
  }

  /**
   * Starts a new turn and returns its start time. Each waiting piece of work is released in its own `setImmediate`
   * callback. Node finishes that piece before it runs the next callback, so the next callback can see how much of the
   * time budget is used.
   */
  #begin(): number {
    this.#begun = 0
    setImmediate(() => {
      this.#turnBeganMs = this.#waiting.length > 0 ? this.#begin() : undefined
      this.#waiting.shift()?.()
    })
    for (let count = 1; count < Math.min(this.#maxPieces, this.#waiting.length); count++) {
      setImmediate(() => {
        const spentMs = performance.now() - (this.#turnBeganMs ?? 0)
        if (spentMs < (isAccepting ? ACCEPTING_TURN_MS : TURN_MS)) this.#waiting.shift()?.()
      })
    }
    return performance.now()
  }
}

/** The shared scheduler of this thread. All requests use it, because they share one event loop. */
export const threadTurns = new Turns()

/** For pieces of work that may each use up a whole turn, such as decoding a block with thousands of links. */
export const longTurns = new Turns(1)
