/**
 * Writes a UnixFS file or directory as a TAR file. Called by the gateway (`?format=tar`) and the IPFS proxy (`get`).
 *
 * @see https://pubs.opengroup.org/onlinepubs/9699919799/utilities/pax.html
 */

import { nameOfBytes } from '@quorate/base/byte-names'
import { BadRequestError } from '@quorate/client/api'
import { contentOf, type ReadableBlocks, unlimited } from '@quorate/ipfs/dag'
import type { UnixFSDirectoryEntry, UnixFSEntry } from 'ipfs-unixfs-exporter'
import { quoted } from './errors.ts'
import { loadUnixfs } from './walk.ts'

const BLOCK_BYTES = 512
/** No system unpacks a longer path. */
const MAX_PATH_CHARACTERS = 4096
/** So many names of the root are checked before the file begins, so that a fault in them gets an error and not a broken download. */
const CHECKED_NAMES = 2048
/** The memory of an open directory without its path and its links. */
const DIRECTORY_BYTES = 4096

/** @param name - the name of the root in the file */
export async function* tarFile(
  root: UnixFSEntry,
  name: string,
  blocks: ReadableBlocks,
  signal: AbortSignal
): AsyncGenerator<Uint8Array> {
  const { exporter } = await loadUnixfs()
  const { tarHeader } = await import('./tar-header.ts')
  const { allowance = unlimited } = blocks
  /** The directories from the root to the current entry. */
  const open: { readonly path: string; readonly entries: AsyncIterator<UnixFSDirectoryEntry> }[] = []
  const nextEntry = async (): Promise<{ entry: UnixFSEntry; path: string } | undefined> => {
    for (let directory = open.at(-1); directory !== undefined; directory = open.at(-1)) {
      const step = await directory.entries.next()
      if (step.done !== true) {
        const path = pathOf(directory.path, step.value.name)
        return { path, entry: await exporter(step.value.cid, blocks, { signal }) }
      }
      open.pop()
      allowance.hold(-DIRECTORY_BYTES - 2 * directory.path.length)
    }
    return undefined
  }
  if (root.type === 'directory')
    for await (const child of root.entries({ length: CHECKED_NAMES, signal })) pathOf(name, child.name)
  for (
    let next: Awaited<ReturnType<typeof nextEntry>> = { entry: root, path: name };
    next !== undefined;
    next = await nextEntry()
  ) {
    const { entry, path } = next
    const unixfs = 'unixfs' in entry ? entry.unixfs : undefined
    const common = { path, mode: unixfs?.mode, mtimeSeconds: Number(unixfs?.mtime?.secs ?? 0n) }
    if (entry.type === 'object') throw new BadRequestError(`${entry.cid} is neither a file nor a directory`)
    if (entry.type === 'directory') {
      yield* tarHeader({ ...common, type: 'Directory', mode: unixfs?.mode ?? 0o755 })
      open.push({ path, entries: entry.entries({ signal }) })
      allowance.hold(DIRECTORY_BYTES + 2 * path.length)
    } else if (unixfs?.type === 'symlink') {
      yield* tarHeader({
        ...common,
        type: 'SymbolicLink',
        mode: 0o777,
        target: nameOfBytes(Buffer.from(unixfs.data ?? []))
      })
    } else {
      const size = Number(entry.size)
      yield* tarHeader({ ...common, type: 'File', size })
      if (size > 0) yield* contentOf(entry, { signal })
      yield new Uint8Array(padding(size))
    }
  }
  yield new Uint8Array(2 * BLOCK_BYTES)
}

/** @throws {BadRequestError} if a TAR file cannot have the entry */
function pathOf(directory: string, name: string): string {
  if (directory.length + name.length >= MAX_PATH_CHARACTERS)
    throw new BadRequestError(`the path of ${quoted(name)} has more than ${MAX_PATH_CHARACTERS} characters`)
  if (!isSafe(name)) throw new BadRequestError(`a TAR file cannot have the name ${quoted(name)}`)
  return `${directory}/${name}`
}

/**
 * Whether the name cannot let the file write outside of the folder into which it is unpacked. Windows also separates folders by a backslash. On other
 * systems it is a character like any other.
 */
function isSafe(name: string): boolean {
  return name !== '' && name !== '.' && !/[/\0]/.test(name) && !name.split('\\').includes('..')
}

const padding = (size: number): number => (BLOCK_BYTES - (size % BLOCK_BYTES)) % BLOCK_BYTES
