/**
 * Resolves the path of a gateway request and sends the file or directory that it leads to. Requests for other response
 * formats, such as CAR or TAR, are handed to `downloads.ts` and `documents.ts`. Called by `gateway.ts`.
 */

import { escapeName } from '@quorate/base/byte-names'
import { ApiError, decodeWithLineFeeds } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import {
  type BlockSource,
  type ByteCache,
  cidText,
  contentOf,
  entriesOf,
  findEntry,
  followPath,
  type IpldPath,
  type NodeCache,
  noting,
  type OpenEntry,
  type OpenFile,
  openEntry
} from '@quorate/ipfs/dag'
import type { FastifyReply } from 'fastify'
import type { CID } from 'multiformats/cid'
import { contentDisposition, FOR_A_WEEK, INERT_HEADERS } from './answer.ts'
import { lastModified } from './conditions.ts'
import { directoryPage, PAGE_VERSION } from './directory-page.ts'
import { formatOfCodec, notConvertible, sendDocument } from './documents.ts'
import { sendCar, sendRaw, sendTar } from './downloads.ts'
import { EntryDescriber } from './entry-describer.ts'
import { quoted } from './errors.ts'
import { sendFile } from './file-body.ts'
import { KnownFiles } from './known-files.ts'
import { extensionOf, hasType, mediaTypeOf, mediaTypeOfName, passiveType, SNIFFED_BYTES } from './media-type.ts'
import { findRule, locationOf, MAX_REDIRECTS_BYTES, pagesOf, type Rule } from './redirects-file.ts'
import { acceptedTypes, type ContentRequest, refuseBelow } from './request.ts'
import { Responder } from './responder.ts'

/**
 * Caches that all requests share. Content is immutable, so the cached entries stay correct. A request may use the
 * caches only after checking that the cluster has the requested root.
 */
export interface Caches {
  readonly nodes: NodeCache
  /** Media types that were detected from the first bytes of files, by CID and file extension. */
  readonly types: ByteCache<string>
  readonly files: KnownFiles
}

/** The CID and modification time from which the `ETag` and `Last-Modified` headers are made. */
type Version = Pick<OpenFile, 'cid' | 'mtimeSeconds'>

export class ContentAnswer extends Responder {
  readonly #caches: Caches
  /** The key of this request in `KnownFiles`. Undefined if its file must not be cached. */
  readonly #key: string | undefined
  /** The headers `X-Ipfs-Path` and `X-Ipfs-Roots`, which describe how the path was resolved. */
  #pathHeaders: Readonly<Record<string, string>> = {}
  /**
   * True for content that is inlined in its CID and not pinned. Anybody can create such content, so it is not treated
   * as a web site, and browsers must not run scripts in it.
   */
  #isInert = false

  constructor(caches: Caches, reply: FastifyReply, wanted: ContentRequest, blocks: BlockSource, signal: AbortSignal) {
    super(reply, wanted, blocks, signal)
    this.#caches = caches
    this.#key = KnownFiles.keyOf(reply.request.raw.url, wanted)
  }

