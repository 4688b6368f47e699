/**
 * Retries and error handling for the calls that a backup (`source.ts`) and a restore (`destination.ts`) make to the
 * cluster.
 */

import { retry } from '@quorate/base'
import { ApiError, type Denial, errorCodes, type QuorateClient, TransportError } from '@quorate/client'
import { isRefusal } from '../errors.ts'

/** How long a failed call is retried. This is longer than a leader election or the restart of a peer takes. */
const RETRY_TIMEOUT_MS = 30_000

/** Reads the cluster's list of denied content. Returns undefined if the caller is not an admin. */
export async function readDenials(client: QuorateClient, signal: AbortSignal): Promise<readonly Denial[] | undefined> {
  try {
    return await Array.fromAsync(client.denials.list({ signal, eachCid: true }))
  } catch (error) {
    if (isRefusal(error)) return undefined
    throw error
  }
}

/**
 * Makes calls to one peer, and retries temporary failures. Connection failures are retried only after the peer has
 * answered at least once, because before that the address is probably wrong.
 */
export class ClusterCalls {
  #hasAnswered = false

  /** Makes a call and retries it after temporary failures. The call must be safe to repeat. */
  repeated<T>(call: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const isTemporary = (error: unknown): boolean => this.isTemporary(error)
    const init = { signal, firstPauseMs: 100, longestPauseMs: 2000, timeoutMs: RETRY_TIMEOUT_MS, isTemporary }
    return retry(() => this.once(call), init)
  }

  async once<T>(call: () => Promise<T>): Promise<T> {
    const answer = await call()
    this.#hasAnswered = true
    return answer
  }

  isTemporary(error: unknown): boolean {
    if (error instanceof ApiError) return errorCodes[error.code].retryable
    return error instanceof TransportError && this.#hasAnswered
  }
}
