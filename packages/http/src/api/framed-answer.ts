/**
 * Sends framed answers (`client/src/api/answer-frames.ts`) to callers that ask for them. Such an answer is never silent
 * for long, and has an end marker, so it works through proxies that have short timeouts or drop trailers.
 *
 * The methods of the response are replaced, so a route writes its status, body and trailers as usual and cannot miss
 * this mechanism. A response that is destroyed lacks the end marker.
 */

import type { OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { type Answer, answerFramePrefix, framedAnswerType, namesFramedAnswer } from '@quorate/client/api'
import type { FastifyInstance, FastifyRequest } from 'fastify'

/** The longest silence. It is shorter than any timeout that a proxy is likely to have, and costs 5 bytes each time. */
const KEEP_ALIVE_MS = 1_000

const ANSWER = Symbol('framed answer')
type Marked = ServerResponse & { [ANSWER]?: FramedAnswer }
type Written = (error?: Error | null) => void

/** Whether a successful stream on this response is sent in frames, which deliver its trailers through any proxy. */
export const takesFrames = (response: Marked): boolean => response[ANSWER] !== undefined

/** Whether frames have been sent. This can be true while `headersSent`, which refers to the route's head, is false. */
export const hasSentFrames = (response: Marked): boolean => response[ANSWER]?.hasBegun === true

/**
 * Adds the hook that frames answers. Add it before the hooks that may wait or forward the request.
 *
 * @param kindOf - returns the kind of answer that the request's route has, or undefined if the answer is never framed
 */
export function frameAnswers(
  app: FastifyInstance,
  kindOf: (request: FastifyRequest) => Answer['kind'] | undefined
): void {
  app.addHook('onRequest', (request, reply, done) => {
    const kind = namesFramedAnswer(request.headers.accept) ? kindOf(request) : undefined
    const response: Marked = reply.raw
    if (kind !== undefined && !response.destroyed)
      response[ANSWER] = new FramedAnswer(response, reply.getHeaders(), kind !== 'object' && kind !== 'none')
    done()
  })
}

class FramedAnswer {
  hasBegun = false
  readonly #response: ServerResponse
  /** The headers of the listener, such as those for CORS, which the outer response needs too. */
  readonly #common: OutgoingHttpHeaders
  readonly #isStream: boolean
  readonly #writeHead: ServerResponse['writeHead']
  readonly #timer: NodeJS.Timeout
  #write: ((chunk: string | Uint8Array, done?: Written) => boolean) | undefined
  #hasHead = false
  #trailers: OutgoingHttpHeaders = {}

  /** @param isStream - false for one JSON document, which needs no end marker and is framed only if it is slow */
  constructor(response: ServerResponse, common: object, isStream: boolean) {
    this.#response = response
    this.#common = common as OutgoingHttpHeaders
    this.#isStream = isStream
    this.#writeHead = response.writeHead.bind(response)
    this.#timer = setInterval(() => this.#keepAlive(), KEEP_ALIVE_MS).unref()
    response.on('close', () => clearInterval(this.#timer))
    response.writeHead = ((status: number, headers?: OutgoingHttpHeaders) => {
      this.#sendHead(status, headers)
      return response
    }) as ServerResponse['writeHead']
  }

  #keepAlive(): void {
    const { req, writableLength, writableEnded, destroyed } = this.#response
    // Most proxies stop forwarding the request body once the response begins.
    if (writableLength > 0 || writableEnded || destroyed || !(this.hasBegun || req.complete)) return
    this.#begin()
    this.#sendFrame('keepAlive', '')
  }

  #sendHead(status: number, headers?: OutgoingHttpHeaders): void {
    if (!this.hasBegun && !(this.#isStream && (status === 200 || status === 206))) {
      clearInterval(this.#timer)
      this.#writeHead(status, headers)
      return
    }
    if (this.#hasHead) return
    this.#begin()
    this.#hasHead = true
    // The access log and the audit log read the status from here.
    this.#response.statusCode = status
    this.#sendFrame('head', JSON.stringify({ status, headers: fieldsOf(headers) }))
  }

  /** Starts the outer response, and turns whatever the route writes from now on into frames. */
  #begin(): void {
    if (this.hasBegun) return
    this.hasBegun = true
    const response = this.#response
    this.#writeHead(200, {
      ...this.#common,
      'content-type': framedAnswerType,
      // A cache must not give this answer to a caller that has not asked for frames, and a proxy that compresses or
      // buffers it would hold back the keep-alive frames.
      'cache-control': 'no-store, no-transform',
      'x-accel-buffering': 'no',
      'x-content-type-options': 'nosniff'
    })
    this.#write = response.write.bind(response)
    const end = response.end.bind(response)
    Object.defineProperty(response, 'headersSent', { get: () => this.#hasHead })
    // Fastify removes headers from a response whose head it believes to be unsent, which Node would refuse.
    response.removeHeader = () => {}
    response.addTrailers = (trailers) => {
      this.#trailers = trailers as OutgoingHttpHeaders
    }
    response.write = (chunk: string | Uint8Array, ...rest: unknown[]) => {
      this.#sendHead(response.statusCode)
      return this.#sendFrame('data', chunk, rest.find(isCallback))
    }
    response.end = (...given: unknown[]) => {
      const [chunk] = given
      this.#sendHead(response.statusCode)
      if (typeof chunk === 'string' || chunk instanceof Uint8Array) this.#sendFrame('data', chunk)
      this.#sendFrame('end', JSON.stringify({ trailers: fieldsOf(this.#trailers) }))
      return end(given.find(isCallback))
    }
  }

  #sendFrame(kind: Parameters<typeof answerFramePrefix>[0], content: string | Uint8Array, done?: Written): boolean {
    // The listener may have ended the response with a timeout while the route was still at work.
    if (this.#response.writableEnded) return false
    this.#timer.refresh()
    this.#write!(answerFramePrefix(kind, Buffer.byteLength(content)))
    return this.#write!(content, done)
  }
}

const isCallback = (value: unknown): value is () => void => typeof value === 'function'

/** Cookies are left out, because a web page can read the frames. */
function fieldsOf(headers: OutgoingHttpHeaders = {}): Record<string, string> {
  const fields: Record<string, string> = {}
  for (const [name, value] of Object.entries(headers))
    if (value !== undefined) fields[name.toLowerCase()] = Array.isArray(value) ? value.join(', ') : String(value)
  delete fields['set-cookie']
  return fields
}