  /**
   * Sends the response.
   *
   * @param isStored - resolves to whether the root was added to the cluster by somebody with the right to pin. See
   *   `isStored` in `held-content.ts`
   */
  async send(isStored: () => Promise<boolean>): Promise<FastifyReply> {
    const known = this.#caches.files.get(this.#key)
    if (known !== undefined) return await sendFile(this, known)
    const { root, base, names, start, hasOwnHost, address } = this.wanted
    const { form } = address
    // Check the deny list again, because it may have changed while the request was waiting. A response that was built
    // without this check could end up in the cache and be sent to other callers.
    this.#refuse(names)
    // Anybody can create content that is inlined in a CID, so browsers must not run scripts in it unless it is pinned.
    // Only the `file` format needs this protection. The other formats have fixed media types, which browsers do not
    // execute.
    this.#isInert = form === 'file' && !(await isStored())
    if (this.#isInert) this.reply.headers(INERT_HEADERS)
    const above: CID[] = []
    let walked: IpldPath
    try {
      const blocks = form === 'car' ? noting(this.blocks, above) : this.blocks
      walked = await followPath(root, [...base, ...names], blocks)
    } catch (error) {
      const hasRules = hasOwnHost && form === 'file' && !this.#isInert && codeOf(error) === 'content-not-found'
      const rule = hasRules ? await this.#redirectRule() : undefined
      if (rule === undefined) throw error
      return this.#followRule(rule)
    }
    const cid = walked.cids.at(-1)!
    // Check the final block against the deny list explicitly, because some responses, such as 304, never read it.
    this.blocks.guard?.check(cid)
    this.#pathHeaders = {
      'x-ipfs-path': [start, ...names.map(escapeName)].join('/') + (address.isDirectoryPath ? '/' : ''),
      'x-ipfs-roots': walked.cids.map(cidText).join(',')
    }
    this.reply.headers(this.#pathHeaders)
    if (form !== 'file' && !address.query.has('format')) {
      // The format was chosen by the `Accept` header, so the same URL can return other formats too. `Content-Location`
      // gives caches a URL that returns only this format.
      const others = address.search
        .slice(1)
        .split('&')
        .filter((pair) => pair !== '' && !new URLSearchParams(pair).has('format'))
      this.reply.header('Content-Location', `${address.path}?${[...others, `format=${form}`].join('&')}`)
    }
    if (form === 'raw') return sendRaw(this, cid)
    if (form === 'car') return sendCar(this, cid, above)
    if (walked.rest.length > 0)
      throw new ApiError(
        'bad-request',
        `${quoted(names.join('/'))} is a value inside ${cid}, and not a link: ask for that CID`,
        { status: 501 }
      )
    if (form === 'tar') return sendTar(this, cid, names.at(-1) ?? cid.toString())
    if (formatOfCodec(cid.code) !== undefined) return sendDocument(this, cid)
    // The formats `json` and `cbor` are not refused here, because an ordinary file may contain plain JSON or CBOR.
    if (form === 'dag-json' || form === 'dag-cbor') throw notConvertible(cid, form)
    const entry = await openEntry(cid, this.blocks)
    if (entry.type === 'directory') return this.#sendDirectory(entry, names)
    return this.#sendFile(entry, names.at(-1) ?? base.at(-1) ?? '', entry)
  }

  /**
   * Looks for a rule in the site's `_redirects` file that matches the requested path. Called only if that path does not
   * exist.
   *
   * @throws {Error} if the `_redirects` file is invalid
   */
  async #redirectRule(): Promise<Rule | undefined> {
    const { base, names } = this.wanted
    const cid = await this.#find([...base, '_redirects']).catch(ifMissing(() => undefined))
    if (cid === undefined) return undefined
    const file = await openEntry(cid, this.blocks)
    if (file.type !== 'file') return undefined
    if (file.size > MAX_REDIRECTS_BYTES)
      throw new Error(`could not parse _redirects: the redirects file size cannot exceed ${MAX_REDIRECTS_BYTES} bytes`)
    // As in Kubo, bytes that are not UTF-8 affect only their own line.
    const parts = await Array.fromAsync(decodeWithLineFeeds(contentOf(file), undefined, { keepInvalid: true }))
    return findRule(
      parts.join(''),
      names.filter((name) => name !== '')
    )
  }

  async #followRule(rule: Rule): Promise<FastifyReply> {
    const { base, names, address } = this.wanted
    const { status } = rule
    if (status >= 300 && status < 400) return this.reply.redirect(locationOf(rule, address.search), status)
    const find = async (path: string) => ({ path, cid: await this.#find([...base, ...path.split('/')]) })
    const [written, asUrl] = pagesOf(rule)
    const { path, cid } = await find(written).catch(ifMissing(() => find(asUrl)))
    const target = path.split('/')
    this.#refuse(target)
    const entry = await openEntry(cid, this.blocks)
    if (entry.type !== 'directory') {
      const otherName = status === 200 ? (names.at(-1) ?? '') : 'index.html'
      return this.#sendFile(entry, hasType(path) ? path.slice(path.lastIndexOf('/') + 1) : otherName, entry, status)
    }
    if (status === 200) return this.#sendDirectory(entry, target, status)
    const page = await this.#indexOf(cid, target)
    if (page === undefined) throw new Error(`_redirects leads to ${path}, which is not a page`)
    return this.#sendFile(page, 'index.html', page, status)
  }

  #refuse(names: readonly string[]): void {
    refuseBelow(this.blocks.guard?.list(), this.wanted, names)
  }

