/**
 * Parses DAG-PB as strictly as `@ipld/dag-pb` does, but without creating an object for each link. The library needs 30
 * MB and 90 ms for a block with 40,000 links, and the garbage collector is not aware of all of that memory. Link names
 * keep their exact bytes (see `base/src/byte-names.ts`).
 *
 * @see https://ipld.io/specs/codecs/dag-pb/spec/
 */

import { nameOfBytes } from '@quorate/base/byte-names'

/** The protobuf tags of the fields of a node (first line) and of a link (second line). */
const [DATA, LINK] = [0x0a, 0x12]
const [HASH, NAME, SIZE] = [0x0a, 0x12, 0x18]
/**
 * Each link is stored as five numbers: the start and end offsets of its CID, the start and end offsets of its name (-1
 * if it has none), and its size.
 */
const NUMBERS = 5
const VERSION_0 = 0x12

export class PbNode {
  readonly data: Uint8Array | undefined
  readonly #bytes: Buffer
  #links: number[] = []
  #at = 0

  /**
   * Parses a block. The node keeps a reference to the block instead of copying it.
   *
   * @throws if the block is malformed
   */
  constructor(block: Uint8Array) {
    this.#bytes = Buffer.from(block.buffer, block.byteOffset, block.length)
    let mayLink = true
    while (this.#at < block.length) {
      const tag = this.#varint(block.length)
      const end = this.#endOfField(block.length)
      if (tag === LINK && mayLink) this.#readLink(end)
      else if (tag === DATA && this.data === undefined) {
        this.data = block.subarray(this.#at, end)
        mayLink = this.#links.length === 0
      } else throw new Error(`a node of DAG-PB cannot have the tag ${tag} at this place`)
      this.#at = end
    }
  }

  get linkCount(): number {
    return this.#links.length / NUMBERS
  }

  /** The memory that this node occupies, in bytes, including its block. */
  get memory(): number {
    return this.#bytes.length + 8 * this.#links.length
  }

  /** Returns the CID of a link, in the encoding of `packCid`. */
  link(index: number): string {
    return this.#bytes.toString('latin1', this.#links[NUMBERS * index], this.#links[NUMBERS * index + 1])
  }

  links(): string[] {
    return Array.from({ length: this.linkCount }, (_, index) => this.link(index))
  }

  name(index: number): string | undefined {
    const [start, end] = [this.#links[NUMBERS * index + 2]!, this.#links[NUMBERS * index + 3]!]
    if (start < 0) return undefined
    const text = this.#bytes.toString('utf8', start, end)
    return text.includes('\ufffd') ? nameOfBytes(this.#bytes.subarray(start, end)) : text
  }

  size(index: number): number {
    return this.#links[NUMBERS * index + 4]!
  }

  /** The sum of the sizes that the links declare. */
  get linkedBytes(): number {
    let bytes = 0
    for (let at = 0; at < this.linkCount; at++) bytes += this.size(at)
    return bytes
  }

  /** Maps each name to the CID of the first link with that name. */
  linksByName(): Map<string, string> {
    const links = new Map<string, string>()
    for (let at = this.linkCount - 1; at >= 0; at--) links.set(this.name(at) ?? '', this.link(at))
    return links
  }

  /** Keeps only the first link of each name, as UnixFS requires when a directory is listed or changed. */
  dropRepeatedNames(): void {
    const seen = new Set<string>()
    const isFirst = Array.from({ length: this.linkCount }, (_, at) => seen.size < seen.add(this.name(at) ?? '').size)
    if (seen.size < this.linkCount) this.#links = this.#links.filter((_, at) => isFirst[Math.floor(at / NUMBERS)])
  }

  #readLink(end: number): void {
    if (this.#varint(end) !== HASH) throw new Error('a link does not begin with its CID')
    const cidEnd = this.#endOfField(end)
    const cidStart = this.#at
    const version = this.#numberOfCid(cidEnd)
    if (version !== 1 && version !== VERSION_0) throw new Error(`a link has a CID of version ${version}`)
    // In a version 1 CID, the codec and the hash function code come next, and are skipped.
    for (let count = version === VERSION_0 ? 0 : 2; count > 0; count--) this.#numberOfCid(cidEnd)
    if (this.#numberOfCid(cidEnd) !== cidEnd - this.#at) throw new Error('the hash of a link has a wrong length')
    this.#at = cidEnd
    let [nameStart, nameEnd, size] = [-1, -1, 0]
    for (let last = HASH; this.#at < end; ) {
      const tag = this.#varint(end)
      if (tag === NAME && last === HASH) {
        nameEnd = this.#endOfField(end)
        nameStart = this.#at
        this.#at = nameEnd
      } else if (tag === SIZE && last !== SIZE) size = this.#varint(end)
      else throw new Error(`a link cannot have the tag ${tag} at this place`)
      last = tag
    }
    this.#links.push(cidStart, cidEnd, nameStart, nameEnd, size)
  }

  #numberOfCid(limit: number): number {
    const start = this.#at
    const value = this.#varint(limit)
    if (this.#at - start > 1 && (this.#bytes[this.#at - 1] === 0 || this.#at - start > 9))
      throw new Error('a number in the CID of a link is too long')
    return value
  }

  /** Reads the length prefix of a field, and returns the offset at which the field ends. */
  #endOfField(limit: number): number {
    const length = this.#varint(limit)
    if (length > limit - this.#at) throw new Error('the data ends inside a field')
    return this.#at + length
  }

  #varint(limit: number): number {
    for (let value = 0, factor = 1; factor < 2 ** 64 && this.#at < limit; factor *= 128) {
      const byte = this.#bytes[this.#at++]!
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value
    }
    throw new Error('a number does not end')
  }
}
