/**
 * The uploader of `add`, `sync` and `publish`. It encodes blocks into one buffer as they are built, and sends them in
 * parts. A part stays in the buffer until the peer has taken it, so an upload continues after a broken connection. The
 * size of a part follows what the link and a proxy allow.
 */

import { freeBytes } from '@quorate/base'
import { TransportError, writeFrameHead } from '@quorate/client'
import { isTooLarge } from './requests.ts'

/** A request of this size passes the default limit of nginx. */
export const SAFE_BYTES = 900 * 1024
const LEAST_BYTES = 64 * 1024
/** Each part that is taken quickly allows a larger one. */
const [GROWTH, QUICK_MS] = [4, 2000]
const WRITE_BYTES = 256 * 1024
/** More than the lengths with which two frames begin. */
const HEADS_BYTES = 16

export interface Item<T> {
  /** In the encoding of `packCid`. Empty for a text frame. */
  readonly cid: string
  /** The uploader frees this buffer. */
  readonly bytes: Uint8Array
  /** The content of a text frame that goes before this one. */
  readonly text?: Uint8Array | undefined
  readonly value: T
}

/** What one request has taken from the buffer. */
export interface Part {
  count: number
  bytes: number
  /** The size of further frames, which the sender has put around the items. */
  otherBytes: number
  isOver: boolean
}

export class Uploader<T> {
  /** The size and the value of each item that the peer has not confirmed. */
  items: { readonly size: number; readonly value: T }[] = []
  /** The total size of `items`. */
  bytes = 0
  isAllRead = false
  /** The size of the next request. */
  limit: number
  /** The latest request. */
  part: Part = { count: 0, bytes: 0, otherBytes: 0, isOver: true }
  #mostBytes: number
  #source: AsyncIterator<Item<T>> | Iterator<Item<T>>
  #readFailure: { readonly error: unknown } | undefined
  #buffer = Buffer.alloc(0)
  #view = new DataView(this.#buffer.buffer)

  constructor(source: AsyncIterator<Item<T>>, sizes: { readonly first: number; readonly most: number }) {
    this.#source = source
    this.limit = sizes.first
    this.#mostBytes = sizes.most
  }

  /** Continues with further items, after the source has ended. */
  append(items: readonly Item<T>[]): void {
    this.#source = items.values()
    this.isAllRead = false
  }

  /** Reads on until the buffer has more than this many bytes and more than one item. */
  async readBeyond(bytes: number, part?: Part): Promise<void> {
    try {
      while ((this.bytes <= bytes || this.items.length < 2) && !this.isAllRead && !part?.isOver) {
        const { done, value } = await this.#source.next()
        if (this.#readFailure !== undefined) throw this.#readFailure.error
        if (done === true) this.isAllRead = true
        else this.#encode(value)
      }
    } catch (error) {
      this.#readFailure ??= { error }
      throw error
    }
  }

  /**
   * Yields the next items that fit into a request, and at least one if there is one. It reads the files on the way.
   *
   * @param fits - gets the size and the number of the items, if one more were sent
   */
  async *frames(part: Part, fits = (bytes: number, _count: number) => bytes <= this.limit): AsyncGenerator<Uint8Array> {
    for (let isFull = false; !isFull; ) {
      const start = part.bytes
      await this.readBeyond(start + WRITE_BYTES, part)
      if (part.isOver) return
      for (
        let next = this.items[part.count];
        next && part.bytes - start < WRITE_BYTES;
        next = this.items[++part.count]
      ) {
        isFull = part.count > 0 && !fits(part.bytes + next.size, part.count + 1)
        if (isFull) break
        part.bytes += next.size
      }
      if (part.bytes === start) return
      yield this.#buffer.subarray(start, part.bytes)
    }
  }

  /** Runs one request, whose body may use `frames`. If it succeeds, its items leave the buffer. */
  async send<R>(request: (part: Part) => Promise<R>): Promise<{ readonly answer: R; readonly values: T[] }> {
    const [part, sinceMs] = [{ count: 0, bytes: 0, otherBytes: 0, isOver: false }, performance.now()]
    this.part = part
    try {
      const answer = await request(part)
      if (performance.now() - sinceMs < QUICK_MS) this.limit = Math.min(GROWTH * this.limit, this.#mostBytes)
      const values = this.items.slice(0, part.count).map(({ value }) => value)
      this.keep((_value, at) => at >= part.count)
      return { answer, values }
    } catch (error) {
      // If a file cannot be read, the request only reports that it was cut off.
      throw this.#readFailure?.error ?? error
    } finally {
      part.isOver = true
    }
  }

  /**
   * Lowers the limit if a request may have failed for its size. A proxy may close the connection before its refusal has
   * arrived.
   *
   * @param failures - the number of earlier failures in a row. With 0, a cut connection changes nothing
   * @returns true if the request was refused as too large, and the next one will be smaller
   */
  lower(error: unknown, failures: number): boolean {
    const [before, tried] = [this.limit, Math.min(this.limit, this.part.bytes + this.part.otherBytes)]
    const isCut = error instanceof TransportError && failures > 0 && tried > LEAST_BYTES
    if (!isCut && !isTooLarge(error)) return false
    this.#mostBytes = Math.max(tried / 2, isCut || tried > SAFE_BYTES ? SAFE_BYTES : LEAST_BYTES)
    this.limit = Math.max(Math.min(this.#mostBytes, SAFE_BYTES / (isCut ? failures : 1)), LEAST_BYTES)
    return !isCut && this.limit < before
  }

  /** Drops the other items. No request may be using the buffer. */
  keep(test: (value: T, at: number) => boolean): void {
    let from = 0
    this.bytes = 0
    this.items = this.items.filter(({ size, value }, at) => {
      from += size
      if (!test(value, at)) return false
      this.bytes += this.#buffer.copy(this.#buffer, this.bytes, from - size, from)
      return true
    })
  }

  #encode({ cid, bytes, text, value }: Item<T>): void {
    const start = this.bytes
    const needed = start + HEADS_BYTES + cid.length + bytes.length + (text?.length ?? 0)
    if (needed > this.#buffer.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(needed, GROWTH * this.#buffer.length, 1.25 * 1024 * 1024))
      this.#buffer.copy(larger, 0, 0, start)
      this.#buffer = larger
      this.#view = new DataView(larger.buffer)
    }
    if (text !== undefined) this.#write('', text)
    this.#write(cid, bytes)
    freeBytes(bytes)
    this.items.push({ size: this.bytes - start, value })
  }

  #write(cid: string, content: Uint8Array): void {
    const at = writeFrameHead(this.#view, this.bytes, cid.length, content.length)
    this.#buffer.set(content, at + this.#buffer.write(cid, at, 'latin1'))
    this.bytes = at + cid.length + content.length
  }
}
