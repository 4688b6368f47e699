/**
 * Opens and writes LevelDB databases so that a failure of the system does not become damage. LevelDB has three such traps:
 *
 * - If it cannot open its log, for example for lack of file descriptors, it starts without the log and deletes it. A repair does the same with tables.
 * - After a failed write it continues its log behind the incomplete record. It confirms further writes, but the next start drops them.
 * - If it runs out of space while it writes a table, it rejects all writes until it is opened again.
 */

import { closeSync, openSync, readdirSync, statSync } from 'node:fs'
import { devNull } from 'node:os'
import { join } from 'node:path'
import type { SpendOptions } from './disk-reserve.ts'
import { isDiskFull } from './errors.ts'
import { assertFree, withRoom } from './folder-reserve.ts'
import { flushDriveCache } from './operating-system.ts'

/** The part of a `Level` that is used here. The library's own type would be missing for users of `@quorate/raft`, which contains this package. */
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

/** LevelDB needs five file descriptors to start. The others are for what other threads open meanwhile. */
const SPARE_DESCRIPTORS = 32
/** The files that LevelDB writes again when it starts: its logs, as a table, and the list of its tables. */
const REWRITTEN = /^MANIFEST-|\.log$/
const READ = /^MANIFEST-|^CURRENT$|\.(log|ldb|sst)$/

/** The databases whose log may end with an incomplete record. */
const broken = new WeakSet<LevelDatabase>()
/** The databases that `repairLog` has closed. One that its owner has closed stays closed. */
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

/** @throws the error of the system if LevelDB may be unable to open a file of the closed database in `folder` */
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

/** Closes the database, and calls `start`, which opens or repairs it, once the system allows LevelDB to read and write all that it must. */
export async function startSafely(db: LevelDatabase, start: () => Promise<void>): Promise<void> {
  // Without this, a new one opens by itself.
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
 * Calls `write`, which writes about `bytes` to the database, with space from the reserve if the disk is full. Only one call for a database at a time.
 * If the database must be opened again, its running iterators fail.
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

/** Begins a new log if a write has failed. */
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
      // A closed database cannot be read either.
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
 * A write with `sync` does not ensure this. It syncs only the current log file, and LevelDB starts a new log file whenever its write buffer
 * is full, without syncing the old one. A compaction does ensure it, even for an empty key range: it first writes the buffer to a table,
 * which LevelDB syncs, and waits for an older buffer that is still being written. A failed compaction reports no error, but LevelDB then
 * rejects the next write.
 */
export async function makeDurable({ db }: LevelDatastore): Promise<void> {
  await writeSafely(db, rewrittenBytes(db.location), () => writeTable(db))
}

async function writeTable(db: LevelDatabase): Promise<void> {
  // The type of `Level` also covers browsers, where databases have no compaction.
  await (db as unknown as Compactable).compactRange('/~', '/~~')
  await db.batch([{ type: 'del', key: '/~' }], { sync: true })
  await flushDriveCache(db.location)
}

/** What the system says about a file that is missing, has a bad sector, or is shorter than LevelDB has written it. The last two are from Windows. */
const WRONG_FILE =
  /: (no such file or directory|input\/output error|i\/o error|invalid argument|the system cannot find the file specified|data error \(cyclic redundancy check\))\W*$/i

/**
 * Returns true if the database itself is damaged: LevelDB reports it, a file is missing or has a bad sector, or a record is invalid. Returns false for
 * everything else, such as a wrong format, another process, or an error of the system.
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

/** @throws {Error} if another process uses the folder or the database is damaged. Its causes have the error codes of LevelDB */
export async function openDatabase(store: LevelDatastore, folder: string): Promise<void> {
  try {
    // Not with `open` of the datastore, which hides the reason of a failure.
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
