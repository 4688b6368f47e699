/** Walks a UnixFS file or directory for an archive, within the limits that TAR and ZIP files have in common. */

import { ApiError, BadRequestError } from '@quorate/client/api'
import {
  type BlockSource,
  type DirectoryEntry,
  entriesOf,
  leastEntries,
  type OpenEntry,
  openEntry,
  unlimited
} from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { quoted } from './errors.ts'

/** Maximum length of a path in the archive. No operating system can unpack a longer one. */
const MAX_PATH_CHARACTERS = 4096
/**
 * Number of entries of the root directory whose names are checked before the response starts. An invalid name among
 * them then causes a proper error instead of a truncated download.
 */
const CHECKED_NAMES = 2048
/** The few blocks that `leastEntries` reads can only reach this number if they repeat the same folders. */
const MAX_REPEATED_ENTRIES = 10_000_000
/** Estimated memory of a directory that is being traversed, not counting its path and its links. */
const DIRECTORY_BYTES = 4096

export type Child = Pick<DirectoryEntry, 'name' | 'cid'>

export interface Archive {
  readonly format: 'TAR' | 'ZIP'
  /** The name of the root entry in the archive. */
  readonly name: string
  /** The entries of the root directory to include. The default is all of them. */
  readonly only?: readonly Child[] | undefined
  /** Returns the name that an entry of a directory gets in the archive. The default is its own name. */
  readonly rename?: (name: string, directory: CID) => Promise<string>
}

export interface ArchiveEntry {
  readonly entry: Exclude<OpenEntry, { type: 'object' }>
  readonly path: string
}

/** Yields `root` and everything below it, each directory before its entries. */
export async function* archiveEntries(
  root: OpenEntry,
  { format, name, only, rename }: Archive,
  blocks: BlockSource,
  signal: AbortSignal
): AsyncGenerator<ArchiveEntry> {
  const { allowance = unlimited } = blocks
  /** The stack of directories that are being traversed, from the root to the current entry. */
  const open: { readonly cid: CID; readonly path: string; readonly entries: AsyncIterator<Child> | Iterator<Child> }[] =
    []
  const nextEntry = async (): Promise<{ entry: OpenEntry; path: string } | undefined> => {
    for (let directory = open.at(-1); directory !== undefined; directory = open.at(-1)) {
      const step = await directory.entries.next()
      if (step.done !== true) {
        const child = step.value
        checkName(format, directory.path, child.name)
        const path = `${directory.path}/${rename === undefined ? child.name : await rename(child.name, directory.cid)}`
        return { path, entry: await openEntry(child.cid, blocks) }
      }
      open.pop()
      allowance.hold(-DIRECTORY_BYTES - 2 * directory.path.length)
    }
    return undefined
  }
  if (root.type === 'directory') {
    let checked = 0
    for await (const child of only ?? entriesOf(root.cid, blocks, signal)) {
      checkName(format, name, child.name)
      if (++checked === CHECKED_NAMES) break
    }
    const count = await leastEntries(root.cid, blocks.read, signal)
    if (count > MAX_REPEATED_ENTRIES)
      throw new ApiError(
        'too-large',
        `${root.cid} contains the same folders so often that its ${format} file would have at least ${count} entries, and the limit for that is ${MAX_REPEATED_ENTRIES}. Download a part of it, or use the format car`
      )
  }
  for (
    let next: Awaited<ReturnType<typeof nextEntry>> = { entry: root, path: name };
    next !== undefined;
    next = await nextEntry()
  ) {
    const { entry, path } = next
    if (entry.type === 'object') throw new BadRequestError(`${entry.cid} is neither a file nor a directory`)
    yield { entry, path }
    if (entry.type !== 'directory') continue
    const chosen = open.length === 0 ? only?.values() : undefined
    open.push({ cid: entry.cid, path, entries: chosen ?? entriesOf(entry.cid, blocks, signal) })
    allowance.hold(DIRECTORY_BYTES + 2 * path.length)
  }
}

/** @throws {BadRequestError} if the path of an entry is too long, or its name is unsafe */
function checkName(format: Archive['format'], directory: string, name: string): void {
  if (directory.length + name.length >= MAX_PATH_CHARACTERS)
    throw new BadRequestError(`the path of ${quoted(name)} has more than ${MAX_PATH_CHARACTERS} characters`)
  if (!isSafe(name)) throw new BadRequestError(`a ${format} file cannot have the name ${quoted(name)}`)
}

/**
 * Whether a name is safe, meaning that it cannot make the unpacker write outside the target folder. A backslash is a
 * path separator on Windows, but an ordinary character elsewhere. So a name with backslashes is refused only if Windows
 * would find a `..` segment in it, as in `a\..\b`.
 */
export function isSafe(name: string): boolean {
  return name !== '' && name !== '.' && !/[/\0]/.test(name) && !name.split('\\').includes('..')
}
