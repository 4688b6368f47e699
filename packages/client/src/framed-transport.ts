/**
 * Asks for framed answers (`api/answer-frames.ts`) and unpacks them, so that the rest of the client sees ordinary
 * responses. An answer without frames, as IPFS Cluster sends it, is passed on unchanged.
 */

import { AnswerFrameDecoder, type AnswerPart, framedAnswerType, namesFramedAnswer } from './api/answer-frames.ts'
import { brokenOff, type Transport, TransportError, type TransportRequest } from './transport.ts'

/** Browsers send `Accept` to another origin without a preflight request, and let every page read `Content-Type`. */
const ACCEPT = `${framedAnswerType}, */*`

export const withFramedAnswers =
  (send: Transport): Transport =>
  async (request) => {
    const response = await send({ ...request, headers: { Accept: ACCEPT, ...request.headers } })
    if (!namesFramedAnswer(response.header('Content-Type'))) return response
    let head: Extract<AnswerPart, { kind: 'head' }> | undefined
    let end: Extract<AnswerPart, { kind: 'end' }> | undefined

    /** Yields an empty chunk when the head has arrived, and then the body. */
    async function* read(): AsyncGenerator<Uint8Array> {
      const decoder = new AnswerFrameDecoder()
      for await (const chunk of response.body)
        for (const part of decoder.push(chunk)) {
          if (part.kind === 'data') yield part.bytes
          else if (part.kind === 'end') end = part
          else {
            head = part
            yield new Uint8Array(0)
          }
        }
      if (end === undefined) throw brokenOff(request, new Error('its end is missing'))
    }

    const body = read()
    await body.next().catch((error: unknown) => {
      throw beforeAnswer(request, error)
    })
    const { status, headers } = head!
    return {
      status,
      header: (name) => headers[name.toLowerCase()],
      body,
      trailer: (name) => end?.trailers[name.toLowerCase()]
    }
  }

/** A connection that breaks before the head counts as unreachable, as it does without frames. Another peer is tried. */
function beforeAnswer({ signal }: TransportRequest, error: unknown): unknown {
  if (signal.aborted || !(error instanceof TransportError)) return error
  return new TransportError('unreachable', error.message, { cause: error.cause })
}
