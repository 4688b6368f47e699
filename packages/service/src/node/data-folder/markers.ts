/**
 * The files `formats.json` and `ipfs/formats.json`, which name the format of each store (`formats.ts`). Every command reads them before it locks the
 * folder, and the daemon writes them.
 *
 * A marker has a checksum, so damage cannot look like a newer format. A damaged or missing marker is ignored: the first two releases write none, and the
 * log, the snapshots and the state also contain their own versions (`stored-versions.ts`).
 */

import { mkdir, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { replaceFile } from '@quorate/base/disk'
import { decodeCheckedJson, encodeCheckedJson } from '@quorate/raft'
import * as z from 'zod'
import { type FolderLock, lockFolder } from './folder-lock.ts'
import { refuseNewerVersion, type StoreFormat, type StoreName, storeFormats } from './formats.ts'
import { folderLayout } from './paths.ts'

const MARKER_FILE = 'formats.json'

/** The version of each store, by its name. */
const markerSchema = z.record(z.string(), z.int())

const pathOf = (folder: string, marker: StoreFormat['marker']): string =>
  join(marker === 'ipfs' ? folderLayout(folder).ipfs : folder, MARKER_FILE)

/**
 * Locks a folder, unless a marker names a newer format. The markers are read first, because locking may create a file.
 *
 * @throws {NewerFormatError}
 * @throws {ConfigFolderError} as `lockFolder`
 */
export async function lockDataFolder(folder: string): Promise<FolderLock> {
  for (const path of [pathOf(folder, 'peer'), pathOf(folder, 'ipfs')]) {
    for (const [store, version] of Object.entries(await readMarker(path))) {
      // A newer release may add a store that this one does not need.
      if (Object.hasOwn(storeFormats, store)) refuseNewerVersion(store as StoreName, version, path)
    }
  }
  return lockFolder(folder)
}

/** Writes a marker, unless it is up to date. It keeps the stores that only newer releases know. */
export async function writeMarker(folder: string, marker: StoreFormat['marker']): Promise<void> {
  const path = pathOf(folder, marker)
  const found = await readMarker(path)
  const versions = { ...found }
  for (const [store, format] of Object.entries(storeFormats)) {
    if (format.marker === marker) versions[store] = format.version
  }
  if (isDeepStrictEqual(found, versions)) return
  await mkdir(dirname(path), { recursive: true, mode: 0o700 })
  await replaceFile(path, encodeCheckedJson(versions), { mode: 0o644 })
}

/** Returns no stores if the marker is missing or damaged. @throws other errors of the system, because the marker may name a newer format */
async function readMarker(path: string): Promise<Record<string, number>> {
  try {
    return markerSchema.safeParse(decodeCheckedJson(await readFile(path))).data ?? {}
  } catch (error) {
    // EIO: the disk has a bad sector there.
    if (['ENOENT', 'ENOTDIR', 'EISDIR', 'EIO'].includes((error as NodeJS.ErrnoException).code ?? '')) return {}
    throw error
  }
}
