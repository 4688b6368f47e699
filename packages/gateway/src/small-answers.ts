/**
 * Keeps the whole answers for small files, because finding a file and making its headers costs more than sending it. Content never changes, so an
 * answer stays right until something is denied. `gateway.ts` sends one only after it has checked that the cluster holds the root.
 */

import type { IncomingMessage } from 'node:http'
import { ByteCache, cidText } from '@quorate/ipfs/dag'
import type { ContentRequest } from './request.ts'

const CACHE_BYTES = 24 * 1024 * 1024
const MAX_FILE_BYTES = 128 * 1024
/** The memory of an answer without its bytes and the values of its headers. */
const ANSWER_BYTES = 768
/** The answer depends on these headers of a request. */
const CONDITIONS = ['range', 'if-none-match', 'if-match', 'if-modified-since', 'if-unmodified-since']

export interface SmallAnswer {
  /** Their names are in lower case. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
}

export class SmallAnswers {
  readonly #cache = new ByteCache<SmallAnswer>(CACHE_BYTES)

  /** @returns undefined if the answer depends on more than the address, as it does for a name */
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

  /** Does nothing for a large file. */
  add(key: string, { headers, body }: SmallAnswer): void {
    if (body.length > MAX_FILE_BYTES) return
    let bytes = ANSWER_BYTES
    for (const value of Object.values(headers)) bytes += 2 * value.length
    // A view keeps all of its buffer in memory. That of a block has a few more bytes than the file.
    const own = body.buffer.byteLength > body.length + ANSWER_BYTES ? new Uint8Array(body) : body
    this.#cache.add(key, { headers, body: own }, bytes + own.buffer.byteLength)
  }
}
