/**
 * Sends one HTTP request and reads the whole response. Unlike with `fetch`, the timeout applies to idle time instead of
 * total duration, so a slow upload still succeeds. Redirects are not followed.
 */

import { addAbortListener } from 'node:events'
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { Connections } from './connections.ts'
import type { ProxyServer } from './proxy.ts'

export interface Request {
  readonly method: string
  readonly url: URL
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array | undefined
  readonly connections: Connections
  readonly proxy: ProxyServer | undefined
  readonly silenceMs: number
  readonly maxAnswerBytes: number
  /** A buffer to use for the response body, if the body fits. */
  readonly buffer?: Buffer | undefined
  readonly signal: AbortSignal
}

export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

/**
 * A body larger than this is sent only after `100 Continue`. Otherwise a server that rejects the request would close
 * the connection during the upload, and its error message would be lost.
 */
const LARGE_BODY_BYTES = 64 * 1024
/** How long to wait for `100 Continue` before sending the body anyway. Some proxies never send it. */
const CONTINUE_WAIT_MS = 1000

export async function exchange(request: Request): Promise<Answer> {
  const waits = request.body !== undefined && request.body.length > LARGE_BODY_BYTES
  const answer = await exchangeOnce(request, waits)
  // Some proxies reject the Expect header with status 417, so retry without that header.
  return waits && answer.status === 417 ? await exchangeOnce(request, false) : answer
}

async function exchangeOnce(init: Request, waits: boolean): Promise<Answer> {
  const { method, url, body, connections, proxy, silenceMs, maxAnswerBytes, buffer, signal } = init
  const headers = {
    ...init.headers,
    ...(body === undefined ? {} : { 'content-length': String(body.length) }),
    ...(waits ? { expect: '100-continue' } : {})
  }
  const request = connections.request(url, proxy, { method, headers, timeout: silenceMs })
  const send = (): void => {
    if (!request.writableEnded) request.end(body)
  }
  const timer = waits ? setTimeout(send, CONTINUE_WAIT_MS) : undefined
  const { promise, resolve, reject } = Promise.withResolvers<Answer>()
  // Handle the abort here. With the request's own `signal` option, an abort would take effect only after the proxy
  // tunnel has opened.
  using _aborting = addAbortListener(signal, () => reject(signal.reason))
  try {
    request.on('error', reject).on('continue', send)
    request.on('timeout', () => reject(new Error(`it was silent for ${silenceMs / 1000} s`)))
    request.on('response', (response) => {
      clearTimeout(timer)
      readAnswer(response, maxAnswerBytes, buffer).then(resolve, reject)
    })
    if (!waits) send()
    return await promise
  } catch (error) {
    request.destroy()
    throw error
  } finally {
    clearTimeout(timer)
    if (!request.writableFinished) request.destroy()
  }
}

async function readAnswer(response: IncomingMessage, maxBytes: number, buffer?: Buffer): Promise<Answer> {
  const tooLarge = (): Error => new RangeError(`its answer is larger than ${maxBytes} bytes`)
  const announced = Number(response.headers['content-length'] ?? 0)
  if (announced > maxBytes) throw tooLarge()
  // If the length is known, copy the chunks into one buffer, so that each chunk can be garbage-collected immediately.
  let whole: Buffer | undefined
  if (announced > 0)
    whole = buffer !== undefined && announced <= buffer.length ? buffer : Buffer.allocUnsafeSlow(announced)
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of response as AsyncIterable<Buffer>) {
    if (bytes + chunk.length > maxBytes) throw tooLarge()
    if (whole === undefined) chunks.push(chunk)
    else whole.set(chunk, bytes)
    bytes += chunk.length
  }
  return {
    status: response.statusCode ?? 0,
    headers: response.headers,
    body: whole?.subarray(0, bytes) ?? Buffer.concat(chunks)
  }
}
