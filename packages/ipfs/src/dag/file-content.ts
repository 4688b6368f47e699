/**
 * Streams the content of a file with backpressure. The library `ipfs-unixfs-exporter` reads a whole requested byte
 * range into memory, even if the consumer is slow. This module therefore requests one small range at a time. Used by
 * the embedded node, the gateway and the IPFS proxy.
 */

import type { ExportContentOptions, UnixFSFile } from 'ipfs-unixfs-exporter'
import type { CID } from 'multiformats/cid'

/** A file is read in byte ranges of this size, which is four blocks of the typical size. */
const RANGE_BYTES = 1024 * 1024
/**
 * Maximum number of ranges that are read ahead: `MAX_AHEAD` for one reader, and `MAX_ALL_AHEAD` for all readers in this
 * thread.
 */
const MAX_AHEAD = 4
const MAX_ALL_AHEAD = 32

let allAheadCount = 0

/** The part of a file to read. `offset` and `length` are in bytes. */
export interface ContentRange {
  readonly offset?: number
  /** The number of bytes to read. The default is the rest of the file. */
  readonly length?: number
  readonly signal?: AbortSignal
}

/** A range that is being read. */
interface Reading {
  readonly pieces: AsyncGenerator<Uint8Array, void, undefined>
  readonly first: Promise<IteratorResult<Uint8Array, void>>
}

/** The fields of an exported file entry that are needed to read its content. */
export interface OpenFile {
  readonly type: 'file' | 'raw' | 'identity'
  readonly cid: CID
  readonly size: bigint
  /** The complete content, if the file's root block contains all of it. */
  readonly bytes?: Uint8Array | undefined
  /**
   * The modification time in seconds since 1970. Whoever created the file chose this value, so it may be any number.
   */
  readonly mtimeSeconds?: number | undefined
  content(options?: ExportContentOptions): AsyncGenerator<Uint8Array, void, undefined>
}

export const isSymlink = (file: OpenFile): file is UnixFSFile =>
  (file as Partial<UnixFSFile>).unixfs?.type === 'symlink'

/**
 * Yields the bytes of a part of a file. For a symbolic link, the content is the link's target path. A caller that stops
 * early must call `return`.
 *
 * @throws the error of the exporter if a block cannot be read, or if the file is shorter than its declared size
 */
export async function* contentOf(
  file: OpenFile,
  { offset = 0, length = Number(file.size) - offset, signal }: ContentRange = {}
): AsyncGenerator<Uint8Array> {
  if (isSymlink(file)) {
    // The exporter can read only regular files, so the target of a link is taken directly from its block.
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
    // This prevents an unhandled rejection, because the read may fail before it is awaited.
    first.catch(() => undefined)
    start = end
    return { pieces, first }
  }
  const ahead: Reading[] = []
  try {
    for (let count = 1; ahead.length > 0 || start < offset + length; count++) {
      if (ahead.length > 0) allAheadCount--
      const { pieces, first } = ahead.shift() ?? begin()
      // Many readers stop early, so only one range is read ahead at first, and then more. New ranges are started only
      // when at most one range is still ahead. Several ranges then start together, and the requests for their blocks
      // can share network messages.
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
