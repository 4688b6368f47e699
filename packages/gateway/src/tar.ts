/**
 * Writes a UnixFS file or directory as a TAR file. Called by the gateway (`?format=tar`) and the IPFS proxy (`get`).
 *
 * @see https://pubs.opengroup.org/onlinepubs/9699919799/utilities/pax.html
 */

import { nameOfBytes } from '@quorate/base/byte-names'
import { ApiError, BadRequestError } from '@quorate/client/api'
import {
  type BlockSource,
  contentOf,
  type DirectoryEntry,
  entriesOf,
  leastEntries,
  type OpenEntry,
  openEntry,
  unlimited
} from '@quorate/ipfs/dag'
import { quoted } from './errors.ts'

const BLOCK_BYTES = 512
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

type Child = Pick<DirectoryEntry, 'name' | 'cid'>

/**
 * Yields the bytes of a TAR archive that contains `root` and everything below it.
 *
 * @param name - the name of the root entry in the archive
 * @param only - the entries of the root directory to include. The default is all of them
 */
export async function* tarFile(
  root: OpenEntry,
  name: string,
  blocks: BlockSource,
  signal: AbortSignal,
  only?: readonly Child[]
): AsyncGenerator<Uint8Array> {
  const { tarHeader } = await import('./tar-header.ts')
  const { allowance = unlimited } = blocks
  /** The stack of directories that are being traversed, from the root to the current entry. */
  const open: { readonly path: string; readonly entries: AsyncIterator<Child> | Iterator<Child> }[] = []
  const nextEntry = async (): Promise<{ entry: OpenEntry; path: string } | undefined> => {
    for (let directory = open.at(-1); directory !== undefined; directory = open.at(-1)) {
      const step = await directory.entries.next()
      if (step.done !== true) {
        const path = pathOf(directory.path, step.value.name)
        return { path, entry: await openEntry(step.value.cid, blocks) }
      }
      open.pop()
      allowance.hold(-DIRECTORY_BYTES - 2 * directory.path.length)
    }
    return undefined
  }
  if (root.type === 'directory') {
    let checked = 0
    for await (const child of only ?? entriesOf(root.cid, blocks, signal)) {
      pathOf(name, child.name)
      if (++checked === CHECKED_NAMES) break
    }
    const count = await leastEntries(root.cid, blocks.read, signal)
    if (count > MAX_REPEATED_ENTRIES)
      throw new ApiError(
        'too-large',
        `${root.cid} contains the same folders so often that its TAR file would have at least ${count} entries, and the limit for that is ${MAX_REPEATED_ENTRIES}. Download a part of it, or use the format car`
      )
  }
  for (
    let next: Awaited<ReturnType<typeof nextEntry>> = { entry: root, path: name };
    next !== undefined;
    next = await nextEntry()
  ) {
    const { entry, path } = next
    if (entry.type === 'object') throw new BadRequestError(`${entry.cid} is neither a file nor a directory`)
    const common = { path, mode: entry.mode, mtimeSeconds: entry.mtimeSeconds ?? 0 }
    if (entry.type === 'directory') {
      yield* tarHeader({ ...common, type: 'Directory', mode: entry.mode ?? 0o755 })
      const chosen = open.length === 0 ? only?.values() : undefined
      open.push({ path, entries: chosen ?? entriesOf(entry.cid, blocks, signal) })
      allowance.hold(DIRECTORY_BYTES + 2 * path.length)
    } else if (entry.isSymlink) {
      yield* tarHeader({ ...common, type: 'SymbolicLink', mode: 0o777, target: nameOfBytes(Buffer.from(entry.data)) })
    } else {
      const { size } = entry
      yield* tarHeader({ ...common, type: 'File', size })
      yield* contentOf(entry)
      yield new Uint8Array(padding(size))
    }
  }
  yield new Uint8Array(2 * BLOCK_BYTES)
}

/**
 * Returns the path of a directory entry in the archive.
 *
 * @throws {BadRequestError} if the path is too long or the name is unsafe
 */
function pathOf(directory: string, name: string): string {
  if (directory.length + name.length >= MAX_PATH_CHARACTERS)
    throw new BadRequestError(`the path of ${quoted(name)} has more than ${MAX_PATH_CHARACTERS} characters`)
  if (!isSafe(name)) throw new BadRequestError(`a TAR file cannot have the name ${quoted(name)}`)
  return `${directory}/${name}`
}

/**
 * Whether a name is safe, meaning that it cannot make the unpacker write outside the target folder. A backslash is a
 * path separator on Windows, but an ordinary character elsewhere. So a name with backslashes is refused only if Windows
 * would find a `..` segment in it, as in `a\..\b`.
 */
function isSafe(name: string): boolean {
  return name !== '' && name !== '.' && !/[/\0]/.test(name) && !name.split('\\').includes('..')
}

const padding = (size: number): number => (BLOCK_BYTES - (size % BLOCK_BYTES)) % BLOCK_BYTES
