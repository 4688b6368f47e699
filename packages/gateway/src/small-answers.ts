/**
 * Caches complete responses for small files, because resolving the path and building the headers costs more than
 * sending such a file. Content is immutable, so a response stays valid until the deny list changes. `gateway.ts` uses a
 * cached response only after checking that the cluster still has the root.
 */

import type { IncomingMessage } from 'node:http'
import { ByteCache, cidText } from '@quorate/ipfs/dag'
import type { ContentRequest } from './request.ts'

const CACHE_BYTES = 24 * 1024 * 1024
const MAX_FILE_BYTES = 128 * 1024
/** Estimated memory of a cached response, not counting its body and its header values. */
const ANSWER_BYTES = 768
/** Request headers that change the response. A request with any of them bypasses the cache. */
const CONDITIONS = ['range', 'if-none-match', 'if-match', 'if-modified-since', 'if-unmodified-since']

export interface SmallAnswer {
  /** The response headers, with lower-case names. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
}

export class SmallAnswers {
  readonly #cache = new ByteCache<SmallAnswer>(CACHE_BYTES)

  /**
   * Returns the cache key for a request. Returns undefined if the response depends on more than the URL, for example on
   * the current value of an IPNS name.
   */
  static keyOf(
    { method, url, headers }: IncomingMessage,
    { address, hasOwnHost, root, ttlMs }: ContentRequest
  ): string | undefined {
    if (method !== 'GET' || address.form !== 'file' || ttlMs !== undefined) return undefined
    if (CONDITIONS.some((name) => headers[name] !== undefined)) return undefined
    return hasOwnHost ? `${cidText(root)} ${url}` : url
  }

  get(key: string): SmallAnswer | undefined {
    return this.#cache.get(key)
  }

  /** Caches a response, unless its body is larger than `MAX_FILE_BYTES`. */
  add(key: string, { headers, body }: SmallAnswer): void {
    if (body.length > MAX_FILE_BYTES) return
    let bytes = ANSWER_BYTES
    for (const value of Object.values(headers)) bytes += 2 * value.length
    // Copy the body if it is a view into a much larger buffer, because the view would keep that whole buffer in memory.
    // A slightly larger buffer is normal and needs no copy, since a block is a little larger than the file in it.
    const own = body.buffer.byteLength > body.length + ANSWER_BYTES ? new Uint8Array(body) : body
    this.#cache.add(key, { headers, body: own }, bytes + own.buffer.byteLength)
  }
}
