/**
 * Streams lists. They use the format of IPFS Cluster, with one JSON document per line. An error that occurs
 * after the first item is reported in the trailers `X-Stream-Error` and `X-Quorate-Error`.
 *
 * Lines that are ready at the same time are sent in one write. If the caller reads slowly, the producer of the lines is
 * paused.
 */

import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { threadTurns, Wakeup } from '@quorate/base'
import { ApiError, type Codec, encodeLine, streamErrorTrailer } from '@quorate/client/api'
import { holdMemory } from '@quorate/rules'
import { refusalOr } from '../authenticate.ts'
import { errorFields, failureTrailer } from '../error-response.ts'
import { mayBeForwarded } from '../forwarded.ts'
import { reset } from './byte-answer.ts'
import { takesFrames } from './framed-answer.ts'

const CHUNK_BYTES = 32 * 1024

/** Maximum size of a response that `heldBack` buffers in memory. */
const MAX_HELD_CHARACTERS = 32 * 1024 * 1024

/**
 * Whether trailers will reach the caller. HTTP/1.0 has no trailers, and proxies such as nginx drop them. If an error
 * were reported in a lost trailer, the failed list would look complete. A framed answer has its trailers in the body.
 */
const takesTrailers = (response: ServerResponse): boolean =>
  takesFrames(response) ||
  (response.useChunkedEncodingByDefault &&
    (!mayBeForwarded(response.req) || /\btrailers\b/i.test(String(response.req.headers.te))))

/**
 * Whether the response must be delayed until the whole request body has been read. This is necessary behind a proxy,
 * because most proxies stop forwarding the request body once the response begins.
 */
const mustHoldBack = (request: IncomingMessage): boolean =>
  (request.httpVersion === '1.0' || mayBeForwarded(request)) &&
  (Number(request.headers['content-length']) > 0 || 'transfer-encoding' in request.headers)

/**
 * Buffers all lines and yields them only after the last one has been produced. An error therefore occurs before the
 * response starts, and can be sent with its own HTTP status.
 *
 * @throws {ApiError} `too-large` if the lines exceed `MAX_HELD_CHARACTERS`
 */
async function* heldBack(lines: AsyncIterable<string>, signal: AbortSignal): AsyncGenerator<string> {
  const held: string[] = []
  let characters = 0
  for await (const line of lines) {
    characters += line.length
    if (characters > MAX_HELD_CHARACTERS) {
      const reason =
        'through a proxy, the answer to an upload may have 32 MiB. Send fewer files or pins at a time, or ask the peer directly'
      throw new ApiError('too-large', reason)
    }
    await holdMemory(2 * line.length, signal)
    held.push(line)
  }
  yield* held
}

/**
 * Combines lines into larger writes, and waits if the caller reads slowly. The code that creates a writer must call
 * `end`.
 */
class LineWriter {
  readonly #response: ServerResponse
  readonly #signal: AbortSignal
  #waiting = ''
  #scheduled: NodeJS.Immediate | undefined

  constructor(response: ServerResponse, signal: AbortSignal) {
    this.#response = response
    this.#signal = signal
  }

  /**
   * Adds a line to the response.
   *
   * @throws the abort reason once the signal has aborted. This also stops a producer that ignores the signal
   */
  async write(line: string): Promise<void> {
    this.#signal.throwIfAborted()
    this.#waiting += line
    // Lines from the same turn of the event loop are sent together.
    if (this.#waiting.length < CHUNK_BYTES) this.#scheduled ??= setImmediate(() => this.#flush())
    else this.#flush()
    if (this.#response.writableNeedDrain) await once(this.#response, 'drain', { signal: this.#signal })
  }

  /**
   * Finishes the response. A failure is reported in the trailers, or by breaking the connection if trailers would not
   * reach the caller.
   *
   * @param failed - the error that ended the stream early, if any
   */
  end(failed?: { readonly error: unknown }): void {
    this.#flush()
    if (takesTrailers(this.#response)) {
      this.#response.addTrailers({
        [streamErrorTrailer]: failed === undefined ? '' : failureTrailer(failed.error),
        ...(failed && errorFields(failed.error))
      })
      this.#response.end()
    } else if (failed === undefined) this.#response.end()
    else {
      if (!this.#response.chunkedEncoding) reset(this.#response)
      this.#response.destroy()
    }
  }

  #flush(): void {
    clearImmediate(this.#scheduled)
    this.#scheduled = undefined
    const text = this.#waiting
    this.#waiting = ''
    if (text !== '' && !this.#response.destroyed) this.#response.write(text)
  }
}

/** Encodes each item of a list as one line of JSON, and regularly lets other work run on the event loop. */
export async function* linesOfItems<T>(codec: Codec<T>, items: AsyncIterable<T>): AsyncGenerator<string> {
  let characters = 0
  for await (const item of items) {
    const line = encodeLine(codec, item)
    yield line
    characters += line.length
    if (characters < 4 * CHUNK_BYTES) continue
    characters = 0
    await threadTurns.next()
  }
}

/**
 * Encodes pages of items as lines of JSON. Each yielded string contains as many lines of a page as fit in one write.
 */
export async function* linesOfPages<T>(codec: Codec<T>, pages: AsyncIterable<readonly T[]>): AsyncGenerator<string> {
  for await (const page of pages) {
    let text = ''
    for (const item of page) {
      text += encodeLine(codec, item)
      if (text.length < CHUNK_BYTES) continue
      yield text
      text = ''
    }
    if (text !== '') yield text
  }
}

/**
 * Streams a list that is already encoded. Each string in `texts` contains one or more lines. The response starts only
 * when the first string is available, so that an error before that can be sent with its own HTTP status. An empty list
 * gets status 200 and an empty body.
 *
 * @param statusDelayMs - after this time, the response starts without a first string, unless it must be held back
 * @returns the error that ended the list early, if any. It has already been signalled to the HTTP caller
 * @throws any error that `texts` throws before the response starts. The calling code must send the error response
 */
export async function answerLines(
  response: ServerResponse,
  headers: Readonly<Record<string, string | readonly string[]>>,
  texts: AsyncIterable<string>,
  signal: AbortSignal,
  statusDelayMs?: number
): Promise<{ readonly error: unknown } | undefined> {
  const isHeld = mustHoldBack(response.req)
  const startsEarly = statusDelayMs !== undefined && !isHeld
  const iterator = (isHeld ? heldBack(texts, signal) : texts)[Symbol.asyncIterator]()
  try {
    const first = iterator.next()
    if (startsEarly) {
      const delay = new Wakeup()
      await Promise.race([first, delay.wait(statusDelayMs)]).finally(() => delay.wake())
    } else await first
    const trailer = takesTrailers(response) && { Trailer: streamErrorTrailer }
    response.writeHead(200, { ...headers, 'Content-Type': 'application/json', ...trailer })
    if (startsEarly) response.flushHeaders()
    const lines = new LineWriter(response, signal)
    let failed: { readonly error: unknown } | undefined
    try {
      for (let step = await first; step.done !== true; step = await iterator.next()) await lines.write(step.value)
    } catch (error) {
      failed = { error: refusalOr(error, signal) }
    }
    lines.end(failed)
    return failed
  } finally {
    await iterator.return?.()
  }
}
