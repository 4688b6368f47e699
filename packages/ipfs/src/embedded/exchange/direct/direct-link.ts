/**
 * Multiplexes calls in both directions over one direct connection (`direct-links.ts`). Large frames are only sent
 * towards the end that dialled. The response to a call is a sequence of messages, called *items*.
 *
 * Flow control relies on TCP. This end stops reading from the socket while too much received data is waiting for its
 * callers. When it serves a call, it produces the next item only after the previous item was written.
 */

import type { Socket } from 'node:net'
import { asError, errorMessage, Wakeup } from '@quorate/base'
import { IpfsRequestError } from '../../../errors.ts'
import { malformed } from '../block-frames.ts'
import { encodeHeader, FRAME, type Frame, FrameReader } from './frame-reader.ts'

/** Maximum number of concurrent calls in each direction. */
const MAX_CALLS = 16
const MAX_UNREAD_BYTES = 4 * 1024 * 1024
/** The memory overhead that is counted for each buffered item, in addition to its bytes. */
const ITEM_BYTES = 512
const MAX_ERROR_LENGTH = 1000
/**
 * Limits for an optional call, which is a call whose caller can fall back to libp2p. Such a call fails if more than
 * `MAX_OPTIONAL_BYTES` are waiting for its caller, or if the link receives nothing for `OPTIONAL_SILENCE_MS`.
 */
const MAX_OPTIONAL_BYTES = 12 * 1024 * 1024
const OPTIONAL_SILENCE_MS = 1000

export type Parts = readonly Uint8Array[]
/**
 * Serves one incoming call. If it yields items, the parts of each item have been written to the socket by the time the
 * next item is requested, so their buffers can then be reused.
 */
export type Answer = (request: Buffer, signal: AbortSignal) => AsyncIterable<Parts> | Promise<void>

interface Call {
  /** The received items that the caller has not consumed yet. Undefined after the caller has stopped reading. */
  items: Buffer[] | undefined
  /**
   * The counter for the bytes in `items`. Normal calls share the counter of the link, and each optional call has its
   * own counter.
   */
  readonly unread: { bytes: number }
  readonly news: Wakeup
  end: { readonly error?: Error } | undefined
}

export class DirectLink {
  readonly #socket: Socket
  readonly #answer: Answer
  readonly #reader: FrameReader
  readonly #calls = new Map<number, Call>()
  readonly #closed = new AbortController()
  readonly #unread = { bytes: 0 }
  #lastId = 0
  #answering = 0
  /** The number of served calls whose final frame has not been written yet. */
  #ending = 0
  #readCount = 0

  /** @param maxBytes - the maximum size of a frame from the other end */
  constructor(socket: Socket, maxBytes: number, answer: Answer) {
    this.#socket = socket
    this.#answer = answer
    this.#reader = new FrameReader(maxBytes, (frame) => this.#onFrame(frame))
    socket.on('error', (error) => this.close(error))
    socket.on('close', () => this.close(new IpfsRequestError('the direct connection was closed')))
  }

  get hasRoom(): boolean {
    return this.#calls.size < MAX_CALLS && !this.#closed.signal.aborted
  }

  /** Whether the link was closed while one of its own calls was still running. */
  get hasFailed(): boolean {
    return this.#closed.signal.aborted && this.#calls.size > 0
  }

