/**
 * Lets the small commands of a busy cluster share their trip through the log. Each trip costs every server messages, a
 * sync and a write to its state, however many commands it carries. Used on the leader by `proposer.ts`.
 *
 * Commands wait only if several callers are writing, and only in proportion to the *backlog*: the time by which recent
 * commits were slower than the quickest ones. A single caller, an idle cluster and a long link cause no backlog.
 */

const MAX_WAIT_MS = 30
const WAIT_PER_BACKLOG = 2
/** A shorter wait would gather nothing. */
const MIN_WAIT_MS = 4
/** A larger command already carries many pins. It waits for nothing, and takes the waiting commands along. */
const SMALL_BYTES = 2048
/** The weight of the newest commit in the average. The quickest time is forgotten a hundred times as slowly. */
const WEIGHT = 0.1

export class ProposalPace {
  readonly #now: () => number
  #recentMs = 0
  #quickestMs = Number.POSITIVE_INFINITY
  /** The number of commands that are waiting or being committed. */
  #count = 0
  /** Whether the previous command overlapped with another one. */
  #isShared = false
  #gate: (PromiseWithResolvers<void> & { readonly timer: NodeJS.Timeout }) | undefined

  constructor(now: () => number = () => performance.now()) {
    this.#now = now
  }

  /** Calls `propose` for a command of this size, at most `MAX_WAIT_MS` later. Commands keep their order. */
  async run<T>(bytes: number, propose: () => Promise<T>): Promise<T> {
    const waitMs = Math.min(MAX_WAIT_MS, WAIT_PER_BACKLOG * (this.#recentMs - this.#quickestMs))
    const isSmall = bytes <= SMALL_BYTES
    if (isSmall && waitMs >= MIN_WAIT_MS && (this.#count > 0 || this.#isShared))
      this.#gate ??= { ...Promise.withResolvers(), timer: setTimeout(() => this.#open(), waitMs) }
    this.#isShared = this.#count++ > 0
    try {
      const waiting = this.#gate?.promise
      if (!isSmall) this.#open()
      if (waiting !== undefined) await waiting
      const startMs = this.#now()
      const result = await propose()
      if (isSmall) this.#note(this.#now() - startMs)
      return result
    } finally {
      this.#count--
    }
  }

  #open(): void {
    clearTimeout(this.#gate?.timer)
    this.#gate?.resolve()
    this.#gate = undefined
  }

  #note(ms: number): void {
    this.#recentMs += WEIGHT * (ms - this.#recentMs)
    this.#quickestMs = ms < this.#quickestMs ? ms : this.#quickestMs + (WEIGHT / 100) * (ms - this.#quickestMs)
  }
}
