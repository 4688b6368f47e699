/** One WebDAV request: the entries that it names, its conditions, and the locks that it must respect. */

import type { IncomingMessage } from 'node:http'
import { posix } from 'node:path'
import { errorMessage } from '@quorate/base'
import { readXml, type Xml } from '@quorate/base/xml'
import { ApiError, BadRequestError, type ContentEntry } from '@quorate/client/api'
import { INERT_HEADERS } from '@quorate/gateway'
import { type Call, callerOf, codeOf, headersOf, type Sender } from '@quorate/http'
import type { TreeEdit } from '@quorate/ipfs'
import type { ClusterPeer, FileLock, FilesApi, LockRequest, TreeVersion } from '@quorate/ports'
import type { FastifyReply } from 'fastify'
import { fileStatOf } from '../../../api/rest/content-listing.ts'
import type { ContentReader, OpenContent } from '../../../api/rest/content-reader.ts'
import { covers } from '../../../state/trees/lock-table.ts'
import { isWithin } from '../folders.ts'
import { type ConditionList, encodePath, LAST_SECOND, parseIf, pathOfUrl, shown } from './headers.ts'

const MAX_XML_BYTES = 64 * 1024
/** The time of an entry that has none: the start of the year 2000. Some clients take 1970 for an error. */
const NO_TIME = 946_684_800
export const XML_HEAD = '<?xml version="1.0" encoding="utf-8"?>\n'
export const XML_TYPE = { 'Content-Type': 'application/xml; charset=utf-8' } as const

export interface DavParts {
  /** The peer as the sender may use it. */
  readonly peer: Pick<ClusterPeer, 'files'>
  readonly owners: Pick<ClusterPeer['owners'], 'get'>
  readonly reader: ContentReader
  readonly call: Pick<Call<never, never, never>, 'sender' | 'signal'>
  readonly reply: FastifyReply
}

/** A denied entry has neither a CID nor content, but can still be moved, replaced and deleted. */
export type Found = ContentEntry & { readonly content?: OpenContent; readonly denial?: unknown }

/** A path that a request changes. With `isWhole`, it is created, removed or replaced with everything below it. */
export interface Target {
  readonly path: string
  readonly isWhole: boolean
}

export const refusal = (status: number, message: string): ApiError =>
  new ApiError(status === 403 ? 'forbidden' : 'bad-request', message, { status })
export const etagOf = ({ cid }: ContentEntry): string => `"${cid}"`
const secondsOf = ({ mtime }: ContentEntry): number | undefined =>
  mtime !== undefined && mtime >= -2_208_988_800 && mtime <= LAST_SECOND ? mtime : undefined
export const dateOf = (entry: ContentEntry): string => new Date(1000 * (secondsOf(entry) ?? NO_TIME)).toUTCString()
export const childOf = ({ children }: Xml, name: string): Xml | undefined =>
  children.find((child) => child.namespace === 'DAV:' && child.name === name)

export class DavRequest {
  readonly parts: DavParts
  readonly raw: IncomingMessage
  readonly files: FilesApi
  readonly sender: Sender | undefined
  readonly signal: AbortSignal
  /** The path in the tree. */
  readonly path: string
  /** What a proxy has removed from the start of the URL's path. */
  readonly prefix: string
  readonly #lists: readonly ConditionList[]
  #version: Promise<string> | undefined

  constructor(parts: DavParts) {
    this.parts = parts
    this.raw = parts.reply.request.raw
    this.sender = parts.call.sender
    this.signal = parts.call.signal
    this.prefix = callerOf(this.raw).prefix ?? ''
    const url = this.raw.url!
    if (/[?&]dc=/.test(url)) throw new BadRequestError('WebDAV serves only the trees of this datacenter')
    this.path = pathOfUrl(url)
    const header = this.header('if')
    this.#lists = header === undefined ? [] : parseIf(header)
    this.files = parts.peer.files.withRights({ lockTokens: this.tokens })
    parts.reply.headers({ ...INERT_HEADERS, 'Cache-Control': 'no-cache' })
  }

  header(name: string): string | undefined {
    return this.raw.headers[name]?.toString()
  }

