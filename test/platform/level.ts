/**
 * The native LevelDB, with each of its calls as a task. Its own writes cannot be intercepted, so a power failure is
 * modelled afterwards: it cuts the newest log back to an earlier write, but never behind a synced one. Tables and the
 * manifest stay, because LevelDB syncs them.
 */

import { dirname, join, resolve } from 'node:path'
import { CALL_MS } from './async-files.ts'
import { mayWrite, real } from './disk.ts'
import { cacheOf } from './page-cache.ts'
import { type Call, type Loose, patch } from './patch.ts'
import { kernel, Lane } from './scheduler.ts'

/** The position of the options in the arguments of each call that writes. */
const WRITES: Readonly<Record<string, number>> = { db_put: 3, db_del: 2, batch_do: 2, batch_write: 1, db_clear: 1 }
const OTHERS = [
  ...['db_get', 'db_get_many', 'db_has', 'db_has_many', 'db_approximate_size', 'db_compact_range', 'iterator_nextv'],
  ...['destroy_db', 'repair_db']
]

interface Database {
  readonly folder: string
  /** Keeps its writes in order. */
  readonly lane: Lane
  /** The functions that close its open iterators and snapshots, by their contexts. */
  readonly resources: Map<object, Call>
  readonly cleanup: () => Promise<void>
}

/** By the native context of a database, or of one of its batches, iterators and snapshots. */
const databases = new WeakMap<object, Database>()

function newestLog(folder: string): { path: string; size: number } | undefined {
  const name = real.existsSync(folder) ? real.readdirSync(folder).findLast((it) => it.endsWith('.log')) : undefined
  return name === undefined ? undefined : { path: join(folder, name), size: real.statSync(join(folder, name)).size }
}

async function write({ folder }: Database, isSynced: boolean, run: () => Promise<unknown>): Promise<void> {
  try {
    mayWrite('write', kernel.current.machine.freeBytes === 0 ? 1 : 0)
  } catch (error) {
    const reason = (error as Loose).code === 'EIO' ? 'Input/output error' : 'No space left on device'
    throw Object.assign(new Error(`IO error: ${folder}: ${reason}`), { code: 'LEVEL_IO_ERROR' })
  }
  const before = newestLog(folder)
  await run()
  if (isSynced) return void cacheOf().syncFile(folder)
  const after = newestLog(folder)
  if (after === undefined) return
  const start = after.path === before?.path ? before.size : 0
  const undo = (share: number): void => {
    if (newestLog(folder)?.path !== after.path) return
    const fd = real.openSync(after.path, 'r+')
    real.ftruncateSync(fd, start + Math.floor(share * (after.size - start)))
    real.closeSync(fd)
  }
  cacheOf().add(folder, { undo })
}

/** @param binding - the module `classic-level/binding` */
export function replaceLevel(binding: Record<string, Call>): void {
  const native = { ...binding }
  const task = (name: string, work: () => Promise<unknown>, meanMs = CALL_MS, lane?: Lane) =>
    kernel.native(name, work, kernel.jitter(meanMs), lane)
  for (const name of OTHERS) patch(binding, { [name]: (...args) => task(name, () => native[name]!(...args)) })
  for (const [name, at] of Object.entries(WRITES))
    patch(binding, {
      [name](...args) {
        const database = databases.get(args[0])!
        const isSynced = args[at]?.sync === true
        const run = () => native[name]!(...args.with(at, { ...args[at], sync: false }))
        const meanMs = isSynced ? kernel.current.machine.syncMs : CALL_MS
        return task(name, () => write(database, isSynced, run), meanMs, database.lane)
      }
    })
  for (const kind of ['iterator', 'snapshot']) {
    const close = native[`${kind}_close`]!
    patch(binding, {
      [`${kind}_init`](...args) {
        const [database, resource] = [databases.get(args[0])!, native[`${kind}_init`]!(...args)]
        databases.set(resource, database)
        database.resources.set(resource, close)
        return resource
      },
      [`${kind}_close`]: (resource) => databases.get(resource)!.resources.delete(resource) && close(resource)
    })
  }
  patch(binding, {
    batch_init(context) {
      const batch = native.batch_init!(context)
      databases.set(batch, databases.get(context)!)
      return batch
    },
    db_open: (context, location, options) =>
      task('db_open', async () => {
        await native.db_open!(context, location, options)
        const resources = new Map<object, Call>()
        const cleanup = () => {
          for (const [resource, close] of resources) close(resource)
          resources.clear()
          return native.db_close!(context)
        }
        const database = { folder: resolve(location), lane: new Lane(), resources, cleanup }
        databases.set(context, database)
        kernel.current.cleanups.add(database.cleanup)
        // Opening turns the log into a table, and syncs the manifest.
        cacheOf().syncFile(database.folder)
        cacheOf().syncFolder(dirname(database.folder))
      }),
    db_close(context) {
      const database = databases.get(context)
      const close = () => {
        kernel.current.cleanups.delete(database?.cleanup as Loose)
        return native.db_close!(context)
      }
      return task('db_close', close, CALL_MS, database?.lane)
    }
  })
}
