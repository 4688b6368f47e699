/**
 * Retries and error handling for the calls that a backup (`source.ts`) and a restore (`destination.ts`) make to the
 * cluster.
 */

import { retry } from '@quorate/base'
import { ApiError, type Denial, errorCodes, type QuorateClient, TransportError } from '@quorate/client'

/** How long a failed call is retried. This is longer than a leader election or the restart of a peer takes. */
const RETRY_TIMEOUT_MS = 30_000

/**
 * True if the error means that the call is unknown to the release that the peer runs. If the peer is a client, its
 * servers may be the ones that run the older release, which the client reports as `bad-request`. A backup's reads have
 * no arguments that could be invalid, and a restore shows the error's message in a note.
 */
export const isUnknownCall = (error: unknown): error is ApiError =>
  error instanceof ApiError && (error.code === 'route-not-found' || error.code === 'bad-request')

/**
 * Reads the cluster's list of denied content. Returns undefined if the caller is not an admin, or if the peer (or, for
 * a client, its servers) runs a release without that list.
 */
export async function readDenials(client: QuorateClient, signal: AbortSignal): Promise<readonly Denial[] | undefined> {
  try {
    return await Array.fromAsync(client.denials.list({ signal, eachCid: true }))
  } catch (error) {
    if (!(error instanceof ApiError)) throw error
    if (['route-not-found', 'role-missing', 'forbidden', 'unauthorized'].includes(error.code)) return undefined
    if (error.reason === 'feature-off') return undefined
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
    try {
      const answer = await call()
      this.#hasAnswered = true
      return answer
    } catch (error) {
      const code = error instanceof ApiError ? error.code : undefined
      // Both errors can mean that the peer runs an older release, which rejects a large body before it looks up the
      // route. The first request is never too large for the current release, so `too-large` before any successful
      // response points to an older peer.
      if (code !== 'route-not-found' && (code !== 'too-large' || this.#hasAnswered)) throw error
      const message =
        'the peer lacks a route for backups, because it runs an older release. Upgrade it, or ask another peer'
      throw new ApiError('route-not-found', message, { cause: error })
    }
  }

  isTemporary(error: unknown): boolean {
    if (error instanceof ApiError) return errorCodes[error.code].retryable
    return error instanceof TransportError && this.#hasAnswered
  }
}
