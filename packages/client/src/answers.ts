/** Reads a peer's HTTP response, which is one JSON object, a stream of objects, or an error. */

import { classifyError } from './api/classify-error.ts'
import { type ErrorReason, errorCodeHeader, errorReasonHeader, streamErrorTrailer } from './api/error-codes.ts'
import { type ApiError, createApiError } from './api/errors.ts'
import { type Codec, DecodeError, parseJson } from './api/json.ts'
import { decodeLines } from './api/ndjson.ts'
import { errorBodyCodec } from './api/peer-codec.ts'
import type { Route } from './api/route.ts'
import type { TransportResponse } from './transport.ts'

/** Maximum size of a response that consists of one object. A larger response is rejected. */
const maxObjectBytes = 64 * 1024 * 1024
export const maxErrorBytes = 64 * 1024

/** A request in progress whose response headers have arrived. The code that reads the body must call `close`. */
export interface Exchange {
  readonly response: TransportResponse
  /** Clears the timeout, and closes the connection if the body was not read completely. */
  close(): void
}

/**
 * Reads a response body as text.
 *
 * @throws {DecodeError} if the body is longer than `maxBytes`
 */
export async function readText(response: TransportResponse, maxBytes: number): Promise<string> {
  const decoder = new TextDecoder()
  let text = ''
  let bytes = 0
  for await (const chunk of response.body) {
    bytes += chunk.byteLength
    if (bytes > maxBytes) throw new DecodeError('the answer', `longer than ${maxBytes} bytes`)
    text += decoder.decode(chunk, { stream: true })
  }
  return text + decoder.decode()
}

/**
 * Converts an error response to an `ApiError`. If the body is not in the API's error format, its text becomes the
 * message.
 *
 * @param route - the route that was called. The error names it if the peer does not know it
 */
export async function readErrorAnswer(
  response: TransportResponse,
  route: Pick<Route<never, never, never, never>, 'method' | 'path'>
): Promise<ApiError> {
  const { status } = response
  const text = await readText(response, maxErrorBytes)
  const title = /^\s*</.test(text) ? /<title>([^<]{1,200})<\/title>/i.exec(text)?.[1] : undefined
  let answered = { code: status, message: title ? `a web server or proxy has answered: ${title.trim()}` : text.trim() }
  const isOfProxy = response.header(errorCodeHeader) === undefined
  try {
    const body = errorBodyCodec.decode(JSON.parse(text))
    if (body.message !== '') answered = { code: body.code === 0 ? status : body.code, message: body.message }
  } catch {
    // The body is not the API's JSON, for example because a proxy sent it or because it is empty.
  }
  const said = answered.message === '' ? `the peer answered with status ${status}` : answered.message
  const code = classifyError(status, said, response.header(errorCodeHeader) ?? null)
  const message =
    code === 'route-not-found' || code === 'method-not-allowed'
      ? `the peer has no route ${route.method} ${route.path} (${said}). It may be IPFS Cluster, or an older Quorate that must be upgraded`
      : said
  const seconds = response.header('Retry-After') ?? ''
  const retryAfterMs = /^\d{1,6}$/.test(seconds) ? Number(seconds) * 1000 : undefined
  const reason = response.header(errorReasonHeader) as ErrorReason | undefined
  return createApiError(code, message, { status: answered.code, retryAfterMs, reason, isOfProxy })
}

/**
 * Checks the HTTP trailers for an error. Call this after the body of a streamed response has been read.
 *
 * @throws {ApiError} if the trailers report that the stream failed
 */
export function throwStreamError(response: TransportResponse): void {
  const message = response.trailer(streamErrorTrailer) ?? ''
  if (message === '') return
  const code = classifyError(500, message, response.trailer(errorCodeHeader))
  const reason = response.trailer(errorReasonHeader) as ErrorReason | undefined
  // A trailer has no status. IPFS Cluster names no code either, and means 500.
  const isNamed = response.trailer(errorCodeHeader) === code
  throw createApiError(code, message, { reason, ...(!isNamed && { status: 500 }) })
}

export async function readObjectAnswer<T>(exchange: Exchange, codec: Codec<T>): Promise<T> {
  try {
    return codec.decode(parseJson(await readText(exchange.response, maxObjectBytes), 'the answer'))
  } finally {
    exchange.close()
  }
}

export async function* readStreamAnswer<T>(exchange: Exchange, codec: Codec<T>): AsyncGenerator<T> {
  try {
    yield* decodeLines(codec, exchange.response.body)
    throwStreamError(exchange.response)
  } finally {
    exchange.close()
  }
}
