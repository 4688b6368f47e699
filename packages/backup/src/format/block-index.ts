/**
 * Encodes and decodes the index of one CAR file. The index lists the position and the links of each block, so that a
 * DAG can be walked without reading its content.
 */

import { createHash } from 'node:crypto'
import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import { inlineBytes, isLeafCodec, linksOf } from '@quorate/ipfs/blocks'
import type { CID } from 'multiformats/cid'

const CHECKSUM_BYTES = 32

/** The index entry of one block. All CIDs are in binary form. */
export interface IndexEntry {
  readonly cid: Uint8Array
  /** The byte offset of the block's data in the CAR file. */
  readonly offset: number
  readonly length: number
  /** The CIDs that the block links to. Undefined if the links cannot be read. */
  readonly links: readonly Uint8Array[] | undefined
}

/**
 * Returns the links of a block as the index stores them. An identity CID contains its block inline, so a link to one is
 * replaced by the links of that inline block. Returns undefined if the codec is unknown or the block is malformed.
 */
export function storedLinks(cid: CID, bytes: Uint8Array): Uint8Array[] | undefined {
  if (isLeafCodec(cid)) return []
  try {
    const links: Uint8Array[] = []
    for (const left = linksOf(cid, bytes).reverse(); left.length > 0; ) {
      const link = left.pop()!
      const inline = inlineBytes(link)
      if (inline === undefined) links.push(link.bytes)
      else for (const below of linksOf(link, inline).reverse()) left.push(below)
    }
    return links
  } catch {
    return undefined
  }
}

export class IndexWriter {
  readonly #writer = new ByteWriter(16 * 1024)

  add({ cid, offset, length, links }: IndexEntry): void {
    this.#writer.bytes(cid).varint(offset).varint(length)
    this.#writer.varint(links === undefined ? 0 : links.length + 1)
    for (const link of links ?? []) this.#writer.bytes(link)
  }

  /** Returns the index file for the CAR file at path `car`, in two parts: the entries and the checksum. */
  finish(car: string): Uint8Array[] {
    const body = this.#writer.finish()
    return [body, checksum(car, body)]
  }
}

/**
 * Computes the checksum of an index. It covers the path of the CAR file, so that an index cannot be mistaken for the
 * index of another file.
 */
const checksum = (car: string, body: Uint8Array): Buffer => createHash('sha256').update(car).update(body).digest()

/**
 * Validates an index file, and calls `found` for each entry.
 *
 * @param fits - receives the length that the CAR file must have according to the index, and returns whether the file
 *   has that length
 * @returns false if the index is damaged or `fits` returns false. In that case, `found` is never called
 */
export function decodeIndex(
  car: string,
  file: Uint8Array,
  found: (entry: IndexEntry) => void,
  fits: (carBytes: number) => boolean = () => true
): boolean {
  const body = file.subarray(0, -CHECKSUM_BYTES)
  if (!checksum(car, body).equals(file.subarray(-CHECKSUM_BYTES))) return false
  // Read the entries twice, first to validate them and then to report them. Keeping all entries of a file in memory
  // would take too much space.
  let carBytes = 0
  try {
    readEntries(body, ({ cid, offset, length, links }) => {
      carBytes = offset + length
      checkCid(cid)
      links?.forEach(checkCid)
    })
  } catch (error) {
    if (error instanceof MalformedError) return false
    throw error
  }
  if (!fits(carBytes)) return false
  readEntries(body, found)
  return true
}

function readEntries(body: Uint8Array, found: (entry: IndexEntry) => void): void {
  // Creating views of a plain Uint8Array is cheaper than creating views of a Buffer.
  const reader = new ByteReader(new Uint8Array(body.buffer, body.byteOffset, body.length))
  while (reader.remaining > 0) {
    const cid = reader.bytes()
    const offset = reader.varint()
    const length = reader.varint()
    if (offset + length >= 2 ** 31) throw new MalformedError('a block ends after 2 GiB')
    const count = reader.varint() - 1
    const links: Uint8Array[] = []
    while (links.length < count) links.push(reader.bytes())
    found({ cid, offset, length, links: count < 0 ? undefined : links })
  }
}

function checkCid(cid: Uint8Array): void {
  const reader = new ByteReader(cid)
  if (cid[0] !== 0x12) {
    if (reader.u8() !== 1) throw new MalformedError('a CID has an unknown version')
    reader.varint()
  }
  reader.varint()
  reader.skip(reader.varint())
  reader.end()
}
