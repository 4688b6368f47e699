/** Reads one page of the entries of a shared folder, sorted by name. Called by `share-answer.ts`. */

import { type BlockSource, entriesOf, packCid, unlimited, unpackCid } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { type DescribedEntry, EntryDescriber } from '../entry-describer.ts'
import { quoted, ShareError } from '../errors.ts'

const PAGE_ENTRIES = 200
/** A larger folder is sorted in sections of this many entries, to limit the memory and the work for one page. */
const SORTED_ENTRIES = 25 * PAGE_ENTRIES
/** No file system has longer names. A longer name is cut, and its entry gets no link. */
const MAX_NAME_CHARACTERS = 255
/** Estimated memory of an entry without its name and CID, and the work of sorting it. */
const [ENTRY_BYTES, SORTING_WORK] = [128, 1024]

let collator: Intl.Collator | undefined

export interface FolderEntries {
  readonly entries: readonly DescribedEntry[]
  /** The number of this page. The first page is 1. */
  readonly page: number
  readonly hasNext: boolean
  /** The number of entries and of pages. It is unknown if the folder is too large to be sorted as a whole. */
  readonly total: { readonly entries: number; readonly pages: number } | undefined
}

/**
 * @param pageText - the number of the page, as the request gives it
 * @param isDenied - whether the deny list refuses the path of an entry
 * @throws {ShareError} if the folder has no such page
 */
export async function readFolderPage(
  folder: CID,
  pageText: string,
  isDenied: (name: string) => boolean,
  blocks: BlockSource,
  signal: AbortSignal
): Promise<FolderEntries> {
  if (!/^[1-9]\d{0,5}$/.test(pageText))
    throw new ShareError('bad-request', `page ${quoted(pageText)} is not a page number`)
  const { allowance = unlimited } = blocks
  const page = Number(pageText)
  const offset = ((page - 1) * PAGE_ENTRIES) % SORTED_ENTRIES
  const skipped = (page - 1) * PAGE_ENTRIES - offset
  const section: { name: string; packed: string; size: number; isCut: boolean }[] = []
  let count = 0
  for await (const { name, cid, size } of entriesOf(folder, blocks, signal)) {
    if (++count > skipped + SORTED_ENTRIES) break
    if (count <= skipped) continue
    const isCut = name.length > MAX_NAME_CHARACTERS
    // Copy the start of a long name. A substring would keep the whole name in memory.
    const kept = isCut ? `${Buffer.from(name.slice(0, MAX_NAME_CHARACTERS))}…` : name
    const packed = packCid(cid)
    allowance.hold(ENTRY_BYTES + 2 * kept.length + packed.length)
    section.push({ name: kept, packed, size, isCut })
  }
  if (page > 1 && offset >= section.length) throw new ShareError('content-not-found', `the folder has no page ${page}`)
  await allowance.turn(SORTING_WORK * section.length)
  collator ??= new Intl.Collator('en', { numeric: true })
  const { compare } = collator
  const shown = section.sort((a, b) => compare(a.name, b.name)).slice(offset, offset + PAGE_ENTRIES)
  const links = shown.map(({ name, packed, size }) => ({ name, size, cid: unpackCid(packed) }))
  const described = await Array.fromAsync(new EntryDescriber(blocks, signal).describe(links))
  const entries = described.map((entry, at): DescribedEntry => {
    const isReachable = !shown[at]!.isCut && !/^\.{0,2}$|[/\0]/.test(entry.name) && !isDenied(entry.name)
    return isReachable ? entry : { ...entry, type: 'unknown' }
  })
  const total = count > SORTED_ENTRIES ? undefined : { entries: count, pages: Math.ceil(count / PAGE_ENTRIES) }
  return { entries, page, hasNext: count > page * PAGE_ENTRIES, total }
}
