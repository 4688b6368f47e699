/**
 * Serves a shared file, folder or web site under the share's own address (decision 0105). No answer has a CID or leads
 * to another address, so everything that a recipient has seen ends with the share. Called by `gateway.ts`.
 */

import { hash } from 'node:crypto'
import { codeOf } from '@quorate/http'
import { type BlockSource, findEntry, followPath, type OpenEntry, type OpenFile, openEntry } from '@quorate/ipfs/dag'
import type { FastifyReply } from 'fastify'
import type { CID } from 'multiformats/cid'
import { contentDisposition, INERT_HEADERS } from '../answer.ts'
import { isSafe } from '../archive-entries.ts'
import { firstPieceOf } from '../content-answer.ts'
import { ShareError } from '../errors.ts'
import { sendFile } from '../file-body.ts'
import { mediaTypeOf, mediaTypeOfName, passiveType } from '../media-type.ts'
import {
  type Address,
  acceptedTypes,
  type ContentRequest,
  MEDIA_TYPES,
  parseRoot,
  refuseBelow,
  withoutDots
} from '../request.ts'
import { Responder } from '../responder.ts'
import { tarFile } from '../tar.ts'
import { ZIP_TYPE, zipFile } from '../zip.ts'
import { readFolderPage } from './folder-entries.ts'
import { folderPage, PAGE_HEADERS, topLinkOf } from './share-page.ts'
import { type OpenShare, openShare, type ShareComponents } from './share-state.ts'

/** These headers keep an answer out of caches and search engines, and its address away from other sites. */
const PRIVATE_HEADERS = { 'cache-control': 'no-store', 'referrer-policy': 'no-referrer', 'x-robots-tag': 'noindex' }
/** Without `allow-same-origin`, a page has an opaque origin, and cannot reach what other pages of the gateway store. */
const SITE_SANDBOX =
  'sandbox allow-scripts allow-forms allow-modals allow-popups allow-popups-to-escape-sandbox allow-downloads'
/** The players and PDF viewers of browsers may not work in a sandbox. They run no script in the gateway's origin. */
const SHOWN_BY_VIEWER = /^(?:application\/pdf|(?:audio|video)\/[\w.-]+)$/
const [UNNAMED_FOLDER, UNNAMED_FILE] = ['Shared files', 'Shared file']
const INDEX = 'index.html'

export interface ShareRequest extends ContentRequest, OpenShare {
  readonly id: string
  readonly archive: 'zip' | 'tar' | undefined
}

/**
 * Reads a request for which `isOfShare` is true, and sets the headers that all its answers have.
 *
 * @throws {ShareError} with status 410 if the share has ended
 */
export async function shareRequest(
  parts: ShareComponents,
  reply: FastifyReply,
  address: Address,
  signal: AbortSignal
): Promise<ShareRequest> {
  reply.headers(PRIVATE_HEADERS)
  const [, id = '', ...below] = address.parts
  const share = await openShare(parts, id, signal)
  if (share === undefined)
    throw new ShareError('content-not-found', 'This is no longer shared. Ask the sender for a new link.', {
      status: 410
    })
  if (reply.request.headers['service-worker'] === 'script')
    throw new ShareError('bad-request', 'a share cannot have a service worker, because that would outlast it')
  // `address.query` lacks the formats that the rest of the gateway does not know.
  const format = new URLSearchParams(address.search).get('format') === 'zip' ? 'zip' : address.form
  const archive = format === 'zip' || format === 'tar' ? format : undefined
  // As below `/ipfs/`, a file is sent as it is for the formats `json` and `cbor`.
  if (archive === undefined && !['file', 'json', 'cbor'].includes(format))
    throw new ShareError('bad-request', `a share has no format ${format}. Use zip or tar`, { status: 406 })
  const names = withoutDots(below).filter((name) => name !== '')
  const content = { root: parseRoot(share.cid), base: [], names, start: `/ipfs/${share.cid}`, via: [] }
  return { ...share, ...content, address, hasOwnHost: false, ttlMs: undefined, id, archive }
}

export class ShareAnswer extends Responder {
  readonly #share: ShareRequest

  constructor(reply: FastifyReply, wanted: ShareRequest, blocks: BlockSource, signal: AbortSignal) {
    super(reply, wanted, blocks, signal)
    this.#share = wanted
  }

  override cacheControl(): string {
    return 'no-store'
  }

