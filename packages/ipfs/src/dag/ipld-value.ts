/**
 * Represents IPLD values with the same precision as Kubo, and enforces the limits for decoding and encoding them. The
 * JavaScript codec libraries cannot reproduce Kubo's bytes: they do not distinguish 1.0 from 1, they reorder numeric
 * keys, and they replace text that is not valid UTF-8.
 *
 * @see https://ipld.io/docs/data-model/kinds/
 */

/** A link to another block. `packed` is its CID, encoded by `packCid`. */
export class IpldLink {
  readonly packed: string

  constructor(packed: string) {
    this.packed = packed
  }
}

/**
 * An IPLD value. An integer is a `bigint`, and a float is a `number`. Strings and map keys have one character for each
 * byte (latin1), so that they compare in the same order as in Go.
 */
export type IpldValue = null | boolean | bigint | number | string | Uint8Array | IpldLink | IpldValue[] | IpldMap
export type IpldMap = Map<string, IpldValue>

export const MAX_INT64 = 2n ** 63n - 1n

/** Maximum nesting depth of a document. The limit is needed because the codecs are recursive. */
const MAX_DEPTH = 1000
/**
 * Maximum memory for the decoded values of one document. It is enough for a 2 MiB block that is full of links or small
 * numbers.
 */
const MAX_MEMORY_BYTES = 48 * 1024 * 1024
/**
 * The estimated memory of, in this order: a slot in a list, a small object, an empty `Map` or typed array, and an entry
 * in a `Map`.
 */
const [SLOT_BYTES, OBJECT_BYTES, LARGE_OBJECT_BYTES, ENTRY_BYTES] = [16, 32, 200, 64]
const SMALL_INTEGERS = Array.from({ length: 512 }, (_, at) => BigInt(at - 256))

/**
 * Estimates and limits the memory that the values of one document take while it is decoded. The memory limit also
 * bounds the decoding time.
 */
export class Decoding {
  memoryBytes = 0

  /**
   * Adds to the memory estimate.
   *
   * @throws if the estimate exceeds the limit
   */
  charge(bytes: number): void {
    this.memoryBytes += bytes
    if (this.memoryBytes > MAX_MEMORY_BYTES)
      throw new Error(`the document has too many values: they need more than ${MAX_MEMORY_BYTES} bytes of memory`)
  }

  /** Checks the nesting depth, and charges the slot of a value. Call this before decoding each value. */
  enter(depth: number): void {
    if (depth > MAX_DEPTH) throw new Error(`the document has more than ${MAX_DEPTH} levels`)
    this.charge(SLOT_BYTES)
  }

  /** Charges the memory of a value, excluding any values nested in it, and returns the value to store. */
  keep<T extends IpldValue>(value: T): T {
    if (typeof value === 'bigint' && value >= -256n && value < 256n) return SMALL_INTEGERS[Number(value) + 256] as T
    const text = value instanceof IpldLink ? value.packed : typeof value === 'string' ? value : ''
    const isLarge = value instanceof Map || value instanceof Uint8Array
    this.charge((isLarge ? LARGE_OBJECT_BYTES : OBJECT_BYTES) + text.length)
    return value
  }

  /**
   * Charges a list, and returns a copy of exactly the right length. The copy saves memory, because an array that was
   * built with `push` has room for at least 17 values.
   */
  list(items: IpldValue[]): IpldValue[] {
    return this.keep(items.slice())
  }

  set(map: IpldMap, key: string, value: IpldValue): void {
    if (map.has(key)) throw new Error(`cannot repeat map key ${quotedKey(key)}`)
    this.charge(ENTRY_BYTES + key.length)
    map.set(key, value)
  }
}

export const quotedKey = (key: string): string => JSON.stringify(Buffer.from(key.slice(0, 80), 'latin1').toString())

export const bufferOf = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

/** A growing buffer with a size limit, which collects the bytes of a document while it is encoded. */
export class Output {
  readonly #maxBytes: number
  #buffer = Buffer.alloc(256)
  #length = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.#length)
  }

  byte(value: number): void {
    const at = this.#extend(1)
    this.#buffer[at] = value
  }

  /**
   * Appends bytes.
   *
   * @param part - the bytes, or a latin1 string with one character for each byte
   */
  write(part: string | Uint8Array): void {
    const at = this.#extend(part.length)
    if (typeof part !== 'string') this.#buffer.set(part, at)
    else if (part.length > 16) this.#buffer.write(part, at, 'latin1')
    else for (let index = 0; index < part.length; index++) this.#buffer[at + index] = part.charCodeAt(index)
  }

  /** Makes room for `count` more bytes, and returns the offset at which to write them. */
  #extend(count: number): number {
    this.#length += count
    if (this.#length > this.#maxBytes) throw new Error(`the encoded document has more than ${this.#maxBytes} bytes`)
    if (this.#length > this.#buffer.length)
      this.#buffer = Buffer.concat([this.#buffer], Math.min(2 * this.#length, this.#maxBytes))
    return this.#length - count
  }
}
