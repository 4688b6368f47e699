/** Describes a file or folder, and lists one page of a folder's entries, for `/ls` and the routes of the tree. */

import { Deadline, errorMessage, orUndefined } from '@quorate/base'
import { nameOfBytes } from '@quorate/base/byte-names'
import {
  ApiError,
  BadRequestError,
  type ContentEntry,
  type ContentListing,
  type FileStat,
  formatContentPath,
  type ListingQuery
} from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import { type DirectoryEntry, entriesOf, leastEntries, RAW, UnixFsBlock } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import type { OpenContent } from './content-reader.ts'

/** The number of entries whose blocks are read at the same time. */
const BATCH_ENTRIES = 16
const MANY_ENTRIES = 100_000
/** An entry whose block has not arrived within this time is listed with an error. */
const ENTRY_TIMEOUT_MS = 5000
/**
 * A page ends early once it has taken this long, has read this many bytes of blocks, or has this many characters in
 * names and symlink targets. A folder can have any number of missing blocks, and names that are a megabyte long.
 */
const PAGE_LIMITS = { ms: 4000, blockBytes: 16 * 1024 * 1024, characters: 256 * 1024 } as const
/** The estimated memory of an entry without its name, and of one character, as an object and as JSON text. */
const [ENTRY_BYTES, CHARACTER_BYTES] = [1024, 8]

export async function listingOf(content: OpenContent, { after, limit }: ListingQuery): Promise<ContentListing> {
  const { path, cid, blocks, allowance, signal } = content
  const entry = describe(path.segments.at(-1) ?? '', cid, await blocks.read(cid))
  const entries: ContentEntry[] = []
  const listing = { path: formatContentPath(path), entry, entries }
  const position = after === undefined ? [] : positionOf(after, cid)
  if (entry.type !== 'directory') return listing
  if (limit === 0) {
    const count = await leastEntries(cid, blocks.read, signal)
    return count > MANY_ENTRIES ? { ...listing, leastEntries: count } : listing
  }

  const endMs = performance.now() + PAGE_LIMITS.ms
  let [blockBytes, characters] = [0, 0]
  const count = (text = ''): void => {
    characters += text.length
    allowance.hold(CHARACTER_BYTES * text.length)
  }
  const batch: DirectoryEntry[] = []
  const describeBatch = async (): Promise<void> => {
    using deadline = new Deadline(ENTRY_TIMEOUT_MS, signal)
    const { read } = content.blocksUntil(deadline.signal)
    const readCounted = async (cid: CID): Promise<Uint8Array> => {
      const bytes = await read(cid)
      blockBytes += bytes.length
      return bytes
    }
    const describeEntry = async ({ name, cid, size }: DirectoryEntry): Promise<ContentEntry> => {
      try {
        content.refuseEntry(name)
        blocks.guard?.check(cid)
        const described = await describeLink({ name, cid, size }, readCounted)
        count(described.target)
        return described
      } catch (cause) {
        signal.throwIfAborted()
        const late = `the block ${cid} has not arrived within ${ENTRY_TIMEOUT_MS / 1000} seconds`
        const error = deadline.signal.aborted ? new ApiError('ipfs-timeout', late) : cause
        const reason = { error: errorMessage(error), errorCode: codeOf(error) }
        return { name, cid: cid.toString(), type: 'unknown', size: 0, ...reason }
      }
    }
    entries.push(...(await Promise.all(batch.splice(0).map(describeEntry))))
  }
  const isFull = (): boolean =>
    entries.length + batch.length === limit ||
    characters > PAGE_LIMITS.characters ||
    blockBytes > PAGE_LIMITS.blockBytes ||
    performance.now() > endMs

  let last: readonly number[] | undefined
  let next: string | undefined
  for await (const link of entriesOf(cid, blocks, signal, position)) {
    if (last !== undefined && isFull()) {
      next = [tagOf(cid), ...last].join('.')
      break
    }
    last = link.position
    allowance.hold(ENTRY_BYTES)
    count(link.name)
    if (batch.push(link) === BATCH_ENTRIES) await describeBatch()
  }
  await describeBatch()
  // The folder itself may have been denied while its entries were read.
  blocks.guard?.check(cid)
  return { ...listing, ...(next !== undefined && { next }) }
}

/** Describes an entry of a folder. The caller must check it against the deny list. */
export async function describeLink(
  { name, cid, size }: Omit<DirectoryEntry, 'position'>,
  read: (cid: CID) => Promise<Uint8Array>
): Promise<ContentEntry> {
  // A raw block has no metadata, and its link has its size, so the block need not be read.
  if (cid.code === RAW && size > 0) return { name, cid: cid.toString(), type: 'file', size: sizeOf(size) }
  return describe(name, cid, await read(cid))
}

export async function fileStatOf({ path, cid, blocks }: OpenContent): Promise<FileStat> {
  const block = await blocks.read(cid)
  const { cumulativeSize = block.length, links } = orUndefined(() => new UnixFsBlock(cid, block)) ?? {}
  const entry = describe(path.segments.at(-1) ?? '', cid, block)
  return { ...entry, cumulativeSize: sizeOf(cumulativeSize), childBlocks: links?.linkCount ?? 0 }
}

/** A cursor begins with this tag, so that it is not applied to another folder, for example after a name has changed. */
const tagOf = (folder: CID): string => Buffer.from(folder.multihash.bytes.subarray(-4)).toString('hex')

function positionOf(cursor: string, folder: CID): number[] {
  const [tag, ...numbers] = cursor.split('.')
  if (tag === tagOf(folder) && /^\w+(?:\.[1-9]\d{0,6}){1,65}$/.test(cursor)) return numbers.map(Number)
  throw new BadRequestError(
    `parameter after invalid: ${JSON.stringify(cursor.slice(0, 80))} is not a cursor of the folder ${folder}`
  )
}

/** Whoever created a DAG chose its sizes, so they may be any number. */
const sizeOf = (size: number): number => Math.max(0, Math.min(size, Number.MAX_SAFE_INTEGER))

function describe(name: string, cid: CID, block: Uint8Array): ContentEntry {
  const stat = orUndefined(() => new UnixFsBlock(cid, block))
  if (stat === undefined) return { name, cid: cid.toString(), type: 'other', size: block.length }
  const { type, mode = 0, mtime, data } = stat
  return {
    name,
    cid: cid.toString(),
    type,
    size: sizeOf(type === 'directory' ? stat.cumulativeSize : stat.size),
    ...(mode !== 0 && { mode }),
    ...(mtime !== undefined && Number.isSafeInteger(mtime.seconds) && { mtime: mtime.seconds }),
    ...(mtime !== undefined && mtime.nanoseconds > 0 && { mtimeNsecs: mtime.nanoseconds }),
    ...(type === 'symlink' && { target: nameOfBytes(Buffer.from(data ?? [])) })
  }
}
