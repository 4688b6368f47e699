/** Opens the index of the embedded node. A damaged one is replaced by an empty one, which `store-check.ts` fills from the packs. Called by `node.ts`. */

import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import { isDamage, openDatabase, replaceFile } from '@quorate/base/disk'
import type { LevelDatastore } from 'datastore-level'
import { noteLostPins } from './folder-notes.ts'

/** This file is there from the moment when the index is found to be damaged until it is replaced. */
const damageNoteIn = (folder: string): string => join(folder, 'index.damaged')

/** Has the next `openIndex` replace the index. LevelDB notices some damage only when a record is read. */
export const noteDamagedIndex = (folder: string): Promise<void> =>
  replaceFile(damageNoteIn(folder), '', { mode: 0o600 })

export async function openIndex(database: LevelDatastore, folder: string, logger: Logger): Promise<void> {
  const index = join(folder, 'index')
  try {
    // Also if it is known to be damaged, because this fails if another node uses the folder.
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
