/**
 * The uploader of `add`, `sync` and `publish`. It encodes blocks into one buffer as they are built, and sends them in
 * parts. A part stays in the buffer until the peer has taken it, so an upload continues after a broken connection. The
 * size of a part follows what the link and a proxy allow.
 */

import { freeBytes } from '@quorate/base'
import { PartSizer, writeFrameHead } from '@quorate/client'

const BUFFER_GROWTH = 4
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
  /** The latest request. */
  part: Part = { count: 0, bytes: 0, otherBytes: 0, isOver: true }
  readonly #sizer: PartSizer
  /** When the latest request began. */
  #sinceMs = 0
  /** Resolves when the latest request has had its time. */
  #due: Promise<void> = Promise.resolve()
  #source: AsyncIterator<Item<T>> | Iterator<Item<T>>
  #readFailure: { readonly error: unknown } | undefined
  #buffer = Buffer.alloc(0)
  #view = new DataView(this.#buffer.buffer)

  constructor(source: AsyncIterator<Item<T>>, sizes: ConstructorParameters<typeof PartSizer>[0]) {
    this.#source = source
    this.#sizer = new PartSizer(sizes)
  }

  /** The size of the next request. */
  get limit(): number {
    return this.#sizer.limit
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
   * @param isTimed - whether the part also ends when its time is up, because the link or the source is slow
   */
  async *frames(
    part: Part,
    fits = (bytes: number, _count: number) => bytes <= this.limit,
    isTimed = true
  ): AsyncGenerator<Uint8Array> {
    for (let isFull = false; !isFull; ) {
      const start = part.bytes
      const mayEnd = isTimed && this.items.length > 0
      if (mayEnd && start > 0 && this.#elapsedMs >= this.#sizer.targetMs) return
      const reading = this.readBeyond(start + WRITE_BYTES, part)
      // If the read loses the race, its item or its failure is kept for the next part.
      await (mayEnd ? Promise.race([reading, this.#due]) : reading)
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
    const [part, due] = [{ count: 0, bytes: 0, otherBytes: 0, isOver: false }, Promise.withResolvers<void>()]
    const timer = setTimeout(due.resolve, this.#sizer.targetMs)
    this.part = part
    this.#sinceMs = performance.now()
    this.#due = due.promise
    try {
      const answer = await request(part)
      this.#sizer.succeeded(part.bytes + part.otherBytes, this.#elapsedMs)
      const values = this.items.slice(0, part.count).map(({ value }) => value)
      this.keep((_value, at) => at >= part.count)
      return { answer, values }
    } catch (error) {
      // If a file cannot be read, the request only reports that it was cut off.
      throw this.#readFailure?.error ?? error
    } finally {
      clearTimeout(timer)
      part.isOver = true
    }
  }

  /** Lowers the limit if the latest request may have failed for its size. Returns true if the next one is smaller. */
  lower(error: unknown): boolean {
    return this.#sizer.failed(error, this.part.bytes + this.part.otherBytes, this.#elapsedMs)
  }

  get #elapsedMs(): number {
    return performance.now() - this.#sinceMs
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
      const larger = Buffer.allocUnsafeSlow(Math.max(needed, BUFFER_GROWTH * this.#buffer.length, 1.25 * 1024 * 1024))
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
