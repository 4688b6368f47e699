/** Sends a file whose headers are known, or the requested range of it. Called by `content-answer.ts`. */

import { sendLimit } from '@quorate/base'
import { endWith, headersOf } from '@quorate/http'
import { runsOf } from '@quorate/ipfs/dag'
import type { FastifyReply } from 'fastify'
import { rangeOf } from './answer.ts'
import { hasConditions } from './conditions.ts'
import type { KnownFile } from './known-files.ts'
import type { Responder } from './responder.ts'

/** @param errorStatus - the status if the file is sent as an error page, to which ranges and conditions do not apply */
export async function sendFile(to: Responder, known: KnownFile, errorStatus?: number): Promise<FastifyReply> {
  const { reply, request, blocks } = to
  const { size, data, links, ends } = known.file
  const { etag = '', 'last-modified': modified } = known.headers
  if (errorStatus === undefined && hasConditions(request.raw)) {
    reply.headers(known.pathHeaders)
    if (to.answersConditions(etag, undefined, modified)) return reply
  }
  const range = errorStatus === undefined ? rangeOf(request.raw, size, etag, modified) : undefined
  if (range === 'unsatisfiable') {
    reply.headers(known.pathHeaders)
    return to.unsatisfiable(size)
  }
  const { start, length } = range ?? { start: 0, length: size }
  const status = range === undefined ? (errorStatus ?? 200) : 206
  const own: Record<string, string> = { 'content-length': String(length) }
  if (range !== undefined) own['content-range'] = `bytes ${start}-${start + length - 1}/${size}`

  const isHead = request.method === 'HEAD'
  let first: readonly Uint8Array[] = [range === undefined ? data : data.subarray(start, start + length)]
  if (links.length > 0 || ends.length > 0) {
    blocks.guard?.rememberAll(known.parents)
    const file = { ...known.file, blocks }
    // A HEAD request also reads the first block, so that it fails if the content is unavailable.
    const rest = runsOf(file, isHead ? { length: Math.min(size, 1) } : { offset: start, length })
    first = (await rest.next()).value ?? []
    if (!isHead && first.reduce((sum, piece) => sum + piece.length, 0) < length)
      return await to.stream(status, { ...known.headers, ...own }, startingWith(first, rest))
  }
  if (isHead) return reply.headers(known.headers).headers(own).code(status).send()
  if (sendLimit.isOn) await sendLimit.take(length, 'stranger', to.signal)
  // The length is set on Fastify's reply, because the access log reads it from there.
  const { raw } = reply.headers(own).hijack()
  endWith(raw.writeHead(status, Object.assign(headersOf(reply), known.headers)), first)
  return reply
}

async function* startingWith<T>(first: T, rest: AsyncIterable<T>): AsyncGenerator<T> {
  yield first
  yield* rest
}
