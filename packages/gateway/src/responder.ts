/**
 * The base class of `ContentAnswer`. It has the state of one content request, and the methods for sending a response
 * that all response formats share.
 */

import { sendLimit } from '@quorate/base'
import { answerBytes, headersOf } from '@quorate/http'
import type { BlockSource } from '@quorate/ipfs/dag'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { CID } from 'multiformats/cid'
import { cacheFor, FOR_A_WEEK, FOREVER, rangeOf } from './answer.ts'
import { abortWhenSent } from './answer-signal.ts'
import { conditionalStatus } from './conditions.ts'
import type { ContentRequest } from './request.ts'

export class Responder {
  readonly request: FastifyRequest
  readonly reply: FastifyReply
  readonly wanted: ContentRequest
  readonly blocks: BlockSource
  readonly signal: AbortSignal

  constructor(reply: FastifyReply, wanted: ContentRequest, blocks: BlockSource, signal: AbortSignal) {
    this.request = reply.request
    this.reply = reply
    this.wanted = wanted
    this.blocks = blocks
    this.signal = signal
  }

  /**
   * Returns the `Cache-Control` value. Content behind an IPNS name or a domain can change, so it is cached only for the
   * TTL of the name.
   *
   * @param underCid - the value to use if the content was requested by CID
   */
  cacheControl(underCid = FOREVER): string {
    return this.wanted.ttlMs === undefined ? underCid : cacheFor(this.wanted.ttlMs)
  }

  /** Answers with 304 or 412 if the conditions of the request ask for that. Returns whether it has answered. */
  answersConditions(etag: string, underCid = FOREVER, modified?: string): boolean {
    const status = conditionalStatus(this.request.raw, etag, modified)
    if (status === 304) this.reply.headers({ etag, 'cache-control': this.cacheControl(underCid) })
    if (status !== undefined) this.reply.code(status).send()
    return status !== undefined
  }

  unsatisfiable(size: number): FastifyReply {
    return this.reply.code(416).header('Content-Range', `bytes */${size}`).send()
  }

  /** @param etag - undefined for a page that must not be cached */
  sendPage(etag: string | undefined, html: string): FastifyReply {
    // A listing does not wait for every block of its entries.
    abortWhenSent(this.reply.raw)
    return this.reply
      .headers({
        'Content-Type': 'text/html; charset=utf-8',
        'Cache-Control': etag === undefined ? 'no-store' : this.cacheControl(FOR_A_WEEK),
        ...(etag !== undefined && { ETag: etag })
      })
      .send(this.request.method === 'HEAD' ? undefined : Buffer.from(html))
  }

  /** Sends a block, or the requested byte range of it. */
  async sendBlock(cid: CID, etag: string, headers: Readonly<Record<string, string>>): Promise<FastifyReply> {
    if (this.answersConditions(etag)) return this.reply
    const bytes = await this.blocks.read(cid)
    const range = rangeOf(this.request.raw, bytes.length, etag)
    if (range === 'unsatisfiable') return this.unsatisfiable(bytes.length)
    const { start, length } = range ?? { start: 0, length: bytes.length }
    if (sendLimit.isOn && this.request.method !== 'HEAD') await sendLimit.take(length, 'stranger', this.signal)
    if (range !== undefined)
      this.reply.code(206).header('content-range', `bytes ${start}-${start + length - 1}/${bytes.length}`)
    return this.reply
      .headers({
        ...headers,
        'content-length': String(length),
        'accept-ranges': 'bytes',
        'x-content-type-options': 'nosniff',
        'cache-control': this.cacheControl(),
        etag
      })
      .send(this.request.method === 'HEAD' ? undefined : Buffer.from(bytes.buffer, bytes.byteOffset + start, length))
  }

  async stream(
    status: number,
    headers: Readonly<Record<string, string>>,
    chunks: AsyncIterable<Uint8Array | readonly Uint8Array[]>
  ): Promise<FastifyReply> {
    const reply = this.reply
    reply.headers(headers).code(status)
    if (this.request.method === 'HEAD') return reply.send()
    const start = (): void => {
      reply.hijack()
      reply.raw.writeHead(status, headersOf(reply))
    }
    await answerBytes(reply.raw, start, chunks, this.signal).catch((error: unknown) => {
      // Throw the abort reason if there is one, so that an aborted request is not logged as an internal failure.
      throw this.signal.aborted ? this.signal.reason : error
    })
    return reply
  }
}