  async #find(names: readonly string[]): Promise<CID> {
    return (await followPath(this.wanted.root, names, this.blocks)).cids.at(-1)!
  }

  /**
   * Builds the headers of a file, and sends it.
   *
   * @param tagged - the node from which `ETag` and `Last-Modified` are made. When a directory's `index.html` is sent,
   *   this is the directory
   * @param rewritten - the status from the `_redirects` rule, if the file is sent in place of a path that does not
   *   exist
   */
  async #sendFile(
    entry: Exclude<OpenEntry, { type: 'directory' }>,
    name: string,
    tagged: Version,
    rewritten?: number
  ): Promise<FastifyReply> {
    const { query } = this.wanted.address
    if (entry.type === 'object') {
      throw new ApiError(
        'bad-request',
        `${entry.cid} is neither a file nor a directory: add ?format=raw to get its block`
      )
    }
    const etag = `"${cidText(tagged.cid)}"`
    const isError = rewritten !== undefined && rewritten !== 200
    // Omit `Last-Modified` if the content was requested by an IPNS name or a domain. The name may later point to
    // another file with the same or an earlier modification time. Caches would then conclude that nothing has changed,
    // and keep the old file.
    const modified = isError || this.wanted.ttlMs !== undefined ? undefined : lastModified(tagged.mtimeSeconds)
    if (!isError && this.answersConditions(etag, undefined, modified)) return this.reply
    const filename = (!isError && query.get('filename')) || name
    const kind = query.get('download') === 'true' ? 'attachment' : 'inline'
    const type = await this.#typeOf(entry, filename)
    const sentType = this.#isInert ? passiveType(type) : type
    const headers: Record<string, string> = {
      'content-type': sentType,
      'accept-ranges': 'bytes',
      // An unpinned file that is inlined in its CID may be sent with a harmless media type instead of its real one.
      // Forbid caching in that case, because the file gets its real type once it is pinned.
      'cache-control': sentType === type ? this.cacheControl() : 'no-store',
      etag,
      ...this.#pathHeaders
    }
    if (modified !== undefined) headers['last-modified'] = modified
    if (filename !== '' || kind !== 'inline')
      headers['content-disposition'] = contentDisposition(kind, filename || `${entry.cid}`)
    const { blocks, ...file } = entry
    const known = { file, headers, pathHeaders: this.#pathHeaders, parents: blocks.guard?.parents() ?? [] }
    if (this.#key !== undefined && rewritten === undefined) this.#caches.files.add(this.#key, known)
    return await sendFile(this, known, isError ? rewritten : undefined)
  }

  /**
   * Unless the name tells the media type, it is detected from the first block of content alone. Apart from that block,
   * a range request then needs no content from outside its range.
   */
  async #typeOf(file: OpenFile, name: string): Promise<string> {
    // As in Kubo, a symbolic link is not followed.
    const named = file.isSymlink ? 'inode/symlink' : mediaTypeOfName(name)
    if (named !== undefined || file.links.length === 0) return named ?? mediaTypeOf(name, file.data)
    const key = `${cidText(file.cid)} ${extensionOf(name)}`
    const type = this.#caches.types.get(key) ?? mediaTypeOf(name, await firstPieceOf(file), file.size)
    this.#caches.types.add(key, type, 2 * (key.length + type.length))
    return type
  }

  /** Sends the `index.html` of a directory, or a list of its entries. */
  async #sendDirectory(version: Version, at: readonly string[], rewritten?: number): Promise<FastifyReply> {
    const { cid } = version
    const { start, names, hasOwnHost } = this.wanted
    const { path, search, query, isDirectoryPath } = this.wanted.address
    // Redirect to the URL with a trailing slash, except for `go get`, which reads the page at the exact URL of a
    // module.
    if (!isDirectoryPath && !(hasOwnHost && names.length === 0) && query.get('go-get') !== '1') {
      // Keep only one leading slash, because `//` would make the browser treat the first segment as a host name.
      return this.reply.redirect(`/${path.replace(/^[/\\]+/, '')}/${search}`, 301)
    }
    const index = await this.#indexOf(cid, at)
    if (index !== undefined) return this.#sendFile(index, 'index.html', version, rewritten)
    const etag = `"DirIndex-${PAGE_VERSION}_CID-${cid}"`
    if (this.answersConditions(etag, FOR_A_WEEK)) return this.reply
    const describer = new EntryDescriber(this.blocks, this.signal)
    const listing = {
      path: [start, ...names].join('/'),
      // Under `/ipfs/…` or `/ipns/…`, use relative links. A proxy may have removed a prefix from the path, and absolute
      // links would lack that prefix. Content that has its own host name has no such prefix, so it gets absolute links.
      linkBase: hasOwnHost
        ? `/${names
            .filter((name) => name !== '')
            .map((name) => `${escapeName(name)}/`)
            .join('')}`
        : './',
      cid: cid.toString(),
      hasParent: names.length > 0,
      isForPerson: acceptedTypes(this.request.raw).includes('text/html'),
      entries: describer.describe(entriesOf(cid, this.blocks, this.signal))
    }
    const html = await directoryPage(listing, this.blocks.allowance)
    if (describer.hasTimedOut && !listing.isForPerson)
      throw new ApiError('ipfs-timeout', 'the listing cannot tell files from folders, because a block did not arrive')
    // An entry that could not be read may be a folder whose link lacks its slash, so such a page must not be cached.
    return this.sendPage(describer.hasFailed ? undefined : etag, html)
  }

  /**
   * Opens the `index.html` of a directory. Returns undefined if there is none.
   *
   * @param at - the path of the directory, for the deny list check
   */
  async #indexOf(directory: CID, at: readonly string[]): Promise<OpenFile | undefined> {
    const cid = await findEntry(directory, 'index.html', this.blocks)
    if (cid === undefined) return undefined
    this.#refuse([...at, 'index.html'])
    const entry = await openEntry(cid, this.blocks)
    return entry.type === 'file' ? entry : undefined
  }
}

/** Creates a `catch` handler that returns `instead()` if the path does not exist, and rethrows any other error. */
const ifMissing =
  <T>(instead: () => T) =>
  (error: unknown): T => {
    if (codeOf(error) !== 'content-not-found') throw error
    return instead()
  }

/** Returns the content of the first block that has any, up to `SNIFFED_BYTES`. */
export async function firstPieceOf(file: OpenFile): Promise<Uint8Array> {
  for await (const piece of contentOf(file, { length: Math.min(file.size, SNIFFED_BYTES) })) return piece
  return new Uint8Array(0)
}
