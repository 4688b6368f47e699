/**
 * Reads and writes CAR files, for uploads, downloads, backups and Kubo. A CAR file is a header followed by *sections*,
 * each of which is a length, a CID and the CID's block. Blocks are not verified here.
 *
 * @see https://ipld.io/specs/transport/car/
 */

import { decode, encode } from '@ipld/dag-cbor'
import { ByteWriter, errorMessage, MalformedError, orUndefined } from '@quorate/base'
import { CID } from 'multiformats/cid'
import { MAX_BLOCK_BYTES } from './cids.ts'

const MAX_CID_BYTES = 4096
/** The fixed header of version 2, and the places in it that say where the enclosed file of version 1 is. */
const VERSION_2 = { bytes: 40, offset: 16, size: 24 } as const

export const carHeader = (root: CID): Uint8Array =>
  new ByteWriter().bytes(encode({ roots: [root], version: 1 })).finish()

/** Returns what precedes a block in its section. */
export const sectionHead = ({ bytes: cid }: CID, { length }: Uint8Array): Uint8Array =>
  new ByteWriter(8 + cid.length)
    .varint(cid.length + length)
    .raw(cid)
    .finish()

/** The file ends inside its header or a section. */
export class CutOffError extends MalformedError {}

export interface CarReaderInit {
  /** @default MAX_BLOCK_BYTES */
  readonly maxBlockBytes?: number
  /** If true, a block is valid only until the next one is read. A long download then allocates nothing per block. */
  readonly reusesBuffer?: boolean
}

/** Its methods throw `MalformedError` if the file is damaged, and pass on the errors of the stream. */
export class CarReader implements AsyncDisposable {
  /** The number of bytes that have been read. */
  position = 0
  readonly #chunks: AsyncIterator<Uint8Array> | Iterator<Uint8Array>
  readonly #maxBytes: number
  readonly #buffer: Uint8Array | undefined
  #unread: Uint8Array = new Uint8Array()
  /** The position at which the blocks of a version 2 file end. */
  #end = Number.POSITIVE_INFINITY

  constructor(body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>, init: CarReaderInit = {}) {
    this.#chunks = Symbol.asyncIterator in body ? body[Symbol.asyncIterator]() : body[Symbol.iterator]()
    this.#maxBytes = (init.maxBlockBytes ?? MAX_BLOCK_BYTES) + MAX_CID_BYTES
    this.#buffer = init.reusesBuffer ? Buffer.allocUnsafeSlow(this.#maxBytes) : undefined
  }

  /** Reads the header. A caller that does not need the roots of a version 1 file may begin with `next`. */
  async roots(): Promise<readonly CID[]> {
    let header = await this.#header()
    if (header.version === 2) {
      const fixed = Buffer.from(await this.#exactly(VERSION_2.bytes))
      const start = Number(fixed.readBigUInt64LE(VERSION_2.offset))
      if (start < this.position) throw new MalformedError('its data would begin before its header ends')
      while (this.position < start) await this.#exactly(Math.min(start - this.position, this.#maxBytes))
      this.#end = start + Number(fixed.readBigUInt64LE(VERSION_2.size))
      header = await this.#header()
    }
    const { version } = header
    // Go encodes an empty list as null, and Kubo also accepts a header without the field.
    const roots = header.roots ?? []
    if (typeof version === 'number' && version !== 1) throw new MalformedError(`Invalid CAR version: ${version}`)
    if (version !== 1 || !Array.isArray(roots) || !roots.every((root) => root instanceof CID))
      throw new MalformedError('its header is not valid')
    return roots
  }

  /** Returns the next block, or undefined at the end of the file. */
  async next(): Promise<{ readonly cid: CID; readonly bytes: Uint8Array } | undefined> {
    if (this.position === 0) await this.#section()
    if (this.position >= this.#end || (this.#unread.length === 0 && !(await this.#receive()))) return undefined
    const section = await this.#section()
    try {
      const [cid, bytes] = CID.decodeFirst(section)
      return { cid, bytes }
    } catch (cause) {
      throw new MalformedError(errorMessage(cause))
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chunks.return?.()
  }

  async #header(): Promise<{ readonly version?: unknown; readonly roots?: unknown }> {
    const section = await this.#section()
    return orUndefined(() => decode<object | null>(section)) ?? {}
  }

  async #section(): Promise<Uint8Array> {
    let length = 0
    for (let factor = 1, byte = 0x80; byte >= 0x80; factor *= 0x80) {
      byte = (this.#unread.length > 0 ? this.#take(1) : await this.#exactly(1))[0]!
      length += (byte & 0x7f) * factor
      if (length > this.#maxBytes || factor > 2 ** 56)
        throw new MalformedError(`it has a part of at least ${length} bytes, more than a block may have`)
    }
    return await this.#exactly(length)
  }

  async #exactly(length: number): Promise<Uint8Array> {
    if (length <= this.#unread.length) return this.#take(length)
    const whole = this.#buffer?.subarray(0, length) ?? new Uint8Array(length)
    for (let filled = 0; filled < length; ) {
      if (this.#unread.length === 0 && !(await this.#receive())) throw new CutOffError('Unexpected end of data')
      const piece = this.#take(length - filled)
      whole.set(piece, filled)
      filled += piece.length
    }
    return whole
  }

  #take(maxBytes: number): Uint8Array {
    const piece = this.#unread.subarray(0, maxBytes)
    this.#unread = this.#unread.subarray(piece.length)
    this.position += piece.length
    return piece
  }

  /** Waits for more bytes. Returns false at the end of the stream. */
  async #receive(): Promise<boolean> {
    while (this.#unread.length === 0) {
      const step = await this.#chunks.next()
      if (step.done === true) return false
      this.#unread = step.value
    }
    return true
  }
}
