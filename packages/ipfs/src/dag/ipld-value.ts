/**
 * The values of IPLD as Kubo holds them, and the limits for decoding and encoding them. The JavaScript codecs cannot give Kubo's bytes, because they
 * do not tell 1.0 from 1, reorder keys that are numbers, and replace text that is not UTF-8.
 *
 * @see https://ipld.io/docs/data-model/kinds/
 */

/** A link, as `packCid` makes it. */
export class IpldLink {
  readonly packed: string

  constructor(packed: string) {
    this.packed = packed
  }
}

/** An integer is a `bigint`, and a float is a `number`. Strings and keys have one byte in each character, so they compare as in Go. */
export type IpldValue = null | boolean | bigint | number | string | Uint8Array | IpldLink | IpldValue[] | IpldMap
export type IpldMap = Map<string, IpldValue>

export const MAX_INT64 = 2n ** 63n - 1n

/** The codecs recurse. */
const MAX_DEPTH = 1000
/** A block of 2 MiB that is full of links or small numbers fits. */
const MAX_MEMORY_BYTES = 48 * 1024 * 1024
/** The memory of a place in a list, of a small object, of an empty `Map` or typed array, and of an entry in a `Map`. */
const [SLOT_BYTES, OBJECT_BYTES, LARGE_OBJECT_BYTES, ENTRY_BYTES] = [16, 32, 200, 64]
const SMALL_INTEGERS = Array.from({ length: 512 }, (_, at) => BigInt(at - 256))

/** Estimates the memory of the values of one document while they are decoded. This also limits the time. */
export class Decoding {
  memoryBytes = 0

  /** @throws if the document needs too much */
  charge(bytes: number): void {
    this.memoryBytes += bytes
    if (this.memoryBytes > MAX_MEMORY_BYTES)
      throw new Error(`the document has too many values: they need more than ${MAX_MEMORY_BYTES} bytes of memory`)
  }

  /** Call it before each value. */
  enter(depth: number): void {
    if (depth > MAX_DEPTH) throw new Error(`the document has more than ${MAX_DEPTH} levels`)
    this.charge(SLOT_BYTES)
  }

  /** Counts a value without the values in it. */
  keep<T extends IpldValue>(value: T): T {
    if (typeof value === 'bigint' && value >= -256n && value < 256n) return SMALL_INTEGERS[Number(value) + 256] as T
    const text = value instanceof IpldLink ? value.packed : typeof value === 'string' ? value : ''
    const isLarge = value instanceof Map || value instanceof Uint8Array
    this.charge((isLarge ? LARGE_OBJECT_BYTES : OBJECT_BYTES) + text.length)
    return value
  }

  /** A copy of exactly the right length, because a list that has grown has room for 17 values at least. */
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

/** The bytes of a document while it is encoded. */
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

  /** @param part - text has one byte in each character */
  write(part: string | Uint8Array): void {
    const at = this.#extend(part.length)
    if (typeof part !== 'string') this.#buffer.set(part, at)
    else if (part.length > 16) this.#buffer.write(part, at, 'latin1')
    else for (let index = 0; index < part.length; index++) this.#buffer[at + index] = part.charCodeAt(index)
  }

  /** @returns the length before */
  #extend(count: number): number {
    this.#length += count
    if (this.#length > this.#maxBytes) throw new Error(`the encoded document has more than ${this.#maxBytes} bytes`)
    if (this.#length > this.#buffer.length)
      this.#buffer = Buffer.concat([this.#buffer], Math.min(2 * this.#length, this.#maxBytes))
    return this.#length - count
  }
}
