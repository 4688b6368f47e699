/**
 * Reads and writes binary records and messages. Integers are little-endian or unsigned varints (LEB128, up to 2^53 -
 * 1). Byte arrays and UTF-8 strings are prefixed with their length as a varint. Every consensus message and command
 * passes through this code, so speed matters.
 */

const TWO_32 = 0x1_0000_0000

/** Thrown when bytes cannot be decoded as the expected kind of record. */
export class MalformedError extends Error {
  static override readonly name = 'MalformedError'
  override readonly name = 'MalformedError'
}

/**
 * Encodes values into a buffer that doubles in size when it is full. Writing may continue after `finish`, and does not
 * change the bytes that `finish` has returned.
 */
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
    if (this.#length + count > this.#buffer.length) this.#grow(this.#length + count)
  }

  #grow(needed: number): void {
    const grown = Buffer.allocUnsafe(Math.max(needed, this.#buffer.length * 2))
    this.#buffer.copy(grown, 0, 0, this.#length)
    this.#buffer = grown
  }

  /** Writes the lowest eight bits of `value`. */
  u8(value: number): this {
    this.#reserve(1)
    this.#buffer[this.#length++] = value
    return this
  }

  /**
   * Writes an unsigned 16-bit integer.
   *
   * @throws {RangeError} if `value` is out of range. `u32` and `u48` do the same
   */
  u16(value: number): this {
    this.#reserve(2)
    this.#length = this.#buffer.writeUInt16LE(value, this.#length)
    return this
  }

  u32(value: number): this {
    this.#reserve(4)
    this.#length = this.#buffer.writeUInt32LE(value, this.#length)
    return this
  }

  u48(value: number): this {
    if (value < 0 || value >= 2 ** 48) throw new RangeError(`cannot write ${value}: not in [0, 2^48 - 1]`)
    this.#reserve(6)
    const buffer = this.#buffer
    const at = this.#length
    const low = value >>> 0
    const high = (value / TWO_32) >>> 0
    buffer[at] = low
    buffer[at + 1] = low >>> 8
    buffer[at + 2] = low >>> 16
    buffer[at + 3] = low >>> 24
    buffer[at + 4] = high
    buffer[at + 5] = high >>> 8
    this.#length = at + 6
    return this
  }

  /** @throws {RangeError} when `value` is not an integer in [0, 2^53 - 1] */
  varint(value: number): this {
    if (!Number.isSafeInteger(value) || value < 0)
      throw new RangeError(`cannot write ${value}: not an integer in [0, 2^53 - 1]`)
    this.#reserve(8)
    let rest = value
    while (rest >= 0x80) {
      this.#buffer[this.#length++] = (rest & 0x7f) | 0x80
      rest = Math.floor(rest / 0x80)
    }
    this.#buffer[this.#length++] = rest
    return this
  }

  raw(bytes: Uint8Array): this {
    this.#reserve(bytes.length)
    this.#buffer.set(bytes, this.#length)
    this.#length += bytes.length
    return this
  }

  bytes(bytes: Uint8Array): this {
    return this.varint(bytes.length).raw(bytes)
  }

  string(text: string): this {
    if (text === '') return this.u8(0)
    const count = Buffer.byteLength(text)
    this.varint(count)
    this.#reserve(count)
    this.#length += this.#buffer.write(text, this.#length, 'utf8')
    return this
  }

  /** Returns the written bytes. They share memory with the writer. */
  finish(): Uint8Array {
    return this.#length === this.#buffer.length ? this.#buffer : this.#buffer.subarray(0, this.#length)
  }
}

/**
 * Decodes the values that `ByteWriter` encodes, from the start of `bytes`. Each length is checked against the remaining
 * input before memory is allocated. Every method throws `MalformedError` if the input ends too early.
 */
export class ByteReader {
  readonly #bytes: Uint8Array
  /**
   * A `Buffer` view of `#bytes`. It is created when the first string is read, because most messages contain no strings.
   */
  #buffer: Buffer | undefined
  #offset = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get remaining(): number {
    return this.#bytes.length - this.#offset
  }

  u8(): number {
    const value = this.#bytes[this.#offset]
    if (value === undefined) throw new MalformedError(`the record ends at byte ${this.#offset}`)
    this.#offset++
    return value
  }

  u16(): number {
    return u16At(this.#bytes, this.skip(2))
  }

  u32(): number {
    return u32At(this.#bytes, this.skip(4))
  }

  u48(): number {
    const at = this.skip(6)
    return u32At(this.#bytes, at) + u16At(this.#bytes, at + 4) * TWO_32
  }

  /** Skips a varint of up to 64 bits, which is how Protocol Buffers encodes a negative number. */
  skipVarint(): void {
    for (let count = 0; count < 10; count++) if (this.u8() < 0x80) return
    throw new MalformedError(`the number before byte ${this.#offset} has more than ten bytes`)
  }

  varint(): number {
    let value = 0
    let factor = 1
    // Eight bytes encode up to 56 bits, but a number is exact only up to 53 bits. The check in the loop rejects larger
    // values.
    for (let count = 0; count < 8; count++) {
      const byte = this.u8()
      value += (byte & 0x7f) * factor
      if (value > Number.MAX_SAFE_INTEGER) break
      if (byte < 0x80) return value
      factor *= 0x80
    }
    throw new MalformedError(`the number before byte ${this.#offset} is larger than 2^53 - 1`)
  }

  /** Skips `count` bytes and returns the position of the first skipped byte. */
  skip(count: number): number {
    const start = this.#offset
    if (start + count > this.#bytes.length) throw tooShort(count, start, this.remaining)
    this.#offset += count
    return start
  }

  /** Reads `count` bytes. The result is a view of the input, not a copy. */
  raw(count: number): Uint8Array {
    return this.#bytes.subarray(this.skip(count), this.#offset)
  }

  bytes(): Uint8Array {
    return this.raw(this.varint())
  }

  string(encoding: 'utf8' | 'hex' = 'utf8'): string {
    const count = this.varint()
    if (count === 0) return ''
    const bytes = this.#bytes
    this.#buffer ??= Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    return this.#buffer.toString(encoding, this.skip(count), this.#offset)
  }

  /**
   * Reads the length of a list whose items take at least `minItemBytes` each. Rejects a length that cannot fit into the
   * rest of the record, so that a forged length cannot cause a long loop.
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

/**
 * Decodes a complete record with the function `read`.
 *
 * @returns undefined if `read` throws `MalformedError` or leaves bytes unread
 */
export function readWhole<T>(bytes: Uint8Array, read: (reader: ByteReader) => T): T | undefined {
  const reader = new ByteReader(bytes)
  try {
    const value = read(reader)
    return reader.remaining === 0 ? value : undefined
  } catch (error) {
    if (error instanceof MalformedError) return undefined
    throw error
  }
}

const tooShort = (count: number, offset: number, remaining: number): MalformedError =>
  new MalformedError(`the record says that ${count} bytes follow byte ${offset}, but ${remaining} are left`)

const u16At = (bytes: Uint8Array, at: number): number => bytes[at]! | (bytes[at + 1]! << 8)

const u32At = (bytes: Uint8Array, at: number): number =>
  (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
