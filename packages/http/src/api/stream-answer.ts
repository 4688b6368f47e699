/**
 * Sends lists in the format of IPFS Cluster: one JSON document in each line, and the trailers `X-Stream-Error` and `X-Quorate-Error` for an error after the first item. Lines
 * that are ready at the same time are sent in one write. A slow reader pauses the source.
 */

import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { threadTurns } from '@quorate/base'
import { ApiError, type Codec, encodeLine, streamErrorTrailer } from '@quorate/client/api'
import { holdMemory } from '@quorate/ports'
import { refusalOr } from '../authenticate.ts'
import { errorFields, failureTrailer } from '../error-response.ts'
import { mayBeForwarded } from '../forwarded.ts'

const CHUNK_BYTES = 32 * 1024

/** Limit of an answer that `heldBack` keeps in memory. */
const MAX_HELD_CHARACTERS = 32 * 1024 * 1024

/** HTTP/1.0 has no trailers, and proxies such as nginx drop them. A list that has failed would then look complete. */
const takesTrailers = ({ useChunkedEncodingByDefault, req }: ServerResponse): boolean =>
  useChunkedEncodingByDefault && (!mayBeForwarded(req) || /\btrailers\b/i.test(String(req.headers.te)))

/** Whether the answer must wait for the end of the upload. Most proxies stop sending a request when its answer begins. */
export const mustHoldBack = (request: IncomingMessage): boolean =>
  (request.httpVersion === '1.0' || mayBeForwarded(request)) &&
  (Number(request.headers['content-length']) > 0 || 'transfer-encoding' in request.headers)

/** Yields the lines when the last one is known, so that an error also gets its own status. @throws {ApiError} if they are too many */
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

/** The header that announces the trailer, if the client supports it. */
export const trailerHeader = (response: ServerResponse): Record<string, string> =>
  takesTrailers(response) ? { Trailer: streamErrorTrailer } : {}

/** Combines lines into larger writes, and waits for slow readers. The owner must call `end`. */
export class LineWriter {
  readonly #response: ServerResponse
  readonly #signal: AbortSignal
  #waiting = ''
  #scheduled: NodeJS.Immediate | undefined

  constructor(response: ServerResponse, signal: AbortSignal) {
    this.#response = response
    this.#signal = signal
  }

  /** @throws the reason of the signal, so that a source that ignores the signal also ends */
  async write(line: string): Promise<void> {
    this.#signal.throwIfAborted()
    this.#waiting += line
    // Lines from the same turn of the event loop are sent together.
    if (this.#waiting.length < CHUNK_BYTES) this.#scheduled ??= setImmediate(() => this.#flush())
    else this.#flush()
    if (this.#response.writableNeedDrain) await once(this.#response, 'drain', { signal: this.#signal })
  }

  /** @param failed - the error that ended the stream early, if any */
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

/**
 * Sends bytes, such as the content of a file. The answer starts after the first ones, so that an earlier error gets its own status.
 *
 * @param start - writes the head of the answer
 */
export async function answerBytes(
  response: ServerResponse,
  start: () => void,
  chunks: AsyncIterable<Uint8Array>,
  signal: AbortSignal
): Promise<void> {
  const iterator = chunks[Symbol.asyncIterator]()
  try {
    let step = await iterator.next()
    start()
    while (step.done !== true) {
      if (!response.write(step.value)) await once(response, 'drain', { signal })
      await threadTurns.next()
      step = await iterator.next()
    }
    response.end()
  } catch (error) {
    if (response.headersSent && !response.chunkedEncoding) reset(response)
    throw error
  } finally {
    await iterator.return?.()
  }
}

/** Without chunks, as in HTTP/1.0, a connection that is closed in order looks like the end of the content. */
function reset({ socket }: ServerResponse): void {
  try {
    socket?.resetAndDestroy()
  } catch {
    // Only plain TCP has a reset. The caller destroys other connections.
  }
}

/** The lines of a list, one at a time. */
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

/** The lines of a list whose items come in pages, as many at a time as are sent in one write. */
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
 * Sends lines that are encoded already, one or more at a time. The answer starts after the first ones, so that an earlier error gets its own status.
 * An empty list is answered with status 200 and an empty body.
 *
 * @returns the error that ended the list early, which was sent in the trailer
 * @throws errors of the source before its first lines. The caller must answer them
 */
export async function answerLines(
  response: ServerResponse,
  headers: Readonly<Record<string, string | readonly string[]>>,
  texts: AsyncIterable<string>,
  signal: AbortSignal
): Promise<{ readonly error: unknown } | undefined> {
  const iterator = (mustHoldBack(response.req) ? heldBack(texts, signal) : texts)[Symbol.asyncIterator]()
  try {
    let step = await iterator.next()
    response.writeHead(200, { ...headers, 'Content-Type': 'application/json', ...trailerHeader(response) })
    const lines = new LineWriter(response, signal)
    let failed: { readonly error: unknown } | undefined
    try {
      while (step.done !== true) {
        await lines.write(step.value)
        step = await iterator.next()
      }
    } catch (error) {
      failed = { error: refusalOr(error, signal) }
    }
    lines.end(failed)
    return failed
  } finally {
    await iterator.return?.()
  }
}
