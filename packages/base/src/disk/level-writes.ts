/**
 * Opens and writes LevelDB databases so that an operating system error cannot cause data loss. It works around three
 * problems of LevelDB:
 *
 * - If LevelDB cannot open its log, for example for lack of file descriptors, it starts without the log and deletes it.
 *   A repair does the same with tables.
 * - After a failed write, LevelDB keeps appending to its log after the incomplete record. It acknowledges these later
 *   writes, but drops them at the next start.
 * - If LevelDB runs out of space while writing a table, it rejects all writes until it is reopened.
 */

import { closeSync, openSync, readdirSync, statSync } from 'node:fs'
import { devNull } from 'node:os'
import { join } from 'node:path'
import type { SpendOptions } from './disk-reserve.ts'
import { isDiskFull } from './errors.ts'
import { assertFree, withRoom } from './folder-reserve.ts'
import { flushDriveCache } from './operating-system.ts'

/**
 * The part of the `Level` interface that this file uses. The library's own type is not imported, because this package
 * is bundled into `@quorate/raft`, whose users do not have that library.
 */
interface LevelDatabase {
  readonly location: string
  readonly status: 'opening' | 'open' | 'closing' | 'closed'
  open(): Promise<void>
  close(): Promise<void>
  batch(operations: { type: 'del'; key: string }[], options: { sync: boolean }): Promise<void>
}

interface LevelDatastore {
  readonly db: LevelDatabase
}

interface Compactable {
  compactRange(start: string, end: string): Promise<void>
}

/**
 * Number of file descriptors that must be available before a database is opened. LevelDB needs five. The rest is a
 * margin for files that other threads open in the meantime.
 */
const SPARE_DESCRIPTORS = 32
/**
 * Matches the files that LevelDB rewrites at startup: its logs, which become a table, and the manifest that lists its
 * tables.
 */
const REWRITTEN = /^MANIFEST-|\.log$/
const READ = /^MANIFEST-|^CURRENT$|\.(log|ldb|sst)$/

/** The databases whose log may end with an incomplete record. */
const broken = new WeakSet<LevelDatabase>()
/**
 * The databases that `repairLog` has closed and must reopen. A database that the application has closed is not
 * reopened.
 */
const reopening = new WeakSet<LevelDatabase>()

function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

function rewrittenBytes(folder: string): number {
  return namesIn(folder)
    .filter((name) => REWRITTEN.test(name))
    .reduce((sum, name) => sum + (statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0), 0)
}

/**
 * Checks that enough file descriptors are available, and that every file of the closed database in `folder` can be
 * opened.
 *
 * @throws the operating system's error if the check fails
 */
function assertOpenable(folder: string): void {
  const spare: number[] = []
  try {
    while (spare.length < SPARE_DESCRIPTORS) spare.push(openSync(devNull, 'r'))
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    if (code === 'EMFILE' || code === 'ENFILE') {
      throw Object.assign(new Error(`${code}: too many open files. Raise the limit (ulimit -n)`), { code })
    }
  } finally {
    for (const file of spare) closeSync(file)
  }
  for (const name of namesIn(folder)) if (READ.test(name)) closeSync(openSync(join(folder, name), 'r'))
}

/**
 * Opens or repairs a database safely. Closes the database, checks that its files are readable and that there is enough
 * disk space, and then calls `start`, which does the opening or repair.
 */
export async function startSafely(db: LevelDatabase, start: () => Promise<void>): Promise<void> {
  // A newly constructed `Level` would otherwise open automatically, before the checks.
  await db.close()
  const folder = db.location
  const bytes = rewrittenBytes(folder)
  await withRoom(folder, bytes, async () => {
    assertOpenable(folder)
    if (bytes > 0) assertFree(folder, bytes)
    await start()
  })
  broken.delete(db)
}

/**
 * Calls `write`, which writes about `bytes` to the database. Uses reserved space if the disk is full. Calls for the
 * same database must not overlap. If the database has to be reopened after a failed write, its open iterators fail.
 */
export function writeSafely(
  db: LevelDatabase,
  bytes: number,
  write: () => Promise<void>,
  options?: SpendOptions
): Promise<void> {
  const attempt = async (): Promise<void> => {
    await repairLog(db)
    try {
      await write()
    } catch (error) {
      if (db.status === 'open') broken.add(db)
      throw error
    }
  }
  return withRoom(db.location, bytes, attempt, options)
}

