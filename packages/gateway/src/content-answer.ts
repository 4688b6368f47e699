/** Follows the path of a request, and sends the file or directory at its end. Other forms are passed on. Called by `gateway.ts`. */

import { escapeName } from '@quorate/base/byte-names'
import { ApiError, decodeText } from '@quorate/client/api'
import { codeOf, headersOf } from '@quorate/http'
import {
  type ByteCache,
  cidText,
  contentOf,
  inlineBytes,
  isSymlink,
  type NodeCache,
  type OpenFile,
  type ReadableBlocks
} from '@quorate/ipfs/dag'
import type { FastifyReply } from 'fastify'
import type { ObjectNode, UnixFSDirectory } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import { contentDisposition, FOR_A_WEEK, INERT_HEADERS, rangeOf } from './answer.ts'
import { conditionalStatus, lastModified } from './conditions.ts'
import { directoryPage, PAGE_VERSION } from './directory-page.ts'
import { formatOfCodec, notConvertible, sendDocument } from './documents.ts'
import { sendCar, sendRaw, sendTar } from './downloads.ts'
import { quoted } from './errors.ts'
import { endWith, piecesFor } from './file-body.ts'
import { extensionOf, hasType, mediaTypeOf, mediaTypeOfName, passiveType, SNIFFED_BYTES } from './media-type.ts'
import { findRule, locationOf, MAX_REDIRECTS_BYTES, pagesOf, type Rule } from './redirects-file.ts'
import { type ContentRequest, refuseBelow } from './request.ts'
import { Responder } from './responder.ts'
import { type SmallAnswer, SmallAnswers } from './small-answers.ts'
import { loadUnixfs, type Walked, walk } from './walk.ts'

/** What requests have learned about content, which never changes. It is used only after the check that the cluster holds the root. */
export interface Caches {
  readonly nodes: NodeCache
  /** The media types that the first bytes of files have shown, by CID and extension. */
  readonly types: ByteCache<string>
  readonly answers: SmallAnswers
}

/** The file or directory whose CID and time tell a cache which version it has. */
type Version = Pick<OpenFile, 'cid' | 'mtimeSeconds'>

export class ContentAnswer extends Responder {
  readonly #caches: Caches
  /** Set if the answer may be kept. */
  readonly #key: string | undefined
  /** The headers that say how the content was found. */
  #pathHeaders: Readonly<Record<string, string>> = {}
  /** Set for content that anybody can have made. It is not a site, and browsers must not run it. */
  #isInert = false

  constructor(
    caches: Caches,
    reply: FastifyReply,
    wanted: ContentRequest,
    blocks: ReadableBlocks,
    signal: AbortSignal
  ) {
    super(reply, wanted, blocks, signal)
    this.#caches = caches
    // The answer for content inside its CID changes when that is pinned or unpinned.
    this.#key = inlineBytes(wanted.root) === undefined ? SmallAnswers.keyOf(reply.request.raw, wanted) : undefined
  }

