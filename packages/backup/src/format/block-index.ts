/** The index of one CAR file: where its blocks are, and their links. With the links, a DAG can be walked without reading its content. */

import { createHash } from 'node:crypto'
import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import { inlineBytes, isLeafCodec, linksOf } from '@quorate/ipfs/blocks'
import type { CID } from 'multiformats/cid'

const CHECKSUM_BYTES = 32

/** CIDs are in their binary form. */
export interface IndexEntry {
  readonly cid: Uint8Array
  /** Of the content of the block, in the CAR file. */
  readonly offset: number
  readonly length: number
  /** Undefined if they cannot be read. */
  readonly links: readonly Uint8Array[] | undefined
}

/** The links of a block. An identity CID contains its block, so its own links take its place. Undefined if the codec is unknown or the block malformed. */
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

  /** The parts of the file. */
  finish(car: string): Uint8Array[] {
    const body = this.#writer.finish()
    return [body, checksum(car, body)]
  }
}

/** It includes the path of the CAR file, so that an index cannot pass for that of another file. */
const checksum = (car: string, body: Uint8Array): Buffer => createHash('sha256').update(car).update(body).digest()

/**
 * Calls `found` for each entry.
 *
 * @param fits - gets the length that the CAR file must have
 * @returns false, without any call of `found`, if the index is damaged or does not fit
 */
export function decodeIndex(
  car: string,
  file: Uint8Array,
  found: (entry: IndexEntry) => void,
  fits: (carBytes: number) => boolean = () => true
): boolean {
  const body = file.subarray(0, -CHECKSUM_BYTES)
  if (!checksum(car, body).equals(file.subarray(-CHECKSUM_BYTES))) return false
  // The entries are read twice, because those of one file would take much memory together.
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
  // Views of a plain array are cheaper than those of a Buffer.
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
