/**
 * Opens databases whose content a peer can rebuild by itself: its pending pins and unpins, the addresses of the cluster
 * network, and which blocks its IPFS node has pinned. Damage to such a database must not prevent the peer from
 * starting. Used by `pins/tracker/`, `cluster/network/` and `agent/migrations/`.
 */

import { existsSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage, type Logger } from '@quorate/base'
import { isDamage, openDatabase, startSafely, withRoom } from '@quorate/base/disk'
import type { LevelDatastore } from 'datastore-level'

interface Repairing {
  repair(folder: string): Promise<void>
}

const damageNoteIn = (folder: string): string => join(folder, 'damaged')

/**
 * Marks the database in `folder` as damaged, so that the next `openRenewable` deletes it. This is needed because
 * LevelDB notices some damage only when it reads a record.
 */
export function noteDamage(folder: string): void {
  writeFileSync(damageNoteIn(folder), '')
}

/** Calls `openOnce`. If the database in `folder` is damaged, deletes it and calls `openOnce` again. */
export async function openRenewable<T>(folder: string, logger: Logger, openOnce: () => Promise<T>): Promise<T> {
  // `openOnce` may write to the database, so it is allowed to use the disk reserve if the disk is full.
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

/**
 * Opens a database. If it is damaged, calls `onDamage` and repairs the database, keeping every record that can still be
 * read.
 */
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

/** Closes a database and repairs it, keeping every record that can still be read. */
export async function repair(store: LevelDatastore, folder: string): Promise<void> {
  // The cast is needed because the type `Level` also covers browsers, where `repair` does not exist.
  await startSafely(store.db, () => (store.db.constructor as unknown as Repairing).repair(folder))
}
