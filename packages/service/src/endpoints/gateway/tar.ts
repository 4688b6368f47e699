/**
 * Writes a UnixFS file or directory as a TAR file. Called by the gateway (`?format=tar`) and the IPFS proxy (`get`).
 *
 * @see https://pubs.opengroup.org/onlinepubs/9699919799/utilities/pax.html
 */

import { nameOfBytes } from '@quorate/base/byte-names'
import { BadRequestError } from '@quorate/client/api'
import type { ReadableBlocks } from '@quorate/ipfs/dag'
import { contentOf } from '@quorate/ipfs/dag'
import type { UnixFSEntry } from 'ipfs-unixfs-exporter'

const BLOCK_BYTES = 512
/** Directory entries in memory. Only a directory that was made for an attack has more on one branch. */
const MAX_WAITING = 1_000_000
/** Limit of the names of the entries of one directory together. */
const MAX_NAME_CHARACTERS = 128_000_000

/** @param name - the name of the root in the file */
export async function* tarFile(
  root: UnixFSEntry,
  name: string,
  blocks: ReadableBlocks,
  signal: AbortSignal
): AsyncGenerator<Uint8Array> {
  const { exporter } = await import('@quorate/ipfs/unixfs')
  const { tarHeader } = await import('./tar-header.ts')
  const waiting: { path: string; load: () => Promise<UnixFSEntry> }[] = [{ path: name, load: async () => root }]
  for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
    const entry = await next.load()
    const { path } = next
    const unixfs = 'unixfs' in entry ? entry.unixfs : undefined
    const common = { path, mode: unixfs?.mode, mtimeSeconds: Number(unixfs?.mtime?.secs ?? 0n) }
    if (entry.type === 'object') throw new BadRequestError(`${entry.cid} is neither a file nor a directory`)
    if (entry.type === 'directory') {
      const children: typeof waiting = []
      let characters = 0
      for await (const { name: child, cid } of entry.entries({ signal })) {
        if (!isSafe(child))
          throw new BadRequestError(`a TAR file cannot have the name ${JSON.stringify(child.slice(0, 80))}`)
        children.push({ path: `${path}/${child}`, load: () => exporter(cid, blocks, { signal }) })
        if (waiting.length + children.length > MAX_WAITING)
          throw new BadRequestError(`${entry.cid} has more than ${MAX_WAITING} entries on one branch`)
        characters += child.length
        if (characters > MAX_NAME_CHARACTERS)
          throw new BadRequestError(`the names in ${entry.cid} have more than ${MAX_NAME_CHARACTERS} characters`)
      }
      // The names are checked first, so that a fault in the root gets an error and not a broken download.
      yield* tarHeader({ ...common, type: 'Directory', mode: unixfs?.mode ?? 0o755 })
      for (const child of children.reverse()) waiting.push(child)
    } else if (unixfs?.type === 'symlink') {
      yield* tarHeader({ ...common, type: 'SymbolicLink', target: nameOfBytes(Buffer.from(unixfs.data ?? [])) })
    } else {
      const size = Number(entry.size)
      yield* tarHeader({ ...common, type: 'File', size })
      if (size > 0) yield* contentOf(entry, { signal })
      yield new Uint8Array(padding(size))
    }
  }
  yield new Uint8Array(2 * BLOCK_BYTES)
}

/**
 * Whether the name cannot let the file write outside of the folder into which it is unpacked. Windows also separates folders by a backslash. On other
 * systems it is a character like any other.
 */
function isSafe(name: string): boolean {
  return name !== '' && name !== '.' && !/[/\0]/.test(name) && !name.split('\\').includes('..')
}

const padding = (size: number): number => (BLOCK_BYTES - (size % BLOCK_BYTES)) % BLOCK_BYTES