  /** @param isStored - see `isStored` in `held-content.ts` */
  async send(isStored: () => Promise<boolean>): Promise<FastifyReply> {
    const known = this.#key === undefined ? undefined : this.#caches.answers.get(this.#key)
    if (known !== undefined) return this.#sendAtOnce(200, known)
    const { root, base, names, start, hasOwnHost, address } = this.wanted
    const { form } = address
    // The list may have changed while the request waited, and this answer may be kept.
    this.#refuse(names)
    // The other forms have fixed types, which browsers do not run.
    this.#isInert = form === 'file' && !(await isStored())
    if (this.#isInert) this.reply.headers(INERT_HEADERS)
    const above: CID[] = []
    let walked: Walked
    try {
      const blocks = form === 'car' ? noting(this.blocks, above) : this.blocks
      walked = await walk(root, base.length === 0 ? names : [...base, ...names], blocks, this.signal)
    } catch (error) {
      const hasRules = hasOwnHost && form === 'file' && !this.#isInert && codeOf(error) === 'content-not-found'
      const rule = hasRules ? await this.#redirectRule() : undefined
      if (rule === undefined) throw error
      return this.#followRule(rule)
    }
    const cid = walked.path.at(-1)!
    // Some answers, such as 304, do not read it.
    this.blocks.guard?.check(cid)
    this.#pathHeaders = {
      'x-ipfs-path': [start, ...names.map(escapeName)].join('/') + (address.isDirectoryPath ? '/' : ''),
      'x-ipfs-roots': walked.path.map(cidText).join(',')
    }
    this.reply.headers(this.#pathHeaders)
    if (form !== 'file' && !address.query.has('format')) {
      // Caches must not confuse the forms, which have the same address.
      const others = address.search
        .slice(1)
        .split('&')
        .filter((pair) => pair !== '' && !new URLSearchParams(pair).has('format'))
      this.reply.header('Content-Location', `${address.path}?${[...others, `format=${form}`].join('&')}`)
    }
    if (form === 'raw') return sendRaw(this, cid)
    if (form === 'car') return sendCar(this, cid, above)
    if (walked.isInside)
      throw new ApiError(
        'bad-request',
        `${quoted(names.join('/'))} is a value inside ${cid}, and not a link: ask for that CID`,
        { status: 501 }
      )
    if (form === 'tar') return sendTar(this, cid, names.at(-1) ?? cid.toString())
    if (formatOfCodec(cid.code) !== undefined) return sendDocument(this, cid)
    // A file may contain plain JSON or CBOR.
    if (form === 'dag-json' || form === 'dag-cbor') throw notConvertible(cid, form)
    const { openEntry } = await loadUnixfs()
    const entry = await openEntry(cid, this.blocks)
    if (entry.type === 'directory') return this.#sendDirectory(entry, names)
    return this.#sendFile(entry, names.at(-1) ?? base.at(-1) ?? '', { ...entry, cid })
  }

  /** The rule of the site for a path that does not exist. @throws {Error} if the file is invalid */
  async #redirectRule(): Promise<Rule | undefined> {
    const { base, names } = this.wanted
    const { exporter } = await loadUnixfs()
    const cid = await this.#find([...base, '_redirects']).catch(ifMissing(() => undefined))
    if (cid === undefined) return undefined
    const file = await exporter(cid, this.blocks, { signal: this.signal })
    if (file.type === 'directory' || file.type === 'object') return undefined
    if (file.size > MAX_REDIRECTS_BYTES)
      throw new Error(`could not parse _redirects: the redirects file size cannot exceed ${MAX_REDIRECTS_BYTES} bytes`)
    const parts: Uint8Array[] = []
    for await (const part of contentOf(file, { signal: this.signal })) parts.push(part)
    return findRule(
      decodeText(Buffer.concat(parts)),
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
    const entry = await (await loadUnixfs()).openEntry(cid, this.blocks)
    if (entry.type !== 'directory') {
      const otherName = status === 200 ? (names.at(-1) ?? '') : 'index.html'
      return this.#sendFile(
        entry,
        hasType(path) ? path.slice(path.lastIndexOf('/') + 1) : otherName,
        { ...entry, cid },
        status
      )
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
    return (await walk(this.wanted.root, names, this.blocks, this.signal)).path.at(-1)!
  }

  /**
   * @param tagged - the node that the address names, which is the directory for its `index.html`
   * @param rewritten - the status of a page that a rule of the site sends instead
   */
  async #sendFile(
    entry: OpenFile | ObjectNode,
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
    // A name may later point to a file with the same or an earlier time, which a cache would take for the one that it has.
    const modified = isError || this.wanted.ttlMs !== undefined ? undefined : lastModified(tagged.mtimeSeconds)
    const instead = isError ? undefined : conditionalStatus(this.request.raw, etag, modified)
    if (instead !== undefined) return instead === 304 ? this.notModified(etag) : this.reply.code(instead).send()
    const size = Number(entry.size)
    const range = isError ? undefined : rangeOf(this.request.raw, size, etag, modified)
    if (range === 'unsatisfiable') return this.unsatisfiable(size)
    const { start, length } = range ?? { start: 0, length: size }
    const filename = (!isError && query.get('filename')) || name
    const kind = query.get('download') === 'true' ? 'attachment' : 'inline'
    const isHead = this.request.method === 'HEAD'
    const content = (offset: number, count: number) => contentOf(entry, { offset, length: count, signal: this.signal })
    const sniffedBytes = Math.min(size, SNIFFED_BYTES)
    // An answer without a body reads a block too, so that it fails if the content is not there.
    const [from, count] = isHead ? [0, sniffedBytes] : [start, length]
    const chunks = entry.bytes === undefined ? content(from, count) : undefined
    await using _chunks = chunks
    const first: Uint8Array =
      entry.bytes?.subarray(from, from + count) ?? (await chunks?.next())?.value ?? new Uint8Array()
    // As in Kubo, a link is not followed.
    let type = isSymlink(entry) ? 'inode/symlink' : mediaTypeOfName(filename)
    if (type === undefined && from === 0 && count >= sniffedBytes) type = mediaTypeOf(filename, first, size)
    else if (type === undefined) {
      const key = `${cidText(entry.cid)} ${extensionOf(filename)}`
      type = this.#caches.types.get(key)
      if (type === undefined) {
        type = mediaTypeOf(filename, entry.bytes ?? (await firstOf(content(0, sniffedBytes))), size)
        this.#caches.types.add(key, type, 2 * (key.length + type.length))
      }
    }
    const sentType = this.#isInert ? passiveType(type) : type
    const headers: Record<string, string> = {
      'content-type': sentType,
      'content-length': String(length),
      'accept-ranges': 'bytes',
      // A pin gives the file its own type.
      'cache-control': sentType === type ? this.cacheControl() : 'no-store',
      etag
    }
    if (modified !== undefined) headers['last-modified'] = modified
    if (filename !== '' || kind !== 'inline')
      headers['content-disposition'] = contentDisposition(kind, filename || `${entry.cid}`)
    if (range !== undefined) headers['content-range'] = `bytes ${start}-${start + length - 1}/${size}`
    const status = range === undefined ? (rewritten ?? 200) : 206
    if (isHead) return this.reply.headers(headers).code(status).send()
    if (chunks !== undefined && first.length < length)
      return await this.stream(status, headers, piecesFor(this.reply.raw, first, chunks))
    const answer = { headers: Object.assign(headers, this.#pathHeaders), body: first }
    // The memory of other pieces is used again.
    if (this.#key !== undefined && rewritten === undefined && entry.bytes !== undefined)
      this.#caches.answers.add(this.#key, answer)
    return this.#sendAtOnce(status, answer)
  }

  #sendAtOnce(status: number, { headers, body }: SmallAnswer): FastifyReply {
    // The access log reads the length from the reply.
    const reply = this.reply.header('content-length', body.length).hijack()
    endWith(reply.raw.writeHead(status, Object.assign(headersOf(reply), headers)), body)
    return reply
  }

  /** Sends the `index.html` of a directory, or a list of its entries. */
  async #sendDirectory(version: Version, at: readonly string[], rewritten?: number): Promise<FastifyReply> {
    const { cid } = version
    const { start, names, hasOwnHost } = this.wanted
    const { path, search, query, isDirectoryPath } = this.wanted.address
    // `go get` reads the page at the address of a module.
    if (!isDirectoryPath && !(hasOwnHost && names.length === 0) && query.get('go-get') !== '1') {
      // One slash at the beginning, because two would be the beginning of a host name.
      return this.reply.redirect(`/${path.replace(/^[/\\]+/, '')}/${search}`, 301)
    }
    const index = await this.#indexOf(cid, at)
    if (index !== undefined) return this.#sendFile(index, 'index.html', version, rewritten)
    const etag = `"DirIndex-${PAGE_VERSION}_CID-${cid}"`
    if (this.isCached(etag)) return this.notModified(etag, FOR_A_WEEK)
    const { exporter } = await loadUnixfs()
    const directory = (await exporter(cid, this.blocks, { signal: this.signal })) as UnixFSDirectory
    const listing = {
      path: [start, ...names].join('/'),
      // A proxy may have removed the beginning of a path, but not on the host of a site.
      linkBase: hasOwnHost
        ? `/${names
            .filter((name) => name !== '')
            .map((name) => `${escapeName(name)}/`)
            .join('')}`
        : './',
      cid: directory.cid.toString(),
      hasParent: names.length > 0,
      entries: directory.entries({ signal: this.signal })
    }
    return this.sendPage(etag, await directoryPage(listing, this.blocks.allowance))
  }

  /** @param at - the path of the directory */
  async #indexOf(directory: CID, at: readonly string[]): Promise<OpenFile | undefined> {
    const { followPath, openEntry } = await loadUnixfs()
    try {
      const path = await followPath(directory, ['index.html'], this.blocks)
      this.#refuse([...at, 'index.html'])
      const entry = await openEntry(path.at(-1)!, this.blocks)
      return entry.type === 'directory' || entry.type === 'object' ? undefined : entry
    } catch (error) {
      if ((error as Error).name === 'NotFoundError') return undefined
      throw error
    }
  }
}

/** Adds each block that is read to `needed`, also the shards of large directories. The cache is not used, because it would hide some. */
function noting(blocks: ReadableBlocks, needed: CID[]): ReadableBlocks {
  const read = (cid: CID): Promise<Uint8Array> => {
    needed.push(cid)
    return blocks.read(cid)
  }
  return {
    read,
    async *get(cid) {
      yield await read(cid)
    }
  }
}

/** For `catch`: handles only that a path does not exist. */
const ifMissing =
  <T>(instead: () => T) =>
  (error: unknown): T => {
    if (codeOf(error) !== 'content-not-found') throw error
    return instead()
  }

/** Only the first block decides the type, because a range must not need the blocks around it. */
async function firstOf(chunks: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  for await (const chunk of chunks) return chunk
  return new Uint8Array(0)
}
