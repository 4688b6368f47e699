/**
 * Remembers the answers and the failures of one kind of lookup, and limits the lookups that run. Anybody can ask a gateway for any name, so new
 * names, known names and the API each have their own limit. A flood of new names therefore stops neither a site that is in use nor a pin.
 */

import { BoundedMap, Deadline, errorMessage, untilAborted } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { ResolveOptions } from '@quorate/ports'

/** An IPNS record has up to 10 KiB, so the answers take about 20 MiB at most. */
const MAX_ANSWERS = 1024
const MAX_FAILURES = 1024
/** How long a failed lookup is not repeated. */
const FAILURE_MS = 5_000
/** For each kind of caller. */
const MAX_RUNNING = 32
const NEW_NAMES_PER_SECOND = 20
const NEW_NAMES_AT_ONCE = 200

/** Times are those of `Date.now`. `freshUntilMs <= usableUntilMs`. */
export interface Answer<Value> {
  readonly value: Value
  readonly freshUntilMs: number
  /** Until then, the answer is used if a new lookup is refused or gets no reply. */
  readonly usableUntilMs: number
}

export interface LookupCacheInit<Value> {
  /** @throws {ApiError} `content-not-found` if the name does not exist. Every other error counts as no reply */
  readonly lookUp: (name: string, signal: AbortSignal) => Promise<Answer<Value>>
  readonly timeoutMs: number
  /** Ends the running lookups. */
  readonly stopping: AbortSignal
}

export class LookupCache<Value> {
  readonly #init: LookupCacheInit<Value>
  /** The least recently used entry is first. */
  readonly #answers = new BoundedMap<string, Answer<Value>>(MAX_ANSWERS)
  /** Apart from the answers, so that names that do not exist cannot push those out. */
  readonly #failures = new BoundedMap<string, { readonly error: ApiError; readonly untilMs: number }>(MAX_FAILURES)
  readonly #running = new Map<string, Promise<Answer<Value>>>()
  readonly #runningCounts = { new: 0, known: 0, fresh: 0 }
  /** When the allowance for new names is complete again, by `performance.now`. */
  #allowanceFullMs = 0

  constructor(init: LookupCacheInit<Value>) {
    this.#init = init
  }

  /** The last answer, if it is still usable. */
  peek(name: string): Answer<Value> | undefined {
    const answer = this.#answers.get(name)
    return answer !== undefined && Date.now() < answer.usableUntilMs ? answer : undefined
  }

  set(name: string, answer: Answer<Value>): void {
    this.#failures.delete(name)
    this.#answers.set(name, answer)
  }

  /** Callers of the same name share one lookup, which continues if they leave. */
  async get(name: string, { signal, isFresh = false }: ResolveOptions): Promise<Answer<Value>> {
    signal?.throwIfAborted()
    const known = this.#answers.get(name)
    if (known !== undefined) this.#answers.set(name, known)
    if (!isFresh && known !== undefined && Date.now() < known.freshUntilMs) return known
    try {
      const failure = this.#failures.get(name)
      if (!isFresh && failure !== undefined && Date.now() < failure.untilMs) throw failure.error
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
      this.#failures.set(name, { error, untilMs: Date.now() + FAILURE_MS })
      throw error
    }
  }
}
