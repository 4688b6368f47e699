/**
 * Lets many uploads, downloads and long lists share the main thread with everything else. A hundred of them at full speed would otherwise hold up the
 * event loop for seconds, and the leader would lose its followers.
 */

/** No more pieces of work begin after this time in a turn of the event loop. */
const TURN_MS = 10
const ACCEPTING_TURN_MS = 3

/** Whether this turn of the event loop has accepted a connection. */
let isAccepting = false

/**
 * Keeps this turn of the event loop short. Node accepts only one connection in each turn, so with long turns a new client would wait for seconds behind
 * the others that connect.
 */
export function noteConnection(): void {
  if (isAccepting) return
  isAccepting = true
  // After the pieces that this turn releases.
  setImmediate(() => {
    isAccepting = false
  })
}

export class Turns {
  readonly #maxPieces: number
  #turnBeganMs: number | undefined
  /** The number of pieces that have begun in this turn without waiting. */
  #begun = 0
  readonly #waiting: (() => void)[] = []

  /** @param maxPieces - the limit of pieces that begin in each turn. They may all ask before the first of them has taken any time */
  constructor(maxPieces = 8) {
    this.#maxPieces = maxPieces
  }

  /** Await this before each piece of work. Calls resolve in their order. If no other call waits and little was done in this turn, they resolve at once. */
  async next(): Promise<void> {
    if (!this.tryNext()) await new Promise<void>((resolve) => this.#waiting.push(resolve))
  }

  /** Whether a piece of work may begin at once. If not, the caller must await `next`. */
  tryNext(): boolean {
    this.#turnBeganMs ??= this.#begin()
    if (this.#waiting.length > 0 || this.#begun >= this.#maxPieces) return false
    if (performance.now() - this.#turnBeganMs >= TURN_MS) return false
    this.#begun++
    return true
  }

  /** Gets and passes on items, each when it is its turn. @param size - of a piece of work, in items */
  async *pace<T>(items: AsyncIterable<T>, size = 1): AsyncGenerator<T> {
    // Waits for the first item too, because getting it may be most of the work.
    await this.next()
    let count = 0
    for await (const item of items) {
      yield item
      if (++count % size === 0) await this.next()
    }
  }

  /** Releases each piece in an immediate of its own. Node does the whole piece before the next immediate, which then knows how long the turn has taken. */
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

/** The turns of this thread, which has one event loop for all clients. */
export const threadTurns = new Turns()
