/**
 * The rules by which `quorate-ctl` and the web page get an upload through a slow link and a proxy: how large the next
 * request may be, and which failures are worth another attempt. The caller measures the time, so this file is pure.
 */

import { ApiError } from './api/errors.ts'
import { TransportError } from './transport.ts'

/** With the pauses between them, these attempts outlast an outage of a minute. */
const MAX_ATTEMPTS = 8
const [FIRST_PAUSE_MS, LONGEST_PAUSE_MS] = [500, 32_000]
/** A request of this size passes the default limit of nginx. */
const SAFE_BYTES = 900 * 1024
const LEAST_BYTES = 64 * 1024
/** The factor by which the size grows at most after a success, and shrinks at least after a failure. */
const STEP = 4
/** A link may become six times slower before a part of this duration meets the usual timeout of 60 seconds. */
const TARGET_MS = 10_000
/** A quicker failure is not taken for a timeout. */
const SHORTEST_TIMEOUT_MS = 400
const [LEAST_PROBATION_PARTS, MAX_PROBATION_PARTS] = [2, 64]

/** Whether a request may have failed because of its size or its duration. */
export function mayNeedSmallerParts(error: unknown): boolean {
  if (error instanceof TransportError) return error.code !== 'timeout' && !error.isUnsent
  if (!(error instanceof ApiError)) return false
  const { status, code, isOfProxy } = error
  if (code === 'too-large' || code === 'request-timeout') return true
  // Traefik answers 499, 502 or 504 when a body takes too long. Cloudflare has its own statuses from 520 on.
  return [408, 499, 502].includes(status) || status >= 520 || (status === 504 && isOfProxy === true)
}

/** Whether the connection has failed, the peer is restarting or busy, or a proxy cannot reach it. */
function mayPass(error: unknown): boolean {
  if (!(error instanceof ApiError)) return error instanceof TransportError && error.code !== 'timeout'
  const { status, reason, code, isOfProxy } = error
  if (code === 'rate-limited') return (error.retryAfterMs ?? 0) <= LONGEST_PAUSE_MS
  if (reason === 'starting' || code === 'shutting-down' || (status === 503 && isOfProxy === true)) return true
  return code !== 'too-large' && mayNeedSmallerParts(error)
}

/**
 * Returns how long to wait before a request of an upload is repeated, or undefined to give up.
 *
 * @param failures - the number of earlier failures in a row, without those after which the part became smaller
 */
export function retryPauseMs(error: unknown, failures: number): number | undefined {
  if (!mayPass(error) || failures + 1 >= MAX_ATTEMPTS) return undefined
  const askedMs = error instanceof ApiError ? (error.retryAfterMs ?? 0) : 0
  return Math.min(Math.max(askedMs, FIRST_PAUSE_MS * 2 ** failures), LONGEST_PAUSE_MS)
}

/**
 * Chooses the size of each part from the outcome of earlier requests. Their durations must include the wait for the
 * answer, because socket buffers and proxies accept bytes much faster than the link delivers them.
 */
export class PartSizer {
  /** The size of the next request, in bytes. */
  limit: number
  /** How long the next request should take. */
  targetMs = TARGET_MS
  /** The limit never exceeds this. Only a refusal for size lowers it. */
  #mostBytes: number
  /**
   * Half of what has failed for an unknown cause. The cause may have been an accident, so this size and `targetMs`
   * double after `#probationParts` successes. Each new series of failures doubles that number.
   */
  #trustedBytes = Number.POSITIVE_INFINITY
  #probationParts = LEAST_PROBATION_PARTS
  #successes = 0
  #isFailing = false
  #previousMs = 0

  /** @param sizes - in bytes. By default, the first part passes the default limit of nginx */
  constructor({ first = SAFE_BYTES, most }: { readonly first?: number | undefined; readonly most: number }) {
    this.limit = first
    this.#mostBytes = most
  }

  /** Records that a request of this size was answered after `ms` milliseconds. */
  succeeded(bytes: number, ms: number): void {
    if (++this.#successes % this.#probationParts === 0) {
      this.#trustedBytes *= 2
      this.targetMs = Math.min(2 * this.targetMs, TARGET_MS)
    }
    const fitting = (bytes * this.targetMs) / Math.max(ms, 1)
    // A peer that takes equally long for every request must not drive the size down further and further.
    if (ms > 1.5 * Math.max(this.targetMs, this.#previousMs)) this.#set(Math.min(this.limit, fitting))
    else if (ms < this.targetMs) this.#set(Math.max(this.limit, Math.min(fitting, STEP * this.limit)))
    this.#previousMs = ms
    this.#isFailing = false
  }

  /**
   * Records that a request has failed after `ms` milliseconds, when `bytes` of it had been handed to the connection.
   *
   * @returns true if the limit has fallen below that size, so that the next attempt has a better chance
   */
  failed(error: unknown, bytes: number, ms: number): boolean {
    if (!mayNeedSmallerParts(error)) return false
    const [before, tried] = [this.limit, Math.min(this.limit, bytes)]
    if (error instanceof ApiError && error.code === 'too-large') {
      this.#mostBytes = Math.max(tried / 2, tried > SAFE_BYTES ? SAFE_BYTES : LEAST_BYTES)
      this.#set(SAFE_BYTES)
      return this.limit < before
    }
    // The later failures of a series are often due to an outage, which says nothing about sizes.
    if (!this.#isFailing) {
      // A single accident must not slow down a fast link.
      if (this.#probationParts > LEAST_PROBATION_PARTS) this.#trustedBytes = tried / 2
      this.#probationParts = Math.min(2 * this.#probationParts, MAX_PROBATION_PARTS)
    }
    if (ms >= SHORTEST_TIMEOUT_MS) this.targetMs = Math.min(ms / 3, TARGET_MS)
    this.#isFailing = true
    this.#successes = this.#previousMs = 0
    this.#set(Math.min(tried / STEP, SAFE_BYTES))
    return this.limit < Math.min(before, bytes)
  }

  #set(bytes: number): void {
    this.limit = Math.max(Math.min(bytes, this.#trustedBytes, this.#mostBytes), LEAST_BYTES)
  }
}
