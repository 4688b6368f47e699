/**
 * Locks a configuration folder with the file `cluster.lock`, so that only one process uses it. The daemon holds the
 * lock while it runs. Other commands take it before they change the folder.
 *
 * The operating system must release the lock when the process ends, even after a crash. A file with a process ID cannot
 * do this, because process IDs are reused and differ between containers. Node has no API for file locks, but its
 * built-in SQLite takes one: an exclusive transaction holds an `fcntl` write lock on the database file. Nothing is
 * written, so the file stays empty. IPFS Cluster locks the same file by `fcntl`, so the two daemons cannot use a folder
 * at the same time.
 *
 * The file is not deleted when the lock is released. Otherwise two processes could lock two different files of the same
 * name.
 */

import { readFileSync, statSync } from 'node:fs'
import { DatabaseSync } from 'node:sqlite'
import { errorMessage } from '@quorate/base'
import { ConfigFolderError } from '@quorate/config/errors'
import { folderLayout } from './paths.ts'

export interface FolderLock extends Disposable {
  /** Releases the lock. Further calls have no effect. */
  release(): void
}

/**
 * The locks that this process holds. Without these references, JavaScript's garbage collector could close a database
 * and so release its lock.
 */
const held = new Set<DatabaseSync>()

const busy = 5
const notADatabase = 26

/**
 * Takes the lock of a data folder without waiting.
 *
 * @param folder - the data folder, which must exist
 * @param file - the file to lock, for a lock other than the one that the daemon holds
 * @throws {ConfigFolderError} `LOCKED` if this or another process holds the lock, or `LOCK_FAILED` if the file cannot
 *   be locked
 */
export function lockFolder(folder: string, file = folderLayout(folder).lock): FolderLock {
  let database: DatabaseSync | undefined
  try {
    database = new DatabaseSync(file, { timeout: 0 })
    // With the journal in memory, SQLite creates no journal file beside the lock.
    database.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE')
  } catch (error) {
    database?.close()
    throw lockError(file, error)
  }
  const lock = database
  held.add(lock)
  const release = (): void => {
    if (held.delete(lock)) lock.close()
  }
  return { release, [Symbol.dispose]: release }
}

function lockError(file: string, error: unknown): ConfigFolderError {
  const code: unknown = error instanceof Error && 'errcode' in error ? error.errcode : undefined
  if (code === busy) {
    const pid = pidWithLock(file)
    const who = pid === undefined ? 'another process' : pid === process.pid ? 'this process' : `process ${pid}`
    return new ConfigFolderError(
      'LOCKED',
      `cannot lock ${file}: ${who} has the lock. Only one quorate-service can work in a folder; stop the other one, or use another folder with --config`,
      { cause: error }
    )
  }
  const why = code === notADatabase ? 'it contains other data; move it away' : errorMessage(error)
  return new ConfigFolderError('LOCK_FAILED', `cannot lock ${file}: ${why}`, { cause: error })
}

/**
 * Returns the ID of the process that holds the lock, for the error message. The result is undefined if the system does
 * not reveal the ID. Only Linux reveals it, and only for a process in the same container.
 */
function pidWithLock(file: string): number | undefined {
  try {
    const inode = statSync(file).ino
    const line = readFileSync('/proc/locks', 'utf8')
      .split('\n')
      .find((entry) => entry.includes(`:${inode} `) && entry.includes('WRITE'))
    const pid = Number(/WRITE\s+(\d+)/.exec(line ?? '')?.[1])
    return pid > 0 ? pid : undefined
  } catch {
    return undefined
  }
}
