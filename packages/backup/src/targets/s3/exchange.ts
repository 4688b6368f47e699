/** One HTTP request with its whole answer. Unlike `fetch`, it limits silence and not duration, so a slow upload succeeds. It follows no redirect. */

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
  /** Memory for the answer, if it fits. */
  readonly room?: Buffer | undefined
  readonly signal: AbortSignal
}

export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

/** A server that refuses a large body closes the connection while it is sent, and its reason is lost. So such a body waits for `100 Continue`. */
const LARGE_BODY_BYTES = 64 * 1024
/** Some proxies never send `100 Continue`. */
const CONTINUE_WAIT_MS = 1000

export async function exchange(request: Request): Promise<Answer> {
  const waits = request.body !== undefined && request.body.length > LARGE_BODY_BYTES
  const answer = await exchangeOnce(request, waits)
  // Other proxies refuse the header Expect.
  return waits && answer.status === 417 ? await exchangeOnce(request, false) : answer
}

async function exchangeOnce(init: Request, waits: boolean): Promise<Answer> {
  const { method, url, body, connections, proxy, silenceMs, maxAnswerBytes, room, signal } = init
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
  // A request with the option `signal` would end only when its tunnel is open.
  using _aborting = addAbortListener(signal, () => reject(signal.reason))
  try {
    request.on('error', reject).on('continue', send)
    request.on('timeout', () => reject(new Error(`it was silent for ${silenceMs / 1000} s`)))
    request.on('response', (response) => {
      clearTimeout(timer)
      readAnswer(response, maxAnswerBytes, room).then(resolve, reject)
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

async function readAnswer(response: IncomingMessage, maxBytes: number, room?: Buffer): Promise<Answer> {
  const tooLarge = (): Error => new RangeError(`its answer is larger than ${maxBytes} bytes`)
  const announced = Number(response.headers['content-length'] ?? 0)
  if (announced > maxBytes) throw tooLarge()
  // With one buffer for a known length, each chunk is garbage at once.
  let whole: Buffer | undefined
  if (announced > 0) whole = room !== undefined && announced <= room.length ? room : Buffer.allocUnsafeSlow(announced)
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
