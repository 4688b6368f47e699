/**
 * The HTTP gateway: shows browsers and other clients the content that the cluster holds. It has a port of its own, so that a page that it serves cannot use
 * the API. It does not fetch other content from the public IPFS network. Created by `agent/listeners/endpoints.ts`.
 *
 * @see https://specs.ipfs.tech/http-gateways/
 */

import type { Logger } from '@quorate/base'
import { errorMessage, Turns, threadTurns } from '@quorate/base'
import { ApiError, decodeText, RouteNotFoundError } from '@quorate/client/api'
import {
  ByteCache,
  cidText,
  contentOf,
  isSymlink,
  type NodeCache,
  type OpenFile,
  type ReadableBlocks,
  readableBlocks
} from '@quorate/ipfs/dag'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { ObjectNode, UnixFSDirectory, UnixFSEntry } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import type { HttpApiSection } from '../../config/sections/api.ts'
import { codeOf, type ErrorResponse, errorResponse as restErrorResponse } from '../../http/error-response.ts'
import { mayBeForwarded } from '../../http/forwarded.ts'
import { type EndpointContext, HttpListener } from '../../http/http-listener.ts'
import { type Gated, holdDuringStart, requestSignal } from '../../http/start-gate.ts'
import type { AccessTokens } from '../../ports.ts'
import { headersOf } from '../rest/route-server.ts'
import { answerBytes } from '../rest/stream-answer.ts'
import { contentDisposition, entityBytes, FOR_A_WEEK, FOREVER, isCached, rangeOf } from './answer.ts'
import { answerSignal } from './answer-signal.ts'
import { carFile } from './car.ts'
import { directoryPage, PAGE_VERSION, type PageEntry } from './directory-page.ts'
import { endWith, piecesFor } from './file-body.ts'
import { assertHeld, type HeldContentComponents, isOnThisNode } from './held-content.ts'
import { mediaTypeOf, mediaTypeOfName, SNIFFED_BYTES } from './media-type.ts'
import { findRedirect, MAX_REDIRECTS_BYTES, type Redirect } from './redirects-file.ts'
import { type ContentRequest, readContentRequest, subdomainHost, uriTarget } from './request.ts'
import { type SmallAnswer, SmallAnswers } from './small-answers.ts'
import { tarFile } from './tar.ts'

const MAX_PAGE_ENTRIES = 10_000
/** Limit of the names together. A few blocks can be a directory with any number of names of a megabyte each. */
const MAX_PAGE_CHARACTERS = 2_000_000
const ENTRIES_PER_TURN = 500
/** After this time, a block that could not be found may have arrived. */
const RETRY_SECONDS = '10'
/** A pin needs several turns of the event loop, and waits for the answers of each. */
const ANSWERS_PER_TURN = 2
const NODE_CACHE_BYTES = 32 * 1024 * 1024
const TYPE_CACHE_BYTES = 1024 * 1024

/** What requests have learned about content, which never changes. It is used only after the check that the cluster holds the root. */
interface Caches {
  readonly nodes: NodeCache
  /** The media types that the first bytes of files have shown, by entity tag. */
  readonly types: ByteCache<string>
  readonly answers: SmallAnswers
}

let unixfs: Promise<typeof import('@quorate/ipfs/unixfs')> | undefined

/** The library is large, so the first request loads it. Each `import` would resolve the name again. */
function loadUnixfs(): NonNullable<typeof unixfs> {
  unixfs ??= import('@quorate/ipfs/unixfs')
  return unixfs
}

export interface GatewayComponents extends Gated, HeldContentComponents {
  readonly tokens?: AccessTokens
  readonly logger: Logger
}

export function createGateway(parts: GatewayComponents, section: HttpApiSection): HttpListener {
  const endpoint = {
    name: 'the gateway',
    section: 'api.gateway',
    tokens: parts.tokens,
    roleFor: () => 'read' as const,
    errorResponse,
    register: (app: FastifyInstance, context: EndpointContext) => register(app, context, parts)
  }
  return new HttpListener(endpoint, section, parts.logger)
}

/** Errors are plain text, because people read them in a browser. */
function errorResponse(error: unknown): ErrorResponse {
  const { status, code } = restErrorResponse(error)
  return {
    status,
    code,
    headers: {
      'Content-Type': 'text/plain; charset=utf-8',
      'Cache-Control': 'no-store',
      ...(status === 503 || status === 504 ? { 'Retry-After': RETRY_SECONDS } : {})
    },
    body: `${errorMessage(error)}\n`
  }
}

