/**
 * Runs the requests of `add`, `sync` and `publish` over a link that may break. It repeats a request whose
 * connection has failed, and notices a connection that has died silently.
 */

import { randomUUID } from 'node:crypto'
import { errorCode } from '@quorate/base'
import { pauseOrThrow } from '@quorate/base/pause'
import { ApiError, type DifferenceCalls, type DifferenceOptions, retryPauseMs, TransportError } from '@quorate/client'
import type { Context } from '../context.ts'
import { errorMessage } from '../io.ts'
import { printable } from '../layout.ts'

/** While no bytes move, the peer is asked this often, on another connection, whether it is at work on the request. */
const ASK_MS = 10_000
const SILENT_ASKS = 4

export type SyncContext = Pick<Context, 'io' | 'warn' | 'signal'> & {
  readonly client: { readonly differences: Pick<DifferenceCalls, 'base' | 'open' | 'part' | 'send' | 'status'> }
}

export const isTooLarge = (error: unknown): boolean => error instanceof ApiError && error.code === 'too-large'

export class Requests {
  readonly calls: SyncContext['client']['differences']
  /** Whether any request has been repeated. */
  hasRepeated = false
  readonly #context: SyncContext
  #silentAsks = 0

  constructor(context: SyncContext) {
    this.#context = context
    this.calls = context.client.differences
  }

  readonly onProgress = (): void => {
    this.#silentAsks = 0
  }

  /**
   * Only one call may run at a time.
   *
   * @param attempts - a lower limit than the usual one
   * @param lower - gets each failure, and returns true if the next request is smaller. That attempt does not count
   */
  async run<T>(
    request: (options: DifferenceOptions) => Promise<T>,
    attempts = Number.POSITIVE_INFINITY,
    lower?: (error: unknown) => boolean
  ): Promise<T> {
    const { signal, warn } = this.#context
    let patience = SILENT_ASKS
    for (let failures = 0, hasFailed = false; ; ) {
      const [id, ended] = [randomUUID(), new AbortController()]
      const own = AbortSignal.any([signal, ended.signal])
      let isReachable = false
      this.onProgress()
      const watch = setInterval(() => {
        if (++this.#silentAsks > patience) {
          ended.abort(
            new TransportError('broken-off', `the peer has not answered for ${(patience * ASK_MS) / 1000} seconds`)
          )
          // Behind a load balancer, the peer that was asked may not be the one that is at work.
          if (isReachable && hasFailed) patience *= 2
        } else if (this.#silentAsks > 1) void this.#ask(id, own).then((hasAnswered) => (isReachable = hasAnswered))
      }, ASK_MS)
      try {
        return await request({ id, signal: own, onProgress: this.onProgress }).finally(() => {
          clearInterval(watch)
          if (this.#silentAsks > 1) ended.abort()
        })
      } catch (error) {
        const isSmaller = lower?.(error) === true
        if (isSmaller && isTooLarge(error)) continue
        const pauseMs = retryPauseMs(error, isSmaller ? 0 : failures++)
        if (pauseMs === undefined || failures >= attempts) throw error
        this.hasRepeated = hasFailed = true
        if (errorCode(error) !== 'rate-limited') await warn(`${printable(errorMessage(error))}. Trying again`)
        await pauseOrThrow(pauseMs, signal)
      }
    }
  }

  /** Returns whether a peer has answered. */
  async #ask(id: string, signal: AbortSignal): Promise<boolean> {
    try {
      const call = { signal: AbortSignal.any([signal, AbortSignal.timeout(2 * ASK_MS)]) }
      if ((await this.calls.status(id, call)).isWorking) this.onProgress()
      return true
    } catch {
      return false
    }
  }
}
