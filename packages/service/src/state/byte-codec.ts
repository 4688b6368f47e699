/**
 * Reads and writes the small binary records of the state: unsigned varints (LEB128, up to 2^53 - 1), length-prefixed bytes and UTF-8 strings.
 * Every peer decodes every command of the log with it, so speed matters. Used by `pin-codec.ts`, `ops.ts`, `snapshot-format.ts` and the
 * tracker's store.
 */

/** The bytes are not a record of the expected kind. */
export class MalformedError extends Error {
  static override readonly name = 'MalformedError'
  override readonly name = 'MalformedError'
}

/** Appends to a buffer that doubles when full. Not reusable after `finish`. */
export class ByteWriter {
  #buffer: Buffer
  #length = 0

  constructor(capacityBytes = 256) {
    this.#buffer = Buffer.allocUnsafe(capacityBytes)
  }

  get length(): number {
    return this.#length
  }

  #reserve(count: number): void {
    const needed = this.#length + count
    if (needed <= this.#buffer.length) return
    const grown = Buffer.allocUnsafe(Math.max(needed, this.#buffer.length * 2))
    this.#buffer.copy(grown, 0, 0, this.#length)
    this.#buffer = grown
  }

  byte(value: number): void {
    this.#reserve(1)
    this.#buffer[this.#length++] = value
  }

  /** @throws {RangeError} when `value` is not an integer in [0, 2^53 - 1] */
  varint(value: number): void {
    if (!Number.isSafeInteger(value) || value < 0)
      throw new RangeError(`cannot write ${value}: not an integer in [0, 2^53 - 1]`)
    this.#reserve(8)
    let rest = value
    while (rest >= 0x80) {
      this.#buffer[this.#length++] = (rest & 0x7f) | 0x80
      rest = Math.floor(rest / 0x80)
    }
    this.#buffer[this.#length++] = rest
  }

  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length)
    this.#buffer.set(bytes, this.#length)
    this.#length += bytes.length
  }

  bytes(bytes: Uint8Array): void {
    this.varint(bytes.length)
    this.raw(bytes)
  }

  string(text: string): void {
    const count = Buffer.byteLength(text)
    this.varint(count)
    if (count === 0) return
    this.#reserve(count)
    this.#length += this.#buffer.write(text, this.#length, 'utf8')
  }

  /** Returns the written bytes. They share memory with the writer. */
  finish(): Uint8Array {
    return this.#buffer.subarray(0, this.#length)
  }
}

/** Reads from the start of `bytes`. It compares every length with the remaining bytes before it allocates memory. */
export class ByteReader {
  readonly #buffer: Buffer
  #offset = 0

  constructor(bytes: Uint8Array) {
    this.#buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  }

  get remaining(): number {
    return this.#buffer.length - this.#offset
  }

  byte(): number {
    const value = this.#buffer[this.#offset]
    if (value === undefined) throw new MalformedError(`the record ends at byte ${this.#offset}`)
    this.#offset++
    return value
  }

  varint(): number {
    let value = 0
    let factor = 1
    // Eight bytes contain 56 bits. The check below ensures that the sum is exact.
    for (let count = 0; count < 8; count++) {
      const byte = this.byte()
      value += (byte & 0x7f) * factor
      if (value > Number.MAX_SAFE_INTEGER) break
      if (byte < 0x80) return value
      factor *= 0x80
    }
    throw new MalformedError(`the number before byte ${this.#offset} is larger than 2^53 - 1`)
  }

  /** Skips bytes and returns the position of the first one. */
  skip(count: number): number {
    if (count > this.remaining) {
      throw new MalformedError(
        `the record says that ${count} bytes follow byte ${this.#offset}, but ${this.remaining} are left`
      )
    }
    const start = this.#offset
    this.#offset += count
    return start
  }

  /** Returns a view, not a copy. */
  raw(count: number): Uint8Array {
    return this.#buffer.subarray(this.skip(count), this.#offset)
  }

  bytes(): Uint8Array {
    return this.raw(this.varint())
  }

  string(encoding: 'utf8' | 'hex' = 'utf8'): string {
    return this.#buffer.toString(encoding, this.skip(this.varint()), this.#offset)
  }

  /**
   * Reads a number of items that have at least `minItemBytes` each. Rejects a number that cannot fit into the record, so that a forged one
   * cannot cause a long loop.
   */
  count(minItemBytes: number): number {
    const count = this.varint()
    if (count * minItemBytes > this.remaining) {
      throw new MalformedError(
        `the record says that ${count} items follow byte ${this.#offset}, but ${this.remaining} bytes are left`
      )
    }
    return count
  }

  end(): void {
    if (this.remaining > 0) throw new MalformedError(`there are ${this.remaining} bytes after the record`)
  }
}
