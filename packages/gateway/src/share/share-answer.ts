/**
 * Serves a shared folder under the share's own address, so that every address that a recipient sees ends with the
 * share (decision 0105). Called by `gateway.ts`, after `share-links.ts` has found that the share lasts.
 */

import type { IncomingMessage } from 'node:http'
import { ApiError, readShareId } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import { type BlockSource, findEntry, followPath, type OpenEntry, openEntry } from '@quorate/ipfs/dag'
import type { FastifyReply } from 'fastify'
import type { CID } from 'multiformats/cid'
import { contentDisposition, INERT_HEADERS } from '../answer.ts'
import { firstPieceOf } from '../content-answer.ts'
import { errorResponse } from '../errors.ts'
import { sendFile } from '../file-body.ts'
import { mediaTypeOf, mediaTypeOfName, passiveType } from '../media-type.ts'
import { type Address, acceptedTypes, type ContentRequest, parseRoot, refuseBelow, withoutDots } from '../request.ts'
import { Responder } from '../responder.ts'
import { nameOfShare, type ShareComponents } from '../share-state.ts'
import { ZIP_TYPE, zipFile } from '../zip.ts'
import { readFolderPage } from './folder-entries.ts'
import { folderPage, noticePage, PAGE_HEADERS } from './share-page.ts'

/** These headers keep an answer out of caches and search engines, and its address away from other sites. */
const PRIVATE_HEADERS = { 'cache-control': 'no-store', 'referrer-policy': 'no-referrer', 'x-robots-tag': 'noindex' }

export interface ShareRequest extends ContentRequest {
  readonly id: string
  readonly expireAtMs: number | undefined
  /** What to send. `redirect` is for a request that gets here only because it may end in the name of a shared file. */
  readonly wants: 'content' | 'zip' | 'redirect'
  /** The content's permanent address, for the requests that are redirected. */
  readonly target: string
}

const asksForHtml = (request: IncomingMessage): boolean => acceptedTypes(request).includes('text/html')

