/**
 * Reads and writes the marker files `formats.json` and `ipfs/formats.json`, which record the format version of each
 * store (`formats.ts`). Every command reads the markers before it locks the folder, and the daemon writes them.
 *
 * A marker has a checksum, so damage cannot be mistaken for a newer format. A damaged or missing marker is ignored, for
 * two reasons: the first two releases wrote no markers, and the log, the snapshots and the state also contain their own
 * versions (`state/store/stored-versions.ts`).
 */

import { mkdir, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { exists, replaceFile } from '@quorate/base/disk'
import { decodeCheckedJson, encodeCheckedJson } from '@quorate/raft'
import * as z from 'zod'
import { type FolderLock, lockFolder } from './folder-lock.ts'
import { refuseNewerVersion, type StoreFormat, type StoreName, storeFormats } from './formats.ts'
import { refuseOthersFolder } from './ownership.ts'
import { folderLayout } from './paths.ts'

const MARKER_FILE = 'formats.json'

/** Maps the name of each store to its format version. */
const markerSchema = z.record(z.string(), z.int())

const pathOf = (folder: string, marker: StoreFormat['marker']): string =>
  join(marker === 'ipfs' ? folderLayout(folder).ipfs : folder, MARKER_FILE)

/**
 * Locks a data folder after checking that this release can read it. The markers are read first, because locking may
 * create a file.
 *
 * @throws {NewerFormatError} if a marker names a newer format
 * @throws {ConfigFolderError} if the folder cannot be locked (see `lockFolder`), or root must not use it
 */
export async function lockDataFolder(folder: string): Promise<FolderLock> {
  for (const path of [pathOf(folder, 'peer'), pathOf(folder, 'ipfs')]) {
    for (const [store, version] of Object.entries(await readMarker(path))) {
      // Unknown stores are ignored, because a newer release may add a store that this release does not need.
      if (Object.hasOwn(storeFormats, store)) refuseNewerVersion(store as StoreName, version, path)
    }
  }
  await refuseOthersFolder(folder).catch(async (error: unknown) => {
    // Root may still ask a running peer, for example for a token. Such a command must get the error `LOCKED`.
    if (await exists(folderLayout(folder).lock)) lockFolder(folder).release()
    throw error
  })
  return lockFolder(folder)
}

/** Records that the index of the IPFS node may contain leases, which an older release would not respect. */
export const noteLeases = (folder: string): Promise<void> => writeMarker(folder, 'ipfs', 'index')

/**
 * Writes a marker unless it is already up to date. Entries for stores that only newer releases know are preserved.
 *
 * @param used - a store that is about to use its newest format (see `StoreFormat.untilUsed`)
 */
export async function writeMarker(folder: string, marker: StoreFormat['marker'], used?: StoreName): Promise<void> {
  const path = pathOf(folder, marker)
  const found = await readMarker(path)
  const versions = { ...found }
  for (const [store, format] of Object.entries<StoreFormat>(storeFormats)) {
    const isUsed = store === used || found[store] === format.version
    if (format.marker === marker) versions[store] = (isUsed ? undefined : format.untilUsed) ?? format.version
  }
  if (isDeepStrictEqual(found, versions)) return
  await mkdir(dirname(path), { recursive: true, mode: 0o700 })
  await replaceFile(path, encodeCheckedJson(versions), { mode: 0o644 })
}

/**
 * Reads the versions in a marker. Returns an empty record if the marker is missing or damaged.
 *
 * @throws any other file system error, because the unreadable marker might name a newer format
 */
async function readMarker(path: string): Promise<Record<string, number>> {
  try {
    return markerSchema.safeParse(decodeCheckedJson(await readFile(path))).data ?? {}
  } catch (error) {
    // EIO means that the file lies on a bad sector, so it is treated as damaged.
    if (['ENOENT', 'ENOTDIR', 'EISDIR', 'EIO'].includes((error as NodeJS.ErrnoException).code ?? '')) return {}
    throw error
  }
}