  async send(): Promise<FastifyReply> {
    const { blocks, reply } = this
    const { root, names, address, archive, name: shareName } = this.#share
    const top = await this.#open(root)
    // The name at the end of a link to a file is no part of the content's path. It only names the download.
    const isOneFile = top.type === 'file' && names.length <= 1
    if (!isOneFile) refuseBelow(blocks.guard?.list(), this.wanted, names)
    const entry = isOneFile ? top : await this.#open((await followPath(root, names, blocks)).cids.at(-1)!)
    const name = [names.at(-1) ?? '', shareName ?? ''].find(isSafe) ?? (isOneFile ? UNNAMED_FILE : UNNAMED_FOLDER)
    if (archive !== undefined) return this.#sendArchive(archive, entry, name)
    const isSite = top.type === 'directory' && (await findEntry(root, INDEX, blocks)) !== undefined
    if (entry.type === 'file') return this.#sendFile(entry, name, isOneFile || isSite)
    // The location is relative, like all links of the page, because a proxy may have removed a prefix from the path.
    if (!address.isDirectoryPath) return reply.redirect(`./${address.path.split('/').at(-1)}/${address.search}`, 302)
    const index = isSite ? await findEntry(entry.cid, INDEX, blocks) : undefined
    if (index !== undefined) refuseBelow(blocks.guard?.list(), this.wanted, [...names, INDEX])
    const page = index && (await this.#open(index))
    return page?.type === 'file' ? this.#sendFile(page, INDEX, true) : this.#sendFolder(entry.cid)
  }

  /** Other kinds of blocks are refused, because their links are CIDs. */
  async #open(cid: CID): Promise<Exclude<OpenEntry, { type: 'object' }>> {
    this.blocks.guard?.check(cid)
    const entry = await openEntry(cid, this.blocks)
    if (entry.type === 'object') throw new ShareError('bad-request', 'a share can send only files and folders')
    return entry
  }

  async #sendFolder(cid: CID): Promise<FastifyReply> {
    const { names, address, expireAtMs, name: top = UNNAMED_FOLDER } = this.#share
    const isDenied = (name: string): boolean => {
      try {
        refuseBelow(this.blocks.guard?.list(), this.wanted, [...names, name])
        return false
      } catch (error) {
        if (codeOf(error) !== 'content-denied') throw error
        return true
      }
    }
    const page = await readFolderPage(cid, address.query.get('page') ?? '1', isDenied, this.blocks, this.signal)
    // The folder itself may have been denied while its entries were read.
    this.blocks.guard?.check(cid)
    const isForBrowser = acceptedTypes(this.request.raw).includes('text/html')
    const html = folderPage({ ...page, top, names, expireAtMs, isForBrowser, topLink: topLinkOf(address.path) })
    this.blocks.allowance?.hold(3 * html.length)
    this.reply.headers(PAGE_HEADERS)
    return this.sendPage(undefined, html)
  }

  /** @param mayRun - whether the file gets its real media type, even if a browser runs or applies that type */
  async #sendFile(entry: OpenFile, name: string, mayRun: boolean): Promise<FastifyReply> {
    const { id, names, address } = this.#share
    const filename = address.query.get('filename') || name
    const named = entry.isSymlink ? 'inode/symlink' : mediaTypeOfName(filename)
    const type = named ?? mediaTypeOf(filename, await firstPieceOf(entry), entry.size)
    this.reply.headers(INERT_HEADERS)
    if (mayRun && SHOWN_BY_VIEWER.test(type)) this.reply.removeHeader('content-security-policy')
    else if (mayRun) this.reply.header('content-security-policy', SITE_SANDBOX)
    const kind = address.query.get('download') === 'true' ? 'attachment' : 'inline'
    const headers = {
      'content-type': mayRun ? type : passiveType(type),
      'content-disposition': contentDisposition(kind, filename),
      'accept-ranges': 'bytes',
      // A share never changes, so its ID and a path identify the bytes.
      etag: `"${hash('sha256', [id, ...names].join('/'), 'base64url')}"`
    }
    const { blocks, ...file } = entry
    return await sendFile(this, { file, headers, pathHeaders: {}, parents: blocks.guard?.parents() ?? [] })
  }

  #sendArchive(format: 'zip' | 'tar', entry: OpenEntry, name: string): Promise<FastifyReply> {
    const filename = this.wanted.address.query.get('filename') || `${name}.${format}`
    const headers = {
      ...INERT_HEADERS,
      'content-type': format === 'zip' ? ZIP_TYPE : MEDIA_TYPES.tar,
      'content-disposition': contentDisposition('attachment', filename)
    }
    return this.stream(200, headers, (format === 'zip' ? zipFile : tarFile)(entry, name, this.blocks, this.signal))
  }
}