function register(app: FastifyInstance, { stopping, report }: EndpointContext, parts: GatewayComponents): void {
  holdDuringStart(app, parts, () => 'role')
  const caches: Caches = {
    nodes: new ByteCache(NODE_CACHE_BYTES),
    types: new ByteCache(TYPE_CACHE_BYTES),
    answers: new SmallAnswers()
  }
  const turns = new Turns(ANSWERS_PER_TURN)
  app.route({
    method: ['GET', 'HEAD'],
    url: '/*',
    handler: async (request, reply) => {
      stopping.throwIfAborted()
      const target = uriTarget(request.raw)
      if (target !== undefined) return await reply.redirect(target, 301)
      const wanted = readContentRequest(request.raw)
      if (wanted === undefined) throw new RouteNotFoundError()
      const signal =
        reply.raw.socket === null
          ? requestSignal(reply, stopping, parts)
          : answerSignal(reply.raw, parts.start === undefined ? [stopping] : [stopping, parts.start.interrupted()])
      const answer = new Answer(parts, caches, request, reply, wanted, signal)
      try {
        await turns.next()
        return await answer.send()
      } catch (error) {
        if (!reply.sent) throw error
        // The answer has begun. The client notices that it is not complete.
        report(request, error)
        reply.raw.destroy()
        return reply
      }
    }
  })
}

/** The answer to one request. */
class Answer {
  readonly #parts: GatewayComponents
  readonly #caches: Caches
  readonly #request: FastifyRequest
  readonly #reply: FastifyReply
  readonly #wanted: ContentRequest
  readonly #signal: AbortSignal
  readonly #blocks: ReadableBlocks
  /** Set if the answer may be kept. */
  readonly #key: string | undefined
  /** The headers that say how the content was found. */
  #pathHeaders: Readonly<Record<string, string>> = {}

  constructor(
    parts: GatewayComponents,
    caches: Caches,
    request: FastifyRequest,
    reply: FastifyReply,
    wanted: ContentRequest,
    signal: AbortSignal
  ) {
    this.#parts = parts
    this.#request = request
    this.#reply = reply
    this.#wanted = wanted
    this.#signal = signal
    this.#blocks = readableBlocks(parts.connector, signal, caches.nodes)
    this.#caches = caches
    this.#key = SmallAnswers.keyOf(request.raw, wanted)
  }