  /**
   * Processes bytes that were received on the socket.
   *
   * @returns false if the caller should pause the socket. The link resumes the socket itself when enough data has been
   *   consumed
   */
  read(chunk: Buffer, length?: number): boolean {
    this.#readCount++
    try {
      if (!this.#closed.signal.aborted) this.#reader.read(chunk, length)
    } catch (error) {
      this.close(asError(error))
    }
    return this.#unread.bytes < MAX_UNREAD_BYTES
  }

  close(error: Error): void {
    if (this.#closed.signal.aborted) return
    this.#closed.abort(error)
    // The socket is destroyed later, because closing a TLS socket from inside its read callback can crash the process.
    setImmediate(() => this.#socket.destroy())
    for (const call of this.#calls.values()) finish(call, error)
  }

  /**
   * Sends a request immediately, and yields the items of the response. The caller must check `hasRoom` first, and must
   * not change the request's buffers until the response has ended.
   *
   * @param optional - makes the call optional, and aborts it. Pass this signal if the caller can fall back to libp2p.
   *   An optional call never pauses the link. Instead, it fails if the caller reads too slowly or the link is silent
   */
  call(request: Parts, optional?: AbortSignal): AsyncGenerator<Buffer> {
    const call: Call = { items: [], unread: optional ? { bytes: 0 } : this.#unread, news: new Wakeup(), end: undefined }
    this.#lastId = (this.#lastId + 1) >>> 0
    this.#calls.set(this.#lastId, call)
    return this.#itemsOf(call, this.#write(FRAME.call, this.#lastId, request), optional)
  }

  async *#itemsOf(call: Call, written: Promise<void>, optional?: AbortSignal): AsyncGenerator<Buffer> {
    const items = call.items!
    try {
      for (;;) {
        const item = items.shift()
        if (item !== undefined) {
          this.#noteRead(call, item)
          yield item
        } else if (call.end === undefined) await (optional ? this.#briefly(call.news, optional) : call.news.wait())
        // Wait until the request is written, because the other end may have responded without reading all of it.
        else if (call.end.error === undefined) return await written
        else throw call.end.error
      }
    } finally {
      call.items = undefined
      for (const item of items) this.#noteRead(call, item)
    }
  }

  async #briefly(news: Wakeup, signal: AbortSignal): Promise<void> {
    const readCount = this.#readCount
    await news.wait(OPTIONAL_SILENCE_MS, signal)
    signal.throwIfAborted()
    if (this.#readCount === readCount) throw new IpfsRequestError('the direct connection is silent')
  }

  #noteRead({ unread }: Call, { length }: Buffer): void {
    const wasFull = this.#unread.bytes >= MAX_UNREAD_BYTES
    unread.bytes -= length + ITEM_BYTES
    if (wasFull && this.#unread.bytes < MAX_UNREAD_BYTES) this.#socket.resume()
  }

  #onFrame({ type, id, bytes }: Frame): void {
    if (type === FRAME.call) {
      if (++this.#answering > MAX_CALLS || this.#ending > 2 * MAX_CALLS) throw malformed('too many calls')
      void this.#serve(id, bytes)
      return
    }
    const call = this.#calls.get(id)
    if (call === undefined || type < FRAME.call || type > FRAME.failure) throw malformed('a frame of no call')
    if (type !== FRAME.item) {
      this.#calls.delete(id)
      const text = bytes.toString('utf8', 0, MAX_ERROR_LENGTH)
      finish(call, type === FRAME.failure ? new IpfsRequestError(text) : undefined)
    } else if (call.items !== undefined && call.end === undefined) {
      call.unread.bytes += bytes.length + ITEM_BYTES
      call.items.push(bytes)
      if (call.unread !== this.#unread && call.unread.bytes > MAX_OPTIONAL_BYTES)
        finish(call, new IpfsRequestError('the answer is taken too slowly'))
      call.news.wake()
    }
  }

  /** Serves one incoming call, and ends it with an `end` or `failure` frame. Never rejects. */
  async #serve(id: number, request: Buffer): Promise<void> {
    const { signal } = this.#closed
    let failure: Parts | undefined
    try {
      const answer = this.#answer(request, signal)
      if (answer instanceof Promise) await answer
      else
        for await (const item of answer) {
          await this.#write(FRAME.item, id, item)
          // If the link has closed, the socket may still reference the item's buffers. Requesting the next item would
          // let them be reused.
          signal.throwIfAborted()
        }
    } catch (error) {
      failure = [Buffer.from(errorMessage(error).slice(0, MAX_ERROR_LENGTH))]
    }
    this.#answering--
    this.#ending++
    await this.#write(failure === undefined ? FRAME.end : FRAME.failure, id, failure ?? [])
    this.#ending--
  }

  /** Writes one frame. Resolves when the frame is written or the link has closed. Never rejects. */
  #write(type: number, id: number, parts: Parts): Promise<void> {
    const socket = this.#socket
    const length = parts.reduce((sum, part) => sum + part.length, 0)
    const all = [encodeHeader(type, id, length), ...parts]
    return new Promise((resolve) => {
      if (this.#closed.signal.aborted) return resolve()
      const written = (error?: Error | null): void => {
        if (error) this.close(error)
        resolve()
      }
      socket.cork()
      for (const [at, part] of all.entries()) socket.write(part, at === parts.length ? written : undefined)
      socket.uncork()
    })
  }
}

function finish(call: Call, error: Error | undefined): void {
  call.end ??= error === undefined ? {} : { error }
  call.news.wake()
}