  /** The lock tokens that the request presents. */
  get tokens(): string[] {
    return this.#lists.flatMap(({ conditions }) =>
      conditions.flatMap(({ kind, value }) => (kind === 'token' ? value : []))
    )
  }

  /** Returns the header `Depth`, which is `infinity` by default. */
  depth<const Depth extends string>(...allowed: Depth[]): Depth {
    const asked =
      this.header('depth')
        ?.toLowerCase()
        .replace(/,\s*noroot$/, '') ?? 'infinity'
    const depth = allowed.find((one) => one === asked)
    if (depth === undefined)
      throw new BadRequestError(`the header Depth must be ${allowed.join(' or ')} here, not ${shown(asked)}`)
    return depth
  }

  /** Returns the URL of an encoded path. */
  href(encoded: string, isFolder = false): string {
    return `${this.prefix}/dav${encoded}${isFolder && encoded !== '/' ? '/' : ''}`
  }

  /** Looks up a path. All look-ups of a request see the same version of the tree, unless they name another. */
  async find(path = this.path, version?: TreeVersion): Promise<Found | undefined> {
    const { reader, reply } = this.parts
    const { signal } = this
    this.#version ??= this.files.resolve('/', { signal })
    const root = version ? `/ipfs/${version.root}` : await this.#version
    const asked = { path: path === '/' ? root : root + path, owner: this.sender?.owner }
    try {
      const content = await reader.open({ ...asked, isStored: true, reads: 'entry', response: reply.raw, signal })
      return { ...(await fileStatOf(content)), content }
    } catch (error) {
      if (codeOf(error) === 'content-denied') return { name: '', cid: '', type: 'unknown', size: 0, denial: error }
      if (codeOf(error) !== 'content-not-found') throw error
      return undefined
    }
  }

  async existing(): Promise<Found> {
    const found = await this.find()
    if (found === undefined) throw new ApiError('content-not-found', `${this.path} does not exist in the tree`)
    if (found.type === 'symlink')
      throw new ApiError('content-not-found', `${this.path} is a symbolic link, which WebDAV cannot show`)
    return found
  }

  /** @throws {ApiError} status 409 unless the parent of a path is a folder */
  async requireParent(path = this.path): Promise<void> {
    const parent = await this.find(posix.dirname(path))
    if (parent?.type !== 'directory' && parent?.denial === undefined)
      throw refusal(409, `${posix.dirname(path)} is not a folder of the tree`)
  }

  locks(request: LockRequest): Promise<readonly FileLock[]> {
    return this.files.locks(request, { signal: this.signal })
  }

  /** Returns the locks at, above and below the paths. */
  locksNear(paths: readonly string[]): Promise<readonly FileLock[]> {
    return this.locks({ op: 'list', paths: paths.map(encodePath) })
  }

  /** Whether the header `If-None-Match` matches an entry. */
  isKnown(found: Found | undefined): boolean {
    return matches(this.header('if-none-match')?.replaceAll('W/"', '"'), found)
  }

  /**
   * Checks the conditions of the request, and the locks on what it changes. The read barrier of the look-ups also makes
   * the list of locks current. The leader checks the locks again at the commit (`lock-check.ts`).
   *
   * @param known - the entries that were already looked up, by path. It must include the request's own path
   * @returns the CID that each path must still have at the commit, because a condition depends on it. An empty CID
   *   means that the path must not exist
   */
  async check(
    known: ReadonlyMap<string, Found | undefined>,
    targets: readonly Target[] = []
  ): Promise<ReadonlyMap<string, string>> {
    const found = known.get(this.path)
    const [match, noneMatch] = [this.header('if-match'), this.header('if-none-match')]
    const since = match === undefined ? Date.parse(this.header('if-unmodified-since') ?? '') : Number.NaN
    const isReading = this.raw.method === 'GET' || this.raw.method === 'HEAD'
    if (match !== undefined && !matches(match, found)) throw failed('If-Match', this.path)
    // An entry without a time may have changed at any moment.
    if (found !== undefined && 1000 * (secondsOf(found) ?? Number.POSITIVE_INFINITY) > since)
      throw failed('If-Unmodified-Since', this.path)
    if (!isReading && this.isKnown(found)) throw failed('If-None-Match', this.path)
    const guarded = new Set((match ?? noneMatch) !== undefined || !Number.isNaN(since) ? [this.path] : [])

    const lists = this.#lists.map(({ tag, conditions }) => ({
      conditions,
      path: tag === undefined ? this.path : pathOfUrl(tag, this.prefix)
    }))
    const paths = [...new Set([...targets, ...lists].map(({ path }) => path))]
    const locks = paths.length === 0 ? [] : await this.locksNear(paths)
    const entries = new Map(known)
    for (const { path, conditions } of lists) {
      if (conditions.every(({ kind }) => kind === 'token')) continue
      if (!entries.has(path)) entries.set(path, await this.find(path))
      guarded.add(path)
    }
    const holds = ({ path, conditions }: (typeof lists)[number]): boolean =>
      conditions.every(({ isNot, kind, value }) => {
        // A client that creates an entry in a locked folder may give the folder's token without naming the folder.
        const isOn = (lock: FileLock) => covers(lock, encodePath(path)) || lock.path === encodePath(posix.dirname(path))
        const isTrue =
          kind === 'etag' ? matches(value, entries.get(path)) : locks.some((lock) => lock.token === value && isOn(lock))
        return isTrue !== isNot
      })
    if (lists.length > 0 && !lists.some(holds)) throw failed('If', this.path)
    this.refuseLocked(locks, targets)
    const cidOf = (path: string): string => {
      const { cid = '', denial } = entries.get(path) ?? {}
      if (denial !== undefined) throw denial
      return cid
    }
    return new Map([...guarded].map((path) => [path, cidOf(path)]))
  }

  /** @throws {ApiError} status 423 unless the request has a token for each locked path that it changes */
  refuseLocked(locks: readonly FileLock[], targets: readonly Target[]): void {
    const { tokens } = this
    const own = locks.filter(({ token }) => tokens.includes(token))
    for (const { path: plain, isWhole } of targets) {
      const path = encodePath(plain)
      const below = locks.flatMap((lock) => (isWithin(lock.path, path) ? lock.path : []))
      for (const changed of isWhole ? [path, posix.dirname(path), ...below] : [path]) {
        const isOn = (lock: FileLock): boolean => covers(lock, changed)
        if (locks.some(isOn) && !own.some(isOn)) throw refusal(423, `${changed} is locked by another WebDAV client`)
      }
    }
  }

  /** Reads a body whose root is the element `name` of WebDAV. Returns undefined if the body is empty. */
  async body(name: string): Promise<Xml | undefined> {
    const pieces: Buffer[] = []
    let length = 0
    for await (const piece of this.raw.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      length += piece.length
      if (length > MAX_XML_BYTES) throw new ApiError('too-large', `the body may have ${MAX_XML_BYTES} bytes`)
      pieces.push(Buffer.from(piece))
    }
    if (length === 0) return undefined
    const bytes = Buffer.concat(pieces)
    const encoding = { 255: 'utf-16le', 254: 'utf-16be' }[bytes[0]!] ?? 'utf-8'
    try {
      const root = readXml(new TextDecoder(encoding, { fatal: true }).decode(bytes))
      if (root.namespace === 'DAV:' && root.name === name) return root
      throw new Error(`its root must be DAV:${name}, not ${shown(root.namespace + root.name)}`)
    } catch (cause) {
      throw new BadRequestError(`the XML of the request is invalid: ${errorMessage(cause)}`, { cause })
    }
  }

  answer(status: number, headers: Readonly<Record<string, string>> = {}, xml?: string): void {
    const { reply } = this.parts
    const body = xml === undefined ? '' : XML_HEAD + xml
    const length = status !== 204 && status !== 304 && { 'Content-Length': String(Buffer.byteLength(body)) }
    reply.raw.writeHead(status, { ...headersOf(reply), ...(xml !== undefined && XML_TYPE), ...length, ...headers })
    reply.raw.end(body)
  }
}

/** Returns edits that change nothing, and fail unless each path has its CID. */
export const guardsOf = (cids: ReadonlyMap<string, string>): TreeEdit[] =>
  [...cids].map(([path, ifCid]) =>
    ifCid === '' ? { op: 'rm', path, force: true, ifCid } : { op: 'cp', from: path, path, overwrite: 'any', ifCid }
  )

/** Whether a list of entity tags, or `*`, matches an entry. */
const matches = (list: string | undefined, found: Found | undefined): boolean =>
  list !== undefined &&
  found !== undefined &&
  list.split(',').some((tag) => ['*', etagOf(found), found.cid || '*'].includes(tag.trim()))

const failed = (header: string, path: string): ApiError =>
  new ApiError('file-changed', `the condition in the header ${header} does not hold for ${path}`)
