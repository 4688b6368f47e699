/**
 * Sends *documents*, which are blocks with the codec JSON, CBOR, DAG-JSON or DAG-CBOR. A block is sent unchanged and
 * never converted (IPIP-524). By asking for a format, a request can therefore change only the `Content-Type` of the
 * response. Called by `content-answer.ts`.
 */

import { BadRequestError } from '@quorate/client/api'
import { CBOR, DAG_CBOR, DAG_JSON, JSON_CODEC } from '@quorate/ipfs/dag'
import type { FastifyReply } from 'fastify'
import type { CID } from 'multiformats/cid'
import { contentDisposition, FOR_A_WEEK } from './answer.ts'
import { documentPage, PAGE_VERSION } from './directory-page.ts'
import { acceptedTypes, type Form, MEDIA_TYPES } from './request.ts'
import type { Responder } from './responder.ts'

const FORMATS = new Map<number, keyof typeof MEDIA_TYPES>([
  [DAG_JSON, 'dag-json'],
  [DAG_CBOR, 'dag-cbor'],
  [JSON_CODEC, 'json'],
  [CBOR, 'cbor']
])

/** Returns the format name for a document codec, or undefined for any other codec. */
export const formatOfCodec = (code: number): keyof typeof MEDIA_TYPES | undefined => FORMATS.get(code)

export const notConvertible = (cid: CID, wanted: Form): Error =>
  new BadRequestError(`${cid} is not ${wanted}, and the gateway does not convert blocks: use ?format=raw`, {
    status: 406
  })

/**
 * Sends a document block, or an HTML summary of it if the request prefers HTML.
 *
 * @throws {BadRequestError} with status 406 if the request demands a format that the block does not have
 */
export async function sendDocument(to: Responder, cid: CID): Promise<FastifyReply> {
  const { form, query } = to.wanted.address
  const own = formatOfCodec(cid.code)!
  const plain = own.endsWith('json') ? 'json' : 'cbor'
  const isDownload = query.get('download') === 'true'
  const accepted = form !== 'file' && query.has('format') ? [MEDIA_TYPES[form]] : acceptedTypes(to.request.raw)
  // Offer no HTML summary for plain JSON, because browsers can display JSON themselves.
  const page = own === 'json' || isDownload ? [] : ['text/html']
  const offered = [MEDIA_TYPES[own], MEDIA_TYPES[plain], ...page]
  const type = accepted.find((name) => offered.includes(name))
  if (type === undefined && form !== 'file') throw notConvertible(cid, form)
  if (type === 'text/html') {
    const etag = `"DagIndex-${PAGE_VERSION}_CID-${cid}"`
    if (to.answersConditions(etag, FOR_A_WEEK)) return to.reply
    return to.sendPage(etag, documentPage(cid.toString(), own, (await to.blocks.read(cid)).length))
  }
  const format = type === MEDIA_TYPES[plain] ? plain : own
  const kind = plain === 'json' && !isDownload ? 'inline' : 'attachment'
  return await to.sendBlock(cid, `"${cid}.${format}"`, {
    'content-type': MEDIA_TYPES[format],
    'content-disposition': contentDisposition(kind, query.get('filename') ?? `${cid}.${plain}`)
  })
}
