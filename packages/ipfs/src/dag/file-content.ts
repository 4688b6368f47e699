/**
 * Reads files at the pace of their reader. `ipfs-unixfs-exporter` reads a whole range into memory, however slowly it is consumed, so it is asked for
 * one small range after the other. Used by the embedded node, the gateway and the IPFS proxy.
 */

import type { ExportContentOptions, UnixFSFile } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'

/** Four blocks of the usual size. */
const RANGE_BYTES = 1024 * 1024
/** The limits of the ranges that are read ahead: for one reader, and for all readers of this thread. */
const MAX_AHEAD = 4
const MAX_ALL_AHEAD = 32

let allAheadCount = 0

/** Offset and length are in bytes. */
export interface ContentRange {
  readonly offset?: number
  /** The default is the rest of the file. */
  readonly length?: number
  readonly signal?: AbortSignal
}

/** A range that is being read. */
interface Reading {
  readonly pieces: AsyncGenerator<Uint8Array, void, undefined>
  readonly first: Promise<IteratorResult<Uint8Array, void>>
}

/** The part of a file's entry that is needed to read it. */
export interface OpenFile {
  readonly type: 'file' | 'raw' | 'identity'
  readonly cid: CID
  readonly size: bigint
  /** All of the content, if it is in the first block. */
  readonly bytes?: Uint8Array | undefined
  /** The modification time in seconds since 1970. The author of the file chooses it, so it may be any number. */
  readonly mtimeSeconds?: number | undefined
  content(options?: ExportContentOptions): AsyncGenerator<Uint8Array, void, undefined>
}

export const isSymlink = (file: OpenFile): file is UnixFSFile =>
  (file as Partial<UnixFSFile>).unixfs?.type === 'symlink'

/**
 * Yields the bytes of a part of a file, or of the target of a symbolic link. A caller that stops early must call `return`.
 *
 * @throws the error of the library if a block cannot be read, or the file is shorter than it says
 */
export async function* contentOf(
  file: OpenFile,
  { offset = 0, length = Number(file.size) - offset, signal }: ContentRange = {}
): AsyncGenerator<Uint8Array> {
  if (isSymlink(file)) {
    // The library reads only files.
    yield (file.unixfs.data ?? new Uint8Array()).subarray(offset, offset + length)
    return
  }
  let start = offset
  const begin = (): Reading => {
    const end = Math.min(offset + length, start - (start % RANGE_BYTES) + RANGE_BYTES)
    const pieces = file.content({
      offset: start,
      length: end - start,
      ...(signal === undefined ? {} : { signal }),
      blockReadConcurrency: 8
    })
    const first = pieces.next()
    // It may fail before it is awaited.
    first.catch(() => undefined)
    start = end
    return { pieces, first }
  }
  const ahead: Reading[] = []
  try {
    for (let count = 1; ahead.length > 0 || start < offset + length; count++) {
      if (ahead.length > 0) allAheadCount--
      const { pieces, first } = ahead.shift() ?? begin()
      // The limit grows, because many readers leave early. Ranges begin together, so that their blocks share messages.
      const limit = ahead.length > MAX_AHEAD / 4 ? 0 : Math.min(count, MAX_AHEAD)
      while (ahead.length < limit && allAheadCount < MAX_ALL_AHEAD && start < offset + length) {
        ahead.push(begin())
        allAheadCount++
      }
      for (let step = await first; step.done !== true; step = await pieces.next()) yield step.value
    }
  } finally {
    allAheadCount -= ahead.length
  }
}
