/**
 * Calls in both directions over one direct connection (`direct-links.ts`). Large frames go only to the end that has dialled.
 *
 * TCP is the flow control: this end stops reading while too much waits for its callers, and each answer waits until its last item was written.
 */

import type { Socket } from 'node:net'
import { asError, errorMessage, Wakeup } from '@quorate/base'
import { IpfsRequestError } from '../../errors.ts'
import { encodeHeader, FRAME, type Frame, FrameReader } from './frame-reader.ts'

/** In each direction. */
const MAX_CALLS = 16
const MAX_UNREAD_BYTES = 4 * 1024 * 1024
/** What an item takes besides its bytes. */
const ITEM_BYTES = 512
const MAX_ERROR_LENGTH = 1000
/** An optional call fails when this much waits for its caller, or when the link brings nothing for this time. */
const MAX_OPTIONAL_BYTES = 12 * 1024 * 1024
const OPTIONAL_SILENCE_MS = 1000

export type Parts = readonly Uint8Array[]
/** The parts of an item are written when the next one is asked for, so their memory can then be used again. */
export type Answer = (request: Buffer, signal: AbortSignal) => AsyncIterable<Parts> | Promise<void>

interface Call {
  /** Undefined when the caller has left. */
  items: Buffer[] | undefined
  /** Counts the bytes of `items`: for the whole link, or for an optional call alone. */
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
  /** The answers whose last frame is not written yet. */
  #ending = 0
  #readCount = 0

  /** @param maxBytes - of a frame from the other end */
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

  /** Whether it was closed in the middle of a call. */
  get hasFailed(): boolean {
    return this.#closed.signal.aborted && this.#calls.size > 0
  }

  /** @returns false if the socket should pause. This resumes it */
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
    // Closing a TLS socket from inside its read can crash the process.
    setImmediate(() => this.#socket.destroy())
    for (const call of this.#calls.values()) finish(call, error)
  }

  /**
   * Sends the request at once, which needs `hasRoom`. Its parts must not change before the answer has ended.
   *
   * @param optional - the signal of a caller that can also ask over libp2p. Such a call never pauses the link. It fails if the caller is slow or the link is silent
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
        // The other end may have answered without reading the request.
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

  /** Never rejects. */
  async #serve(id: number, request: Buffer): Promise<void> {
    const { signal } = this.#closed
    let failure: Parts | undefined
    try {
      const answer = this.#answer(request, signal)
      if (answer instanceof Promise) await answer
      else
        for await (const item of answer) {
          await this.#write(FRAME.item, id, item)
          // The socket may still have the parts then.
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

  /** Never rejects. */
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

const malformed = (what: string): Error => new IpfsRequestError(`a known IPFS node sent ${what}`, 'bad-request')
