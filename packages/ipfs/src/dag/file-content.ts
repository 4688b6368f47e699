/** Streams the content of a file with backpressure, and reads a limited number of ranges ahead of the consumer. */

import { type OpenFile, readContent } from './unixfs-content.ts'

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
}

/** A range that is being read. */
interface Reading {
  readonly pieces: AsyncGenerator<Uint8Array, void>
  readonly first: Promise<IteratorResult<Uint8Array, void>>
}

/**
 * Yields the bytes of a part of a file. For a symbolic link, the content is the link's target path. A caller that stops
 * early must call `return`.
 *
 * @throws if a block cannot be read, or if the file is shorter than its declared size
 */
export async function* contentOf(
  file: OpenFile,
  { offset = 0, length = file.size - offset }: ContentRange = {}
): AsyncGenerator<Uint8Array> {
  let start = offset
  const begin = (): Reading => {
    const end = Math.min(offset + length, start - (start % RANGE_BYTES) + RANGE_BYTES)
    const pieces = readContent(file, start, end)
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
