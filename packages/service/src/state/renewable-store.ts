/**
 * Opens databases whose content the peer finds again by itself: its pending pins and unpins, the addresses of the cluster network, and which blocks its
 * IPFS node has pinned. A damaged one must not keep the peer from starting. Used by `tracker/`, `network/` and `migrations/`.
 */

import { existsSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import { isDamage, openDatabase, startSafely, withRoom } from '@quorate/base/disk'
import type { LevelDatastore } from 'datastore-level'

interface Repairing {
  repair(folder: string): Promise<void>
}

const damageNoteIn = (folder: string): string => join(folder, 'damaged')

/** Has the next `openRenewable` delete the database in `folder`. LevelDB notices some damage only when it reads a record. */
export function noteDamage(folder: string): void {
  writeFileSync(damageNoteIn(folder), '')
}

/** Calls `openOnce`. If the database in `folder` is damaged, deletes it and calls `openOnce` again. */
export async function openRenewable<T>(folder: string, logger: Logger, openOnce: () => Promise<T>): Promise<T> {
  // Its owner may write to the database while it opens it.
  const open = (): Promise<T> => withRoom(folder, 0, openOnce)
  if (existsSync(damageNoteIn(folder))) await rm(folder, { recursive: true, force: true })
  try {
    return await open()
  } catch (error) {
    if (!isDamage(error)) throw error
    logger.warn({ error: errorMessage(error) }, 'a database is damaged and starts again empty')
    await rm(folder, { recursive: true, force: true })
    return await open()
  }
}

/** Opens a database. If it is damaged, calls `onDamage`, and then keeps everything in the database that can still be read. */
export async function openRepaired(
  store: LevelDatastore,
  folder: string,
  logger: Logger,
  onDamage: () => void
): Promise<void> {
  try {
    await openDatabase(store, folder)
  } catch (error) {
    if (!isDamage(error)) throw error
    logger.warn({ error: errorMessage(error) }, 'a database is damaged and is repaired')
    onDamage()
    await repair(store, folder)
    await openDatabase(store, folder)
  }
}

/** Closes a database, and keeps everything in it that can still be read. */
export async function repair(store: LevelDatastore, folder: string): Promise<void> {
  // The type of `Level` also covers browsers, where databases cannot be repaired.
  await startSafely(store.db, () => (store.db.constructor as unknown as Repairing).repair(folder))
}
