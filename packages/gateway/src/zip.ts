/**
 * Writes a UnixFS file or directory as a ZIP file. Called for the page of a shared folder, and by the REST API.
 *
 * @see https://pkware.cachefly.net/webdocs/casestudies/APPNOTE.TXT
 */

import { escapeName } from '@quorate/base/byte-names'
import { BadRequestError } from '@quorate/client/api'
import { type BlockSource, contentOf, findEntry, type OpenEntry, unlimited } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { archiveEntries, type Child, isSafe } from './archive-entries.ts'
import { quoted } from './errors.ts'

export const ZIP_TYPE = 'application/zip'

/** A ZIP file ends with a list of its entries. This is the memory for one entry of that list, without its path. */
const LISTED_BYTES = 768
/** The file types in a Unix mode. */
const [FILE, DIRECTORY, SYMLINK] = [0o100000, 0o40000, 0o120000]
const MAX_MTIME_SECONDS = 2 ** 32

/**
 * Yields the bytes of a ZIP archive that contains `root` and everything below it, without compression. After a failure
 * the list of entries is never written, so no program takes the bytes so far for a whole archive.
 *
 * @param name - the name of the root entry in the archive
 * @param only - the entries of the root directory to include. The default is all of them
 */
export async function* zipFile(
  root: OpenEntry,
  name: string,
  blocks: BlockSource,
  signal: AbortSignal,
  only?: readonly Child[]
): AsyncGenerator<Uint8Array> {
  const { ZipWriter } = await import('./zip-writer.ts')
  const { allowance = unlimited } = blocks
  const writer = new ZipWriter()
  const nowSeconds = Date.now() / 1000
  // Windows would take a name such as `C:` for a drive.
  const top = isSafe(name) ? portable(name).replace(/(?<=^[a-z]):/i, '_') : root.cid.toString()
  const rename = (child: string, directory: CID): Promise<string> => nameInZip(child, directory, blocks)
  for await (const { entry, path } of archiveEntries(
    root,
    { format: 'ZIP', name: top, only, rename },
    blocks,
    signal
  )) {
    allowance.hold(LISTED_BYTES + 2 * Buffer.byteLength(path))
    const mtime = new Date(1000 * Math.min(Math.max(0, entry.mtimeSeconds ?? nowSeconds), MAX_MTIME_SECONDS))
    // The mask removes setuid, setgid and the sticky bit.
    const mode = (entry.mode ?? (entry.type === 'directory' ? 0o755 : 0o644)) & 0o777
    if (entry.type === 'directory') yield await writer.directory(path, { mtime, mode: DIRECTORY | mode })
    else if (entry.isSymlink) yield* writer.file(path, { mtime, mode: SYMLINK | 0o777 }, [entry.data])
    else yield* writer.file(path, { mtime, mode: FILE | mode }, contentOf(entry))
  }
  yield* writer.end()
}

/**
 * Names in a ZIP file are UTF-8, and unpackers take a backslash for a separator. A name that does not fit these rules
 * is percent-encoded.
 */
const portable = (name: string): string =>
  name.isWellFormed() && !name.includes('\\') ? name : name.replace(/[%\\\p{Surrogate}]/gu, escapeName)

/** @throws {BadRequestError} if another entry has the encoded name. Unpacking would overwrite or follow it */
async function nameInZip(name: string, directory: CID, blocks: BlockSource): Promise<string> {
  const encoded = portable(name)
  if (encoded === name || (await findEntry(directory, encoded, blocks)) === undefined) return encoded
  throw new BadRequestError(`a ZIP file cannot have both ${quoted(name)} and ${quoted(encoded)}. Use the format tar`)
}
