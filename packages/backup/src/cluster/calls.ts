/** What the source and the destination do when a call to the cluster fails. */

import { retry } from '@quorate/base'
import { ApiError, type Denial, errorCodes, type QuorateClient, TransportError } from '@quorate/client'

/** Longer than an election, or the restart of a peer. */
const PATIENCE_MS = 30_000

/** The peer, or the servers of a client, run a release without this call. */
export const isUnknownCall = (error: unknown): error is ApiError =>
  error instanceof ApiError && (error.code === 'route-not-found' || error.code === 'bad-request')

/** Undefined if the caller is no admin, or if the peer or the servers of a client run a release without the list. */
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

/** A peer that has never answered is not awaited, because its address is probably wrong. */
export class ClusterCalls {
  #hasAnswered = false

  /** For calls that are safe to repeat. */
  repeated<T>(call: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const isTemporary = (error: unknown): boolean => this.isTemporary(error)
    const init = { signal, firstPauseMs: 100, longestPauseMs: 2000, timeoutMs: PATIENCE_MS, isTemporary }
    return retry(() => this.once(call), init)
  }

  async once<T>(call: () => Promise<T>): Promise<T> {
    try {
      const answer = await call()
      this.#hasAnswered = true
      return answer
    } catch (error) {
      const code = error instanceof ApiError ? error.code : undefined
      // An older peer refuses a large body before it looks for the route. The first request has no body that is too large for this release.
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
