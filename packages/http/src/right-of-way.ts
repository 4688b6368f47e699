/**
 * Lets the small requests of one caller pass the heavy work of an owner. A small write needs dozens of turns of the
 * event loop, so it takes seconds if each of those turns also has a piece of somebody's bulk work. That work therefore
 * pauses while a small request of another caller runs, but it always keeps a third of the time.
 */

import { pause } from '@quorate/base'

/** A request counts as small while it is this young, if its caller has no more than `FEW_REQUESTS`. */
const YOUNG_MS = 500
const FEW_REQUESTS = 8
const LONGEST_PAUSE_MS = 300
const POLL_MS = 5
/** Nothing pauses unless a timer was this late within `BUSY_MS`, so the thread is really short of time. */
const LATE_MS = 8
const BUSY_MS = 2000

interface Request {
  readonly account: { readonly shares: ReadonlySet<unknown> }
}

export class RightOfWay {
  /** When each small request began, oldest first. */
  readonly #small = new Map<Request, number>()
  #busyUntilMs = 0
  /** When the heavy work will have made up for its pauses. After the longest pause, it works until then. */
  #evenAtMs = 0
  #worksUntilMs = 0
  #pause: Promise<void> | undefined

  begin(request: Request): void {
    if (request.account.shares.size <= FEW_REQUESTS) this.#small.set(request, performance.now())
  }

  end(request: Request): void {
    this.#small.delete(request)
  }

  noteLateness(ms: number): void {
    if (ms >= LATE_MS) this.#busyUntilMs = performance.now() + BUSY_MS
  }

  /** Returns a promise if the request must pause before its next piece of work. */
  waitOf(request: Request): Promise<void> | undefined {
    const nowMs = performance.now()
    if (nowMs > this.#busyUntilMs || nowMs < this.#worksUntilMs || !this.#isInTheWay(request)) return undefined
    this.#pause ??= this.#wait(request, nowMs)
    return this.#pause
  }

  async #wait(request: Request, sinceMs: number): Promise<void> {
    // Each millisecond of work makes up for two of earlier pauses.
    const owedMs = Math.max(0, 2 * (this.#evenAtMs - sinceMs))
    const pausedMs = (): number => Math.min(LONGEST_PAUSE_MS, owedMs + performance.now() - sinceMs)
    do await pause(POLL_MS)
    while (pausedMs() < LONGEST_PAUSE_MS && this.#isInTheWay(request))
    this.#evenAtMs = performance.now() + pausedMs() / 2
    if (pausedMs() === LONGEST_PAUSE_MS) this.#worksUntilMs = this.#evenAtMs
    this.#pause = undefined
  }

  #isInTheWay(request: Request): boolean {
    for (const [other, beganMs] of this.#small) {
      if (performance.now() - beganMs < YOUNG_MS) break
      this.#small.delete(other)
    }
    return !this.#small.has(request) && this.#small.keys().some(({ account }) => account !== request.account)
  }
}