  async send(): Promise<FastifyReply> {
    const { root, names, form, isSubdomain, isDirectoryPath } = this.#wanted
    const { host = '', 'service-worker': worker, 'cache-control': cacheControl = '' } = this.#request.headers
    if (worker === 'script' && !isSubdomain && names.length === 0 && !isDirectoryPath)
      throw new ApiError('bad-request', 'a service worker cannot be registered for all content of the gateway')
    // A proxy on this machine may call it `localhost`, while the browser is elsewhere.
    const isLocal = /^localhost(?::\d+)?$/i.test(host) && !mayBeForwarded(this.#request.raw)
    if (form === 'file' && !isSubdomain && isLocal) return this.#redirectToSubdomain(host)
    if (/\bonly-if-cached\b/i.test(cacheControl) && !(await isOnThisNode(this.#parts, root, this.#signal)))
      return this.#reply.code(412).send()
    await assertHeld(this.#parts, root, this.#signal)
    const known = this.#key === undefined ? undefined : this.#caches.answers.get(this.#key)
    if (known !== undefined) return this.#sendAtOnce(200, known)
    let path: readonly CID[]
    const above: CID[] = []
    try {
      path = await this.#walk(names, form === 'car' ? above : undefined)
    } catch (error) {
      const redirect =
        isSubdomain && form === 'file' && codeOf(error) === 'content-not-found' ? await this.#redirectRule() : undefined
      if (redirect === undefined) throw error
      return this.#followRule(redirect)
    }
    const cid = path.at(-1)!
    this.#pathHeaders = {
      'x-ipfs-path': ['', 'ipfs', cidText(root), ...names.map(encodeURIComponent)].join('/'),
      'x-ipfs-roots': path.map(cidText).join(',')
    }
    this.#reply.headers(this.#pathHeaders)
    if (form !== 'file' && !this.#wanted.query.has('format')) {
      // Caches must not confuse the forms, which have the same address.
      const [address, search] = this.#request.raw.url!.split('?', 2)
      this.#reply.header('Content-Location', `${address}?${search ? `${search}&` : ''}format=${form}`)
    }
    if (form === 'raw') return this.#sendBlock(cid)
    if (form === 'car') return this.#sendCar(cid, above)
    const { exporter, openEntry } = await loadUnixfs()
    if (form === 'tar')
      return this.#sendTar(await exporter(cid, this.#blocks, { signal: this.#signal }), names.at(-1) ?? cid.toString())
    const entry = await openEntry(cid, this.#blocks)
    return entry.type === 'directory' ? this.#sendDirectory(cid) : this.#sendFile(entry, names.at(-1) ?? '')
  }

  #redirectToSubdomain(host: string): FastifyReply {
    const { root, names, isDirectoryPath, query } = this.#wanted
    const path = `/${names.map(encodeURIComponent).join('/')}${isDirectoryPath && names.length > 0 ? '/' : ''}`
    const search = query.size === 0 ? '' : `?${query}`
    return this.#reply.redirect(`${this.#request.protocol}://${subdomainHost(root, host)}${path}${search}`, 301)
  }

  /** The rule of the site for a path that does not exist. @throws {Error} if the file is invalid */
  async #redirectRule(): Promise<Redirect | undefined> {
    const { root, names } = this.#wanted
    const { exporter } = await loadUnixfs()
    let file: UnixFSEntry
    try {
      file = await exporter(`${root}/_redirects`, this.#blocks, { signal: this.#signal })
    } catch (error) {
      if ((error as Error).name === 'NotFoundError') return undefined
      throw error
    }
    if (file.type === 'directory' || file.type === 'object') return undefined
    if (file.size > MAX_REDIRECTS_BYTES) throw new Error(`_redirects has more than ${MAX_REDIRECTS_BYTES} bytes`)
    const parts: Uint8Array[] = []
    for await (const part of contentOf(file, { signal: this.#signal })) parts.push(part)
    return findRedirect(decodeText(Buffer.concat(parts)), `/${names.join('/')}`)
  }

  async #followRule({ status, to }: Redirect): Promise<FastifyReply> {
    // A header can only have ASCII.
    if (status >= 300 && status < 400)
      return this.#reply.redirect(to.replace(/[^\x21-\x7e]+/gu, encodeURIComponent), status)
    const names = decodeURIComponent(to.split(/[?#]/, 1)[0]!)
      .split('/')
      .filter((name) => name !== '')
    const { openEntry } = await loadUnixfs()
    const cid = (await this.#walk(names)).at(-1)!
    const entry = await openEntry(cid, this.#blocks)
    const page = entry.type === 'directory' ? await this.#indexOf(cid) : entry
    if (page === undefined) throw new Error(`_redirects leads to ${to}, which is not a page`)
    return this.#sendFile(page, names.at(-1) ?? 'index.html', status)
  }

  /**
   * The nodes from the root to the content.
   *
   * @param needed - receives each block that is read on the way, also the shards of large directories. The cache is not used then
   * @throws {ApiError} if there is no such path
   */
  async #walk(names: readonly string[], needed?: CID[]): Promise<readonly CID[]> {
    const { root } = this.#wanted
    const { followPath } = await loadUnixfs()
    const get = (cid: CID): AsyncGenerator<Uint8Array> => {
      needed?.push(cid)
      return this.#blocks.get(cid)
    }
    const blocks = needed === undefined ? this.#blocks : { get }
    try {
      return await followPath(root, names, blocks)
    } catch (cause) {
      this.#signal.throwIfAborted()
      if (codeOf(cause) !== 'internal') throw cause
      throw new ApiError('content-not-found', `no link named ${JSON.stringify(names.join('/'))} under ${root}`, {
        cause
      })
    }
  }

  async #sendBlock(cid: CID): Promise<FastifyReply> {
    const etag = `"${cid}.raw"`
    if (isCached(this.#request.raw, etag)) return this.#notModified(etag)
    const bytes = await this.#blocks.read(cid)
    return this.#reply
      .headers({
        'Content-Type': 'application/vnd.ipld.raw',
        'Content-Disposition': contentDisposition('attachment', this.#wanted.query.get('filename') ?? `${cid}.bin`),
        'Content-Length': String(bytes.length),
        'X-Content-Type-Options': 'nosniff',
        'Cache-Control': FOREVER,
        ETag: etag
      })
      .send(this.#request.method === 'HEAD' ? undefined : Buffer.from(bytes))
  }

  async #sendCar(root: CID, above: readonly CID[]): Promise<FastifyReply> {
    const scope = this.#wanted.query.get('dag-scope') ?? 'all'
    if (!['block', 'entity', 'all'].includes(scope))
      throw new ApiError('bad-request', `dag-scope ${JSON.stringify(scope.slice(0, 40))} is none of block, entity, all`)
    const version = this.#wanted.query.get('car-version') ?? '1'
    if (version !== '1')
      throw new ApiError('bad-request', `CAR version ${version.slice(0, 40)} is not supported: use 1`)
    const range = this.#wanted.query.get('entity-bytes')
    // The number changes whenever the choice of blocks does, so that caches do not keep other files.
    const etag = `W/"${root}.car2.${range === null ? scope : `bytes.${encodeURIComponent(range)}`}"`
    if (isCached(this.#request.raw, etag)) return this.#notModified(etag)
    const { exporter } = await loadUnixfs()
    const entry =
      range !== null || scope === 'entity' ? await exporter(root, this.#blocks, { signal: this.#signal }) : undefined
    const isFile = entry !== undefined && entry.type !== 'directory' && entry.type !== 'object'
    const bytes = range === null ? undefined : entityBytes(range, isFile ? Number(entry.size) : 0)
    if (range !== null && bytes === undefined)
      throw new ApiError('bad-request', `entity-bytes ${JSON.stringify(range.slice(0, 40))} is not <from>:<to>`)
    const isSharded = entry?.type === 'directory' && entry.unixfs.type === 'hamt-sharded-directory'
    const links = isSharded ? 'shards' : isFile || (scope === 'all' && range === null) ? 'all' : 'none'
    const headers = {
      'Content-Type': 'application/vnd.ipld.car; version=1; order=dfs; dups=n',
      'Content-Disposition': contentDisposition('attachment', this.#wanted.query.get('filename') ?? `${root}.car`),
      'X-Content-Type-Options': 'nosniff',
      'Cache-Control': FOREVER,
      ETag: etag
    }
    return this.#stream(
      200,
      headers,
      carFile({ root, above, links, bytes: isFile ? bytes : undefined }, (cid) => this.#blocks.read(cid))
    )
  }

  async #sendTar(entry: UnixFSEntry, name: string): Promise<FastifyReply> {
    const etag = `W/"${entry.cid}.x-tar"`
    if (isCached(this.#request.raw, etag)) return this.#notModified(etag)
    const headers = {
      'Content-Type': 'application/x-tar',
      'Content-Disposition': contentDisposition('attachment', this.#wanted.query.get('filename') ?? `${name}.tar`),
      'X-Content-Type-Options': 'nosniff',
      'Cache-Control': FOREVER,
      ETag: etag
    }
    return this.#stream(200, headers, tarFile(entry, name, this.#blocks, this.#signal))
  }

  /** @param rewritten - the status of a page that a rule of the site sends instead */
  async #sendFile(entry: OpenFile | ObjectNode, name: string, rewritten?: number): Promise<FastifyReply> {
    const { query } = this.#wanted
    if (entry.type === 'object') {
      throw new ApiError(
        'bad-request',
        `${entry.cid} is neither a file nor a directory: add ?format=raw to get its block`
      )
    }
    const etag = `"${cidText(entry.cid)}"`
    const isError = rewritten !== undefined && rewritten !== 200
    if (!isError && isCached(this.#request.raw, etag)) return this.#notModified(etag)
    const size = Number(entry.size)
    const range = isError ? undefined : rangeOf(this.#request.raw, size, etag)
    if (range === 'unsatisfiable') return this.#reply.code(416).header('Content-Range', `bytes */${size}`).send()
    const { start, length } = range ?? { start: 0, length: size }
    const filename = query.get('filename') ?? name
    const kind = query.get('download') === 'true' ? 'attachment' : 'inline'
    const isHead = this.#request.method === 'HEAD'
    const content = (offset: number, count: number) => contentOf(entry, { offset, length: count, signal: this.#signal })
    const sniffedBytes = Math.min(size, SNIFFED_BYTES)
    // An answer without a body reads a block too, so that it fails if the content is not there.
    const [from, count] = isHead ? [0, sniffedBytes] : [start, length]
    const chunks = entry.bytes === undefined ? content(from, count) : undefined
    await using _chunks = chunks
    const first: Uint8Array =
      entry.bytes?.subarray(from, from + count) ?? (await chunks?.next())?.value ?? new Uint8Array()
    // As in Kubo, a link is not followed.
    let type = isSymlink(entry) ? 'inode/symlink' : (mediaTypeOfName(filename) ?? this.#caches.types.get(etag))
    if (type === undefined && (isHead || (start === 0 && length >= sniffedBytes))) type = mediaTypeOf(filename, first)
    else if (type === undefined) {
      type = mediaTypeOf(filename, await firstOf(content(0, sniffedBytes)))
      this.#caches.types.add(etag, type, 2 * type.length)
    }
    const headers: Record<string, string> = {
      'content-type': type,
      'content-length': String(length),
      'accept-ranges': 'bytes',
      'cache-control': FOREVER,
      etag
    }
    if (filename !== '' || kind !== 'inline')
      headers['content-disposition'] = contentDisposition(kind, filename || `${entry.cid}`)
    if (range !== undefined) headers['content-range'] = `bytes ${start}-${start + length - 1}/${size}`
    const status = range === undefined ? (rewritten ?? 200) : 206
    if (isHead) return this.#reply.headers(headers).code(status).send()
    if (chunks !== undefined && first.length < length)
      return await this.#stream(status, headers, piecesFor(this.#reply.raw, first, chunks))
    const answer = { headers: Object.assign(headers, this.#pathHeaders), body: first }
    // The memory of other pieces is used again.
    if (this.#key !== undefined && rewritten === undefined && entry.bytes !== undefined)
      this.#caches.answers.add(this.#key, answer)
    return this.#sendAtOnce(status, answer)
  }

  #sendAtOnce(status: number, { headers, body }: SmallAnswer): FastifyReply {
    // The access log reads the length from the reply.
    const reply = this.#reply.header('content-length', body.length).hijack()
    endWith(reply.raw.writeHead(status, Object.assign(headersOf(reply), headers)), body)
    return reply
  }

  /** Sends the `index.html` of a directory, or a list of its entries. */
  async #sendDirectory(cid: CID): Promise<FastifyReply> {
    const { root, names, isDirectoryPath, isSubdomain, query } = this.#wanted
    if (!isDirectoryPath && !(isSubdomain && names.length === 0)) {
      const path = (this.#request.raw.url ?? '/').split('?', 1)[0]!
      // One slash at the beginning, because two would be the beginning of a host name.
      return this.#reply.redirect(`/${path.replace(/^[/\\]+/, '')}/${query.size === 0 ? '' : `?${query}`}`, 301)
    }
    const index = await this.#indexOf(cid)
    if (index !== undefined) return this.#sendFile(index, 'index.html')
    const etag = `"DirIndex-${PAGE_VERSION}_CID-${cid}"`
    if (isCached(this.#request.raw, etag)) return this.#notModified(etag)
    const { exporter } = await loadUnixfs()
    const directory = (await exporter(cid, this.#blocks, { signal: this.#signal })) as UnixFSDirectory
    const entries: PageEntry[] = []
    let characters = 0
    let isCut = false
    const listed = directory.entries({ length: MAX_PAGE_ENTRIES + 1, signal: this.#signal })
    for await (const { name, size } of threadTurns.pace(listed, ENTRIES_PER_TURN)) {
      isCut = entries.length === MAX_PAGE_ENTRIES || characters > MAX_PAGE_CHARACTERS
      if (isCut) break
      entries.push({ name, size })
      characters += name.length
    }
    const page = directoryPage({
      path: ['', 'ipfs', root.toString(), ...names].join('/'),
      cid: directory.cid.toString(),
      hasParent: names.length > 0,
      entries,
      isCut
    })
    return this.#reply
      .headers({ 'Content-Type': 'text/html; charset=utf-8', 'Cache-Control': FOR_A_WEEK, ETag: etag })
      .send(this.#request.method === 'HEAD' ? undefined : Buffer.from(page))
  }

  async #indexOf(directory: CID): Promise<OpenFile | undefined> {
    const { followPath, openEntry } = await loadUnixfs()
    try {
      const path = await followPath(directory, ['index.html'], this.#blocks)
      const entry = await openEntry(path.at(-1)!, this.#blocks)
      return entry.type === 'directory' || entry.type === 'object' ? undefined : entry
    } catch (error) {
      if ((error as Error).name === 'NotFoundError') return undefined
      throw error
    }
  }

  #notModified(etag: string): FastifyReply {
    return this.#reply.code(304).header('ETag', etag).send()
  }

  async #stream(
    status: number,
    headers: Readonly<Record<string, string>>,
    chunks: AsyncIterable<Uint8Array>
  ): Promise<FastifyReply> {
    const reply = this.#reply
    reply.headers(headers).code(status)
    if (this.#request.method === 'HEAD') return reply.send()
    const start = (): void => {
      reply.hijack()
      reply.raw.writeHead(status, headersOf(reply))
    }
    await answerBytes(reply.raw, start, chunks, this.#signal)
    return reply
  }
}

async function firstOf(chunks: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  for await (const chunk of chunks) return chunk
  return new Uint8Array(0)
}
