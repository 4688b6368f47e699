/**
 * Opens the index of the embedded node. A damaged index is replaced by an empty one, which `store-check.ts` then
 * rebuilds from the packs. Called by `node.ts`.
 */

import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage, type Logger } from '@quorate/base'
import { isDamage, openDatabase, replaceFile } from '@quorate/base/disk'
import type { LevelDatastore } from 'datastore-level'
import { noteLostPins } from './folder-notes.ts'

/** Returns the path of the file that marks the index as damaged. The file exists until the index has been replaced. */
const damageNoteIn = (folder: string): string => join(folder, 'index.damaged')

/**
 * Marks the index as damaged, so that the next `openIndex` replaces it. This is needed because LevelDB detects some
 * damage only when a record is read.
 */
export const noteDamagedIndex = (folder: string): Promise<void> =>
  replaceFile(damageNoteIn(folder), '', { mode: 0o600 })

export async function openIndex(database: LevelDatastore, folder: string, logger: Logger): Promise<void> {
  const index = join(folder, 'index')
  try {
    // Open the index even if it is known to be damaged. Opening fails if another node is using the folder, and the
    // index must not be deleted then.
    await openDatabase(database, index)
    if (!existsSync(damageNoteIn(folder))) return
  } catch (error) {
    if (!isDamage(error)) throw error
    logger.warn(
      { error: errorMessage(error) },
      'the index of the IPFS node is damaged, and is made again from the packs'
    )
    await noteDamagedIndex(folder)
  }
  await database.db.close()
  await noteLostPins(folder)
  await rm(index, { recursive: true, force: true })
  await openDatabase(database, index)
  await rm(damageNoteIn(folder))
}
