/**
 * Tries at a peer's first start whether its file systems can hold a database. LevelDB maps its tables into memory, and
 * writes the first table only at its second start. Without this check, a peer on a file system without `mmap` would
 * accept content, and then never start again.
 */

import { rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage } from '@quorate/base'
import { isDiskFull, makeDurable, openDatabase } from '@quorate/base/disk'
import { StartError } from '@quorate/config/errors'
import { LevelDatastore } from 'datastore-level'

/**
 * Tries each file system on which one of the folders exists.
 *
 * @throws {StartError} if a database does not work there
 */
export async function tryStores(folders: readonly string[]): Promise<void> {
  const tried = new Set<number>()
  for (const folder of folders) {
    const device = (await stat(folder).catch(() => undefined))?.dev
    if (device !== undefined && !tried.has(device)) await tryDatabase(folder)
    tried.add(device ?? -1)
  }
}

async function tryDatabase(parent: string): Promise<void> {
  const folder = join(parent, 'database-trial')
  await rm(folder, { recursive: true, force: true })
  const store = new LevelDatastore(folder)
  try {
    await openDatabase(store, folder)
    await store.db.put('/key', new Uint8Array(1))
    await makeDurable(store)
    await store.db.get('/key')
  } catch (cause) {
    // A peer must be able to start on a full disk.
    if (isDiskFull(cause)) return
    throw new StartError(
      `the file system of ${parent} cannot hold the databases of a peer: ${errorMessage(cause)}. It must support mmap, locks and fsync. On mergerfs, mount it with cache.files=auto-full. Or use a data folder on another file system`,
      { cause }
    )
  } finally {
    await store.close().catch(() => undefined)
    await rm(folder, { recursive: true, force: true })
  }
}
