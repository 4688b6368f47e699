/**
 * Limits the rate of requests to one HTTP endpoint, for each owner, other access token, user or address. Called by `http-listener.ts` and the metrics server.
 *
 * This is a token bucket that needs one number for each client: the time at which its bucket is full again (the generic cell rate algorithm).
 */

import { isIP } from 'node:net'
import { BoundedMap } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { Sender } from './authenticate.ts'

/** For each table. Beyond it, the client that has been silent longest is forgotten. */
const MAX_CLIENTS = 20_000

export interface RateLimitInit {
  /** Requests in a second. 0: no limit. */
  readonly rateLimit: number
  /** Requests at once. 0: as many as `rateLimit`. */
  readonly rateLimitBurst: number
}

export class RateLimit {
  readonly #perSecond: number
  readonly #burst: number
  /** Times are counted in requests, of which `perSecond` pass in a second. The least recently used entry is first. */
  readonly #addresses: Map<string, number>
  /** Apart from the addresses, so that strangers cannot push these out. */
  readonly #accounts: Map<string, number>

  constructor({ rateLimit, rateLimitBurst }: RateLimitInit, maxClients = MAX_CLIENTS) {
    this.#perSecond = rateLimit
    this.#burst = rateLimitBurst || rateLimit
    this.#addresses = new BoundedMap(maxClients)
    this.#accounts = new BoundedMap(maxClients)
  }

  /**
   * Counts a request, unless it is refused.
   *
   * @param sender - undefined if the credentials are wrong or were not checked
   * @param nowMs - any clock that does not go back
   * @returns the answer if the request is refused
   */
  take(
    address: string,
    sender?: Pick<Sender, 'user' | 'tokenId' | 'owner'>,
    nowMs = performance.now()
  ): ApiError | undefined {
    if (this.#perSecond === 0) return undefined
    const now = Math.floor((nowMs * this.#perSecond) / 1000)
    if (sender?.owner !== undefined) return this.#take(this.#accounts, `owner ${sender.owner}`, now)
    if (sender?.tokenId !== undefined) return this.#take(this.#accounts, `token ${sender.tokenId}`, now)
    const network = `address ${networkOf(address)}`
    if (sender?.user === undefined) return this.#take(this.#addresses, network, now)
    // Passwords can be guessed. If the right one passed while wrong ones are refused, the limit would not slow that down.
    return this.#refusal(this.#addresses, network, now) ?? this.#take(this.#accounts, `user ${sender.user}`, now)
  }

  #take(table: Map<string, number>, key: string, now: number): ApiError | undefined {
    const refusal = this.#refusal(table, key, now)
    const fullAt = Math.max(table.get(key) ?? now, now) + (refusal === undefined ? 1 : 0)
    table.set(key, fullAt)
    return refusal
  }

  #refusal(table: ReadonlyMap<string, number>, key: string, now: number): ApiError | undefined {
    if ((table.get(key) ?? now) - now < this.#burst) return undefined
    // The limit is a whole number, so the next request is allowed within a second.
    const message = `too many requests from ${key}: rate_limit allows ${this.#perSecond} in a second. Try again in 1 s`
    return new ApiError('rate-limited', message, { retryAfterMs: 1000 })
  }
}

/** One machine may use all addresses of an IPv6 network of 64 bits. */
function networkOf(address: string): string {
  if (isIP(address) !== 6) return address || 'unix'
  const [head = [], tail = []] = address.split('::').map((part) => part.split(':').filter((group) => group !== ''))
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail]
  return `${groups.slice(0, 4).join(':')}::/64`
}
