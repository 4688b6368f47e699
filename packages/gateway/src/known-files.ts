/**
 * Remembers the file to which each URL has led, with the headers of its response, because resolving the path and
 * building the headers costs more than sending a small file or a range. Content is immutable, so an entry stays valid
 * until the deny list changes. `gateway.ts` uses an entry only after checking that the cluster still has the root.
 */

import { ByteCache, cidText, inlineBytes, memoryOf, type OpenFile } from '@quorate/ipfs/dag'
import type { ContentRequest } from './request.ts'

const CACHE_BYTES = 24 * 1024 * 1024
/** A file is not remembered if its first block contains more content than this. */
const MAX_DATA_BYTES = 128 * 1024
/** Estimated memory of a string, not counting its characters. */
const STRING_BYTES = 32

type Headers = Readonly<Record<string, string>>

export interface KnownFile {
  /** The first block of the file. For a small file, it contains the whole content. */
  readonly file: Omit<OpenFile, 'blocks'>
  /** `X-Ipfs-Path` and `X-Ipfs-Roots`, which the answers to conditions have too. */
  readonly pathHeaders: Headers
  /** All headers of a successful response, with lower-case names, but none that depend on the range. */
  readonly headers: Headers
  /** The blocks that lead to the file, as `ReadGuard` lists them. A download ends if one of them is denied. */
  readonly parents: readonly string[]
}

export class KnownFiles {
  readonly #cache = new ByteCache<KnownFile>(CACHE_BYTES)

  /**
   * Returns the cache key for a request, or undefined if the response depends on more than the URL. It can depend on
   * the current value of an IPNS name. For content that is inlined in its CID, it depends on the pinset.
   */
  static keyOf(url: string | undefined, { address, hasOwnHost, root, ttlMs }: ContentRequest): string | undefined {
    if (address.form !== 'file' || ttlMs !== undefined || inlineBytes(root) !== undefined) return undefined
    return hasOwnHost ? `${cidText(root)} ${url}` : url
  }

  get(key: string | undefined): KnownFile | undefined {
    return key === undefined ? undefined : this.#cache.get(key)
  }

  add(key: string, known: KnownFile): void {
    const { file, headers, parents } = known
    if (file.data.length > MAX_DATA_BYTES) return
    // Copy the content if it is a view into a much larger buffer, because the view would keep that whole buffer in
    // memory. A slightly larger buffer is normal, since a block is a little larger than the file in it.
    const data = file.data.buffer.byteLength > file.data.length + 1024 ? new Uint8Array(file.data) : file.data
    let bytes = memoryOf(file) + data.buffer.byteLength
    for (const text of [...Object.values(headers), ...parents]) bytes += STRING_BYTES + text.length
    this.#cache.add(key, data === file.data ? known : { ...known, file: { ...file, data } }, bytes)
  }
}
