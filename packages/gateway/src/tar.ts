/**
 * Writes a UnixFS file or directory as a TAR file. Called by the gateway (`?format=tar`) and the IPFS proxy (`get`).
 *
 * @see https://pubs.opengroup.org/onlinepubs/9699919799/utilities/pax.html
 */

import { nameOfBytes } from '@quorate/base/byte-names'
import { type BlockSource, contentOf, type OpenEntry } from '@quorate/ipfs/dag'
import { archiveEntries, type Child } from './archive-entries.ts'

const BLOCK_BYTES = 512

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
  for await (const { entry, path } of archiveEntries(root, { format: 'TAR', name, only }, blocks, signal)) {
    const common = { path, mode: entry.mode, mtimeSeconds: entry.mtimeSeconds ?? 0 }
    if (entry.type === 'directory') {
      yield* tarHeader({ ...common, type: 'Directory', mode: entry.mode ?? 0o755 })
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

const padding = (size: number): number => (BLOCK_BYTES - (size % BLOCK_BYTES)) % BLOCK_BYTES
