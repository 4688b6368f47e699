/**
 * Reads the content of a UnixFS file. Used by `unixfs-exporter.ts` in place of the function of the library, which leaves a rejected promise behind if a block
 * below the second level cannot be read or is malformed. That would end the process.
 */

import { exporter, type ReadableStorage, type UnixFSFile } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { RAW } from './cids.ts'

type ContentOptions = NonNullable<Parameters<UnixFSFile['content']>[0]>

/** A block of the file that was not yielded yet. */
interface Part {
  readonly cid: CID
  /** The place of its first byte in the file, and the number of bytes in it and below it. */
  readonly start: bigint
  readonly size: bigint
  reading?: Promise<Uint8Array>
}

/**
 * Yields the bytes of a part of the file in their order.
 *
 * @throws the error of `read`
 * @throws {IpfsRequestError} `corrupt` if a block does not have the size that the one above it says
 */
export async function* readContent(
  file: UnixFSFile,
  read: (cid: CID) => Promise<Uint8Array>,
  { offset = 0, length = Number(file.size) - offset, blockReadConcurrency = 1 }: ContentOptions
): AsyncGenerator<Uint8Array, void, undefined> {
  const from = BigInt(offset)
  const to = from + BigInt(length)
  const within = (bytes: Uint8Array, start: bigint): Uint8Array =>
    bytes.subarray(Number(from > start ? from - start : 0n), Number(to > start ? to - start : 0n))

  /** The next one is the last. */
  const waiting: Part[] = []
  let readingCount = 0
  /** @returns the bytes in the block itself */
  const open = ({ cid, node, unixfs }: UnixFSFile, start: bigint): Uint8Array => {
    const { data = new Uint8Array(), blockSizes } = unixfs
    if (node.Links.length !== blockSizes.length) throw corrupt(cid)
    const parts: Part[] = []
    let at = start + BigInt(data.length)
    for (const [index, { Hash }] of node.Links.entries()) {
      const size = blockSizes[index]!
      // Empty blocks are left out, because a few of them can be a tree without end.
      if (size > 0n && at < to && at + size > from) parts.push({ cid: Hash, start: at, size })
      at += size
    }
    for (const part of parts.reverse()) waiting.push(part)
    return within(data, start)
  }

  const first = open(file, 0n)
  if (first.length > 0) yield first
  for (;;) {
    for (let at = waiting.length - 1; at >= 0 && readingCount < blockReadConcurrency; at--) {
      const part = waiting[at]!
      if (part.reading !== undefined) continue
      part.reading = read(part.cid)
      // It may fail before it is awaited, or never be awaited.
      part.reading.catch(() => undefined)
      readingCount++
    }
    const part = waiting.pop()
    if (part === undefined) return
    const { cid, start, size, reading } = part
    const bytes = await (reading ?? read(cid))
    if (reading !== undefined) readingCount--
    let piece: Uint8Array
    if (cid.code === RAW) {
      if (BigInt(bytes.length) !== size) throw corrupt(cid)
      piece = within(bytes, start)
    } else {
      const entry = await exporter(cid, only(bytes))
      if (entry.type !== 'file' || entry.size !== size) throw corrupt(cid)
      piece = open(entry, start)
    }
    if (piece.length > 0) yield piece
  }
}

const corrupt = (cid: CID): IpfsRequestError =>
  new IpfsRequestError(`block ${cid} is not the part of a file that the block above it describes`, 'corrupt')

/** A store with one block. */
export const only = (bytes: Uint8Array): ReadableStorage => ({
  async *get() {
    yield bytes
  }
})