/**
 * Makes LevelDB start a new log file if an earlier write has failed, so that later writes do not follow an incomplete
 * record.
 */
export async function repairLog(db: LevelDatabase): Promise<void> {
  if (!broken.has(db)) return
  const folder = db.location
  const bytes = rewrittenBytes(folder)
  await withRoom(folder, bytes, async () => {
    assertFree(folder, bytes)
    if (db.status === 'open') {
      try {
        return await writeTable(db)
      } catch (error) {
        if (!isDiskFull(error)) throw error
      }
      // Close the database only if there is enough space to reopen it. While it is closed, reads fail too.
      assertFree(folder, bytes)
      reopening.add(db)
      await db.close()
    }
    if (!reopening.has(db)) return
    assertOpenable(folder)
    await db.open()
    reopening.delete(db)
  })
  broken.delete(db)
}

/**
 * Resolves once every earlier completed write is on disk.
 *
 * A write with `sync` does not ensure this. It syncs only the current log file, and LevelDB starts a new log file
 * whenever its write buffer is full, without syncing the old one. A compaction does ensure it, even for an empty key
 * range: it first writes the buffer to a table, which LevelDB syncs, and waits for an older buffer that is still being
 * written. A failed compaction reports no error, but LevelDB then rejects the next write.
 */
export async function makeDurable({ db }: LevelDatastore): Promise<void> {
  await writeSafely(db, rewrittenBytes(db.location), () => writeTable(db))
}

async function writeTable(db: LevelDatabase): Promise<void> {
  // The cast is needed because the type `Level` also covers browsers, where databases have no compaction.
  await (db as unknown as Compactable).compactRange('/~', '/~~')
  await db.batch([{ type: 'del', key: '/~' }], { sync: true })
  await flushDriveCache(db.location)
}

/**
 * Matches the operating system's messages for a file that is missing, has a bad sector, or is shorter than LevelDB
 * wrote it. The last two messages come from Windows.
 */
const WRONG_FILE =
  /: (no such file or directory|input\/output error|i\/o error|invalid argument|the system cannot find the file specified|data error \(cyclic redundancy check\))\W*$/i

/**
 * Returns true if an error means that the database itself is damaged: LevelDB reports corruption, a file is missing or
 * has a bad sector, or a record is invalid. Returns false for all other errors, such as a wrong format, a lock held by
 * another process, or another operating system error.
 */
export function isDamage(error: unknown): boolean {
  for (let at = error; at instanceof Error; at = at.cause) {
    const code = 'code' in at ? at.code : undefined
    if (code === 'LEVEL_CORRUPTION' || at.name === 'MalformedError') return true
    // The errors of `getSync` have no code.
    if (code === 'LEVEL_IO_ERROR' || at.message.startsWith('IO error: ')) return WRONG_FILE.test(at.message)
    // LevelDB has no error code for some kinds of damage.
    if (/^corruption/i.test(at.message)) return true
  }
  return false
}

/**
 * LevelDB options for a database that can grow large. LevelDB maps each open table file into memory, and every page
 * that was read counts as resident memory of the process until the file is closed. These are the smallest values that
 * LevelDB accepts: 64 tables of 1 MiB, and ten other files.
 */
export const FEW_MAPPED_TABLES = { maxFileSize: 1024 * 1024, maxOpenFiles: 74 }

/**
 * Opens the database of a datastore with `startSafely`.
 *
 * @throws {Error} if another process uses the folder or the database is damaged. LevelDB's error codes are in the chain
 *   of causes
 */
export async function openDatabase(store: LevelDatastore, folder: string): Promise<void> {
  try {
    // The datastore's own `open` is not used, because it hides the reason for a failure.
    await startSafely(store.db, () => store.db.open())
  } catch (error) {
    throw new Error(`Cannot open the database in ${folder}: ${reasonsOf(error)}`, { cause: error })
  }
}

function reasonsOf(error: unknown): string {
  const reasons: string[] = []
  for (let at = error; at instanceof Error; at = at.cause) reasons.push(at.message)
  return reasons.join(': ')
}
