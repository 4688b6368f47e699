/**
 * Runs the requests of `add`, `sync` and `publish` over a link that may break. It repeats a request whose
 * connection has failed, and notices a connection that has died silently.
 */

import { randomUUID } from 'node:crypto'
import { errorCode } from '@quorate/base'
import { backoffMs, pauseOrThrow } from '@quorate/base/pause'
import { ApiError, type DifferenceCalls, type DifferenceOptions, TransportError } from '@quorate/client'
import type { Context } from '../context.ts'
import { errorMessage } from '../io.ts'
import { printable } from '../layout.ts'

/** With the pauses between them, these attempts outlast an outage of a minute. */
const MAX_ATTEMPTS = 8
const [FIRST_PAUSE_MS, LONGEST_PAUSE_MS] = [500, 32_000]
/** While no bytes move, the peer is asked this often, on another connection, whether it is at work on the request. */
const ASK_MS = 10_000
const SILENT_ASKS = 4

export type SyncContext = Pick<Context, 'io' | 'warn' | 'signal'> & {
  readonly client: { readonly differences: Pick<DifferenceCalls, 'base' | 'open' | 'part' | 'send' | 'status'> }
}

export const isTooLarge = (error: unknown): boolean => error instanceof ApiError && error.code === 'too-large'

/** Whether the connection has failed, the peer is restarting or busy, or a proxy cannot reach it. */
function mayPass(error: unknown): boolean {
  if (!(error instanceof ApiError)) return error instanceof TransportError && error.code !== 'timeout'
  if (error.code === 'rate-limited') return (error.retryAfterMs ?? 0) <= LONGEST_PAUSE_MS
  const { status, reason, code } = error
  if (reason === 'starting' || code === 'shutting-down' || code === 'request-timeout') return true
  // Cloudflare has its own statuses from 520 on.
  return status === 502 || status >= 520 || (status === 504 && error.isOfProxy === true)
}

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

  /** Only one call may run at a time. @param request - also gets the number of its attempts that have failed */
  async run<T>(
    request: (options: DifferenceOptions, failures: number) => Promise<T>,
    attempts = MAX_ATTEMPTS
  ): Promise<T> {
    const { signal, warn } = this.#context
    let patience = SILENT_ASKS
    for (let failures = 0; ; ) {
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
          if (isReachable && failures > 0) patience *= 2
        } else if (this.#silentAsks > 1) void this.#ask(id, own).then((hasAnswered) => (isReachable = hasAnswered))
      }, ASK_MS)
      try {
        return await request({ id, signal: own, onProgress: this.onProgress }, failures).finally(() => {
          clearInterval(watch)
          if (this.#silentAsks > 1) ended.abort()
        })
      } catch (error) {
        if (!mayPass(error) || ++failures >= attempts) throw error
        this.hasRepeated = true
        if (errorCode(error) !== 'rate-limited') await warn(`${printable(errorMessage(error))}. Trying again`)
        const askedMs = error instanceof ApiError ? (error.retryAfterMs ?? 0) : 0
        await pauseOrThrow(Math.max(askedMs, backoffMs(FIRST_PAUSE_MS, LONGEST_PAUSE_MS, failures - 1)), signal)
      }
    }
  }

  /** Returns whether a peer has answered. One of an earlier release cannot tell, and is assumed to be at work. */
  async #ask(id: string, signal: AbortSignal): Promise<boolean> {
    try {
      const call = { signal: AbortSignal.any([signal, AbortSignal.timeout(2 * ASK_MS)]) }
      if ((await this.calls.status(id, call)).isWorking) this.onProgress()
      return true
    } catch (error) {
      if (errorCode(error) === 'route-not-found' || errorCode(error) === 'forbidden') this.onProgress()
      return false
    }
  }
}