/** Returns undefined if the request is redirected to `target` whatever the share contains. */
export function shareRequest(request: IncomingMessage, address: Address, target: string): ShareRequest | undefined {
  const [, id = '', ...below] = address.parts
  const share = readShareId(id)
  // `address.query` lacks the formats that the rest of the gateway does not know.
  const isZip = new URLSearchParams(address.search).get('format') === 'zip'
  // A browser does not ask for HTML when it loads the pictures of the page.
  const isForPage = address.form === 'file' && (asksForHtml(request) || address.query.get('preview') === 'true')
  const wants = isZip ? 'zip' : isForPage ? 'content' : 'redirect'
  if (share === undefined || (wants === 'redirect' && below.length !== 1)) return undefined
  const { cid, expireAtMs } = share
  const names = withoutDots(below).filter((name) => name !== '')
  const content = { root: parseRoot(cid), base: [], names, start: `/ipfs/${cid}`, via: [] }
  return { ...content, address, hasOwnHost: false, ttlMs: undefined, id, expireAtMs, wants, target }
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

  async send(parts: ShareComponents): Promise<FastifyReply> {
    const { blocks, reply } = this
    const { id, root, names, address, wants, target } = this.#share
    reply.headers(PRIVATE_HEADERS)
    const top = await openEntry(root, blocks)
    if (top.type === 'file' && names.length <= 1) {
      if (wants === 'zip') return this.#sendZip(top, names[0] ?? root.toString())
      return reply.redirect(names[0] === undefined ? target : this.#targetOfFile(names[0]), 302)
    }
    if (top.type !== 'directory' || wants === 'redirect') return reply.redirect(target, 302)
    // A web site needs its scripts, which may run only at its permanent address.
    if (wants === 'content' && (await findEntry(root, 'index.html', blocks)) !== undefined)
      return reply.redirect(target, 302)

    refuseBelow(blocks.guard?.list(), this.wanted, names)
    const cid = (await followPath(root, names, blocks)).cids.at(-1)!
    blocks.guard?.check(cid)
    const entry = await openEntry(cid, blocks)
    if (wants === 'zip') return this.#sendZip(entry, names.at(-1) ?? (await nameOfShare(parts, id, this.signal)))
    if (entry.type !== 'directory') return this.#sendFile(entry, names.at(-1)!)
    // The location is relative, like all links of the page, because a proxy may have removed a prefix from the path.
    if (!address.isDirectoryPath) return reply.redirect(`./${address.path.split('/').at(-1)}/${address.search}`, 302)
    return this.#sendFolder(cid, await nameOfShare(parts, id, this.signal))
  }

  /** The name at the end of a link to a file is no part of the content's path. It only names the download. */
  #targetOfFile(name: string): string {
    const { start, address } = this.#share
    const named = address.query.has('filename') ? '' : `filename=${encodeURIComponent(name.toWellFormed())}`
    return `${start}?${[named, address.search.slice(1)].filter((part) => part !== '').join('&')}`
  }

  async #sendFolder(cid: CID, top: string): Promise<FastifyReply> {
    const { names, address, expireAtMs } = this.#share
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
    const html = folderPage({ ...page, top, names, expireAtMs, topLink: topLinkOf(address.path) })
    this.blocks.allowance?.hold(3 * html.length)
    this.reply.headers(PAGE_HEADERS)
    return this.sendPage(undefined, html)
  }

  async #sendFile(entry: Exclude<OpenEntry, { type: 'directory' }>, name: string): Promise<FastifyReply> {
    if (entry.type === 'object') throw new ApiError('bad-request', `${entry.cid} is neither a file nor a directory`)
    this.reply.headers(INERT_HEADERS)
    const type = mediaTypeOfName(name) ?? mediaTypeOf(name, await firstPieceOf(entry), entry.size)
    const kind = this.wanted.address.query.get('download') === 'true' ? 'attachment' : 'inline'
    const headers = {
      'content-type': passiveType(type),
      'content-disposition': contentDisposition(kind, this.wanted.address.query.get('filename') || name),
      'accept-ranges': 'bytes',
      etag: `"${entry.cid}"`
    }
    const { blocks, ...file } = entry
    return await sendFile(this, { file, headers, pathHeaders: {}, parents: blocks.guard?.parents() ?? [] })
  }

  #sendZip(entry: OpenEntry, name: string): Promise<FastifyReply> {
    const headers = {
      ...INERT_HEADERS,
      'content-type': ZIP_TYPE,
      'content-disposition': contentDisposition(
        'attachment',
        this.wanted.address.query.get('filename') || `${name}.zip`
      )
    }
    return this.stream(200, headers, zipFile(entry, name, this.blocks, this.signal))
  }
}

/** Returns the relative link from a path below `/share/<ID>/` to the shared folder. */
const topLinkOf = (path: string): string => `./${'../'.repeat(Math.max(0, path.split('/').length - 4))}`

/**
 * Tells a person with a browser why the link of a share shows nothing.
 *
 * @returns false for any other request or failure, which gets the gateway's usual error
 */
export function sendShareFailure(reply: FastifyReply, error: unknown): boolean {
  const { raw, method } = reply.request
  const path = raw.url?.split('?')[0] ?? ''
  if (!path.startsWith('/share/') || readShareId(path.split('/')[2]!) === undefined || !asksForHtml(raw)) return false
  const { status, code } = errorResponse(error)
  if (status !== 404 && status !== 410) return false
  const html =
    code === 'content-denied'
      ? noticePage('This is not available', 'The operators of this service have blocked it.')
      : status === 410
        ? noticePage(
            'This is no longer shared',
            'The link has expired or was turned off. Ask the sender for a new link.'
          )
        : noticePage('This was not found', 'The shared folder has nothing at this address.', topLinkOf(path))
  reply
    .removeHeader('content-disposition')
    .headers({ ...PRIVATE_HEADERS, ...PAGE_HEADERS, 'content-type': 'text/html; charset=utf-8' })
    .code(status)
    .send(method === 'HEAD' ? undefined : html)
  return true
}
