/**
 * Caches the results and failures of one kind of name lookup, and limits the concurrent lookups.
 *
 * Anybody can ask a gateway for any name. So there are three separate limits: for names that are not in the cache, for
 * cached names, and for API requests that demand a fresh result. A flood of new names therefore blocks neither a site
 * that is in use nor a request to pin.
 */

import { BoundedMap, Deadline, errorMessage, untilAborted } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { ResolveOptions } from '@quorate/ports'

/** Maximum number of cached results. An IPNS record has up to 10 KiB, so the cache takes about 20 MiB at most. */
const MAX_ANSWERS = 1024
const MAX_FAILURES = 1024
/** How long a failure is cached. */
const FAILURE_MS = 5_000
/** Maximum number of concurrent lookups, for each of the three kinds of request. */
const MAX_RUNNING = 32
const NEW_NAMES_PER_SECOND = 20
const NEW_NAMES_AT_ONCE = 200

/** The result of a lookup. Times are on the clock of `Date.now()`, and `freshUntilMs <= usableUntilMs`. */
export interface Answer<Value> {
  readonly value: Value
  readonly freshUntilMs: number
  /** Until this time, the result is still used as a fallback if a new lookup is rate-limited or gets no reply. */
  readonly usableUntilMs: number
}

export interface LookupCacheInit<Value> {
  /**
   * Performs one lookup. It must throw an `ApiError` with the code `content-not-found` if the name does not exist. Any
   * other error is treated as a missing reply.
   */
  readonly lookUp: (name: string, signal: AbortSignal) => Promise<Answer<Value>>
  readonly timeoutMs: number
  /** Aborts all running lookups. */
  readonly stopping: AbortSignal
}

/** An entry from the future is outdated too, because the system clock was set back by an unknown amount. */
const isNowBetween = (fromMs: number, untilMs: number): boolean => fromMs <= Date.now() && Date.now() < untilMs

export class LookupCache<Value> {
  readonly #init: LookupCacheInit<Value>
  /** The cached results, ordered from least to most recently used. */
  readonly #answers = new BoundedMap<string, Answer<Value> & { readonly atMs: number }>(MAX_ANSWERS)
  /** Failures have their own cache, so that lookups of nonexistent names cannot evict successful results. */
  readonly #failures = new BoundedMap<string, { readonly error: ApiError; readonly atMs: number }>(MAX_FAILURES)
  readonly #running = new Map<string, Promise<Answer<Value>>>()
  readonly #runningCounts = { new: 0, known: 0, fresh: 0 }
  /**
   * The state of the rate limit for new names: the time at which the full burst is available again, on the clock of
   * `performance.now()`.
   */
  #allowanceFullMs = 0

  constructor(init: LookupCacheInit<Value>) {
    this.#init = init
  }

  /** Returns the cached result if it is still usable, without starting a lookup. */
  peek(name: string): Answer<Value> | undefined {
    const answer = this.#answers.get(name)
    return answer !== undefined && Date.now() < answer.usableUntilMs ? answer : undefined
  }

  set(name: string, answer: Answer<Value>): void {
    this.#failures.delete(name)
    this.#answers.set(name, { ...answer, atMs: Date.now() })
  }

  /**
   * Returns the cached result if it is fresh, and otherwise looks the name up. Concurrent requests for a name share one
   * lookup, which continues even if they are all aborted.
   */
  async get(name: string, { signal, isFresh = false }: ResolveOptions): Promise<Answer<Value>> {
    signal?.throwIfAborted()
    const known = this.#answers.get(name)
    if (known !== undefined) this.#answers.set(name, known)
    if (!isFresh && known !== undefined && isNowBetween(known.atMs, known.freshUntilMs)) return known
    try {
      const failure = this.#failures.get(name)
      if (!isFresh && failure !== undefined && isNowBetween(failure.atMs, failure.atMs + FAILURE_MS))
        throw failure.error
      const caller = isFresh ? 'fresh' : known === undefined ? 'new' : 'known'
      return await untilAborted(this.#running.get(name) ?? this.#start(name, caller), signal)
    } catch (error) {
      signal?.throwIfAborted()
      const stale = isFresh ? undefined : this.peek(name)
      if (stale === undefined) throw error
      return stale
    }
  }

  #start(name: string, caller: 'new' | 'known' | 'fresh'): Promise<Answer<Value>> {
    if (this.#runningCounts[caller] >= MAX_RUNNING || (caller === 'new' && !this.#allowsNewName())) {
      const message = `cannot resolve ${name} now: this peer is looking up too many names. Try again in 1 s`
      throw new ApiError('rate-limited', message, { retryAfterMs: 1000 })
    }
    this.#runningCounts[caller]++
    const lookup = this.#lookUp(name).finally(() => {
      this.#runningCounts[caller]--
      this.#running.delete(name)
    })
    this.#running.set(name, lookup)
    return lookup
  }

  #allowsNewName(): boolean {
    const nowMs = performance.now()
    const fullMs = Math.max(this.#allowanceFullMs, nowMs) + 1000 / NEW_NAMES_PER_SECOND
    if (fullMs - nowMs > (1000 * NEW_NAMES_AT_ONCE) / NEW_NAMES_PER_SECOND) return false
    this.#allowanceFullMs = fullMs
    return true
  }

  async #lookUp(name: string): Promise<Answer<Value>> {
    const { lookUp, timeoutMs, stopping } = this.#init
    using deadline = new Deadline(timeoutMs, stopping, () => new Error(`no reply within ${timeoutMs / 1000} s`))
    try {
      deadline.signal.throwIfAborted()
      const answer = await untilAborted(lookUp(name, deadline.signal), deadline.signal)
      this.set(name, answer)
      return answer
    } catch (cause) {
      const error =
        cause instanceof ApiError
          ? cause
          : new ApiError('ipfs-timeout', `cannot resolve ${name}: ${errorMessage(cause)}`, { cause })
      if (error.code === 'content-not-found') this.#answers.delete(name)
      this.#failures.set(name, { error, atMs: Date.now() })
      throw error
    }
  }
}
