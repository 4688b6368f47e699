/** The methods of `QuorateClient.content`, which list and download what the cluster stores. */

import type { Exchange } from './answers.ts'
import { type ContentListing, type DownloadUrl, type DownloadUrlRequest, listingLimits } from './api/content-codec.ts'
import { formatContentPath, parseCid, parseContentPath } from './api/identifiers.ts'
import { DecodeError } from './api/json.ts'
import type { ContentQuery } from './api/routes/content.ts'
import { routes } from './api/routes.ts'
import type { AbortOptions, Requester } from './requester.ts'

export interface ListOptions extends AbortOptions {
  /** The `next` of the previous page. */
  readonly after?: string | undefined
  /** The maximum number of entries, up to 1000. With 0, the path is only described. @default 100 */
  readonly limit?: number | undefined
}

export interface ReadOptions extends AbortOptions, ContentQuery {
  /** The first byte of a file to read. Not for other formats. @default 0 */
  readonly offset?: number | undefined
  /** The maximum number of bytes of a file to read, at least 1. Not for other formats. @default all */
  readonly length?: number | undefined
}

/**
 * In every method, `content` is a CID, a CID followed by a path, or a path that begins with `/ipfs/` or `/ipns/`.
 * Anything else causes a `SyntaxError`.
 */
export class ContentCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  /** Describes a file, folder or symlink. For a folder, the result also has one page of its entries. */
  async list(content: string, options: ListOptions = {}): Promise<ContentListing> {
    const query = { path: pathOf(content), after: options.after, limit: options.limit ?? listingLimits.default }
    return await this.#send.object(routes.listing, {}, query, options)
  }

  /** Whether the cluster withholds stored content from strangers. It is also true if its holders do not answer. */
  async isPrivate(content: string, options: AbortOptions = {}): Promise<boolean> {
    const query = { path: pathOf(content), limit: 0, withPrivacy: true }
    return (await this.#send.object(routes.listing, {}, query, options)).isPrivate === true
  }

  /**
   * Yields the bytes of a file, or of the archive or block that `format` selects. The bytes are not verified. A CAR
   * file has its blocks in depth-first order, after the blocks that lead from the path's first CID to its target.
   *
   * @throws {TransportError} `broken-off` if the peer fails after the answer has begun
   */
  async *read(content: string, options: ReadOptions = {}): AsyncGenerator<Uint8Array> {
    const path = pathOf(content)
    const route = path.startsWith('/ipns/') ? routes.contentIpns : routes.content
    yield* readBytes(options, (headers) => this.#send.exchange(route, { path }, options, options, undefined, headers))
  }

  /**
   * Creates a short-lived URL with which a browser can show or download one path without sending a header. The URL has
   * the rights of this client's credentials, and stops working when they do.
   */
  async url(content: string, options: AbortOptions & Omit<DownloadUrlRequest, 'path'> = {}): Promise<DownloadUrl> {
    return await this.#send.object(routes.downloadUrl, {}, {}, options, { ...options, path: pathOf(content) })
  }
}

/** Yields the body of a download. `send` makes the request with the headers for the range. */
export async function* readBytes(
  { format = 'file', offset = 0, length }: ReadOptions,
  send: (headers: Readonly<Record<string, string>>) => Promise<Exchange>
): AsyncGenerator<Uint8Array> {
  const isRange = offset !== 0 || length !== undefined
  if (![offset, (length ?? 1) - 1].every((value) => Number.isSafeInteger(value) && value >= 0))
    throw new RangeError(`cannot read ${length ?? 'all'} bytes at offset ${offset}`)
  if (isRange && format !== 'file') throw new RangeError(`the format ${format} cannot have an offset or a length`)
  const headers = isRange ? { Range: `bytes=${offset}-${length === undefined ? '' : offset + length - 1}` } : {}
  const { response, close } = await send(headers)
  try {
    // A proxy may drop the header `Range`. The peer then sends the whole file.
    if (isRange && response.status !== 206 && response.header('Content-Length') !== '0') {
      for await (const _chunk of response.body) break
      throw new DecodeError('the answer', `expected status 206 for a range, not ${response.status}`)
    }
    yield* response.body
  } finally {
    close()
  }
}

/** Normalizes the path here, because a URL parser would otherwise resolve `..` against the route. */
function pathOf(content: string): string {
  if (!content.startsWith('/')) parseCid(content.split('/', 1)[0]!)
  const parts = parseContentPath(content.startsWith('/') ? content : `/ipfs/${content}`)
  return formatContentPath(parts.namespace === 'ipld' ? { ...parts, namespace: 'ipfs' } : parts)
}
