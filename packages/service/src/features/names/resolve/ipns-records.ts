/**
 * Looks up and caches the newest IPNS record of a key. It also stores the records that callers submit to this peer with
 * `put`.
 */

import { type AbortOptions, Deadline, errorMessage } from '@quorate/base'
import { ApiError, BadRequestError, type PeerIdString } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { NameRecord, ResolveOptions } from '@quorate/ports'
import { newestOf, verifyRecord } from './ipns-record.ts'
import { type Answer, LookupCache } from './lookup-cache.ts'

const LOOKUP_TIMEOUT_MS = 35_000
const PUBLISH_TIMEOUT_MS = 90_000
/** A record is cached for its own TTL, clamped to this range. */
const MIN_TTL_MS = 1_000
const MAX_TTL_MS = 60 * 60_000
/** Maximum number of submitted records that are stored. A record has up to 10 KiB. */
const MAX_PUT_RECORDS = 1000

/** Reads and publishes IPNS records through the DHT and the routers. */
export type NameRouting = Pick<IpfsConnector, 'getNameRecords' | 'putNameRecord'>

export class IpnsRecords {
  readonly #routing: () => NameRouting | undefined
  readonly #cache: LookupCache<NameRecord>
  /**
   * The records that callers have submitted. They are kept outside the cache, so that lookups of other names cannot
   * evict them.
   */
  readonly #put = new Map<PeerIdString, NameRecord>()

  /** @param routing - returns undefined while the IPFS node is on a private network */
  constructor(routing: () => NameRouting | undefined, stopping: AbortSignal) {
    this.#routing = routing
    const lookUp = (key: string, signal: AbortSignal) => this.#lookUp(key, signal)
    this.#cache = new LookupCache({ lookUp, timeoutMs: LOOKUP_TIMEOUT_MS, stopping })
  }

  async get(key: PeerIdString, options: ResolveOptions): Promise<Answer<NameRecord>> {
    if (options.isLocal === true) {
      const known = this.#newestKnown(key)
      if (known !== undefined) return answerOf(known)
      throw new ApiError('content-not-found', `cannot resolve ${key}: this peer has no IPNS record of it`)
    }
    try {
      return await this.#cache.get(key, options)
    } catch (error) {
      options.signal?.throwIfAborted()
      const put = newestOf([this.#put.get(key)])
      if (put === undefined) throw error
      return answerOf(this.#newestKnown(key) ?? put)
    }
  }

  async put(key: PeerIdString, bytes: Uint8Array, { signal }: AbortOptions): Promise<void> {
    const record = await verifyRecord(key, bytes).catch((cause: unknown) => {
      throw new BadRequestError(`this is not a valid IPNS record of ${key}: ${errorMessage(cause)}`)
    })
    const newest = this.#newestKnown(key, [record])
    if (newest !== undefined && newest !== record) {
      throw new BadRequestError(
        `the record of ${key} with sequence number ${record.sequence} is older than the known one, which has ${newest.sequence}`
      )
    }
    for (const [other, { expiresAtMs }] of this.#put) if (expiresAtMs <= Date.now()) this.#put.delete(other)
    if (!this.#put.has(key) && this.#put.size >= MAX_PUT_RECORDS) {
      const message = `cannot keep the record of ${key}: this peer has those of ${MAX_PUT_RECORDS} other names, which is its limit`
      throw new ApiError('rate-limited', message, { retryAfterMs: 60_000 })
    }
    this.#put.set(key, record)
    this.#cache.set(key, answerOf(record))
    using deadline = new Deadline(PUBLISH_TIMEOUT_MS, signal)
    await this.#routing()
      ?.putNameRecord?.(key, record.bytes, { signal: deadline.signal })
      .catch((cause: unknown) => {
        const message = `this peer serves the record of ${key}, but could not publish it: ${errorMessage(cause)}`
        throw new ApiError('ipfs-timeout', message, { cause })
      })
  }

  /**
   * Returns the newest among the found, submitted and cached records. Including the known records stops a router from
   * rolling a name back to an old value.
   */
  #newestKnown(key: PeerIdString, found: readonly NameRecord[] = []): NameRecord | undefined {
    return newestOf([...found, this.#put.get(key), this.#cache.peek(key)?.value])
  }

  async #lookUp(key: PeerIdString, signal: AbortSignal): Promise<Answer<NameRecord>> {
    const found: NameRecord[] = []
    let reason =
      this.#routing() === undefined
        ? 'this peer has no IPNS record of it, and a private node asks no DHT or router'
        : 'no IPNS record was found'
    for (const bytes of (await this.#routing()?.getNameRecords?.(key, { signal })) ?? []) {
      try {
        found.push(await verifyRecord(key, bytes))
      } catch (error) {
        reason = `no valid IPNS record was found: ${errorMessage(error)}`
      }
    }
    const newest = this.#newestKnown(key, found)
    if (newest === undefined) throw new ApiError('content-not-found', `cannot resolve ${key}: ${reason}`)
    return answerOf(newest)
  }
}

function answerOf(record: NameRecord): Answer<NameRecord> {
  const ttlMs = Math.min(Math.max(record.ttlMs, MIN_TTL_MS), MAX_TTL_MS)
  return {
    value: record,
    freshUntilMs: Math.min(Date.now() + ttlMs, record.expiresAtMs),
    usableUntilMs: record.expiresAtMs
  }
}
