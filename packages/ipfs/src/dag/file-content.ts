/**
 * Reads files at the pace of their reader. `ipfs-unixfs-exporter` reads a whole range into memory, however slowly it is consumed, so it is asked for
 * one small range after the other. Used by the embedded node, the gateway and the IPFS proxy.
 */

import type { IdentityNode, RawNode, UnixFSFile } from 'ipfs-unixfs-exporter'

/** Four blocks of the usual size. At most two of these ranges are in memory. */
const RANGE_BYTES = 1024 * 1024

/** Offset and length are in bytes. */
export interface ContentRange {
  readonly offset?: number
  /** The default is the rest of the file. */
  readonly length?: number
  readonly signal?: AbortSignal
  /** Reads one block after the other, in the order of the file. */
  readonly inOrder?: boolean
}

/** A range that is being read. */
interface Reading {
  readonly end: number
  readonly pieces: AsyncGenerator<Uint8Array, void, undefined>
  readonly first: Promise<IteratorResult<Uint8Array, void>>
}

type ReadableEntry = UnixFSFile | RawNode | IdentityNode

export const isSymlink = (file: ReadableEntry): file is UnixFSFile => 'unixfs' in file && file.unixfs.type === 'symlink'

/** Yields the bytes of a part of a file, or of the target of a symbolic link. @throws the error of the library if a block cannot be read, or the file is shorter than it says */
export async function* contentOf(
  file: ReadableEntry,
  { offset = 0, length = Number(file.size) - offset, signal, inOrder = false }: ContentRange = {}
): AsyncGenerator<Uint8Array> {
  if (isSymlink(file)) {
    // The library reads only files.
    yield (file.unixfs.data ?? new Uint8Array()).subarray(offset, offset + length)
    return
  }
  const begin = (start: number): Reading | undefined => {
    if (start >= offset + length) return undefined
    const end = Math.min(offset + length, start - (start % RANGE_BYTES) + RANGE_BYTES)
    const pieces = file.content({
      offset: start,
      length: end - start,
      ...(signal === undefined ? {} : { signal }),
      blockReadConcurrency: inOrder ? 1 : 8
    })
    const first = pieces.next()
    // It may fail before it is awaited.
    first.catch(() => undefined)
    return { end, pieces, first }
  }
  let next = begin(offset)
  while (next !== undefined) {
    const { end, pieces, first } = next
    if (!inOrder) next = begin(end)
    for (let step = await first; step.done !== true; step = await pieces.next()) yield step.value
    if (inOrder) next = begin(end)
  }
}
