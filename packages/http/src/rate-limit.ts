/**
 * Limits the request rate of one HTTP endpoint. Each owner, access token and user has its own limit, and anonymous
 * requests are limited by address. All tokens of an owner share that owner's limit. Used by `admission.ts` and the
 * metrics server.
 *
 * This is a token bucket in the form of the generic cell rate algorithm. It stores only one number for each caller: the
 * time at which the caller's bucket will be full again.
 */

import { isIP } from 'node:net'
import { BoundedMap } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { HttpApiSection } from '@quorate/config'
import type { Sender } from './authenticate.ts'

/**
 * Maximum number of entries in each of the two tables. When a table is full, the caller that has been inactive longest
 * is evicted.
 */
const MAX_CLIENTS = 20_000

export type RateLimitInit = Pick<HttpApiSection, 'rateLimit' | 'rateLimitBurst'>

export class RateLimit {
  readonly #perSecond: number
  readonly #burst: number
  /**
   * For each address, the time at which its bucket is full again. Times are in units of `1 / perSecond` seconds, so
   * each request adds 1. The least recently used entry comes first.
   */
  readonly #addresses: Map<string, number>
  /**
   * The buckets of owners, access tokens and users. They have a table of their own, so that anonymous callers with many
   * addresses cannot evict them.
   */
  readonly #accounts: Map<string, number>

  constructor({ rateLimit, rateLimitBurst }: RateLimitInit, maxClients = MAX_CLIENTS) {
    this.#perSecond = rateLimit
    this.#burst = rateLimitBurst || rateLimit
    this.#addresses = new BoundedMap(maxClients)
    this.#accounts = new BoundedMap(maxClients)
  }

  /**
   * Checks a request against the rate limit, and counts it if it is allowed.
   *
   * @param sender - undefined if the credentials are wrong or were not checked
   * @param nowMs - the current time on a monotonic clock
   * @returns the error to send if the request is refused, otherwise undefined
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
    // Refuse even a correct password while the address is over its limit. Otherwise the limit would not slow down
    // password guessing.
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
    const message = `too many requests from ${key}: rate_limit allows ${this.#perSecond} per second. Try again in 1 s`
    return new ApiError('rate-limited', message, { retryAfterMs: 1000 })
  }
}

/**
 * Returns the key under which an address is limited. IPv6 addresses are grouped by their /64 network, because one
 * machine may use all addresses in it.
 */
function networkOf(address: string): string {
  if (isIP(address) !== 6) return address || 'unix'
  const [head = [], tail = []] = address.split('::').map((part) => part.split(':').filter((group) => group !== ''))
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail]
  return `${groups.slice(0, 4).join(':')}::/64`
}
