/**
 * Bugs outside the core that a test can plant: in how the driver waits for the disk, in the storage, in how a service
 * treats a machine that lost its data, in the application. Nearly all are wrappers around a port (`raft/src/ports.ts`
 * and `base/src/disk/file-system.ts`), so the shipped code contains no trace of them. `../bugs/core-patches.ts` has the
 * bugs of the core.
 */

import { errorCode, fallbackOn, forwardTo } from '@quorate/base'
import type { FileSystem, WritableFile } from '@quorate/base/disk'
import type { Index } from '../../../../raft/src/core/types.ts'
import type { LoadedLog, LogContent, LogStorage, PersistBatch, SnapshotStore } from '../../../../raft/src/ports.ts'

export const DRIVER_BUGS = [
  // Messages that must wait for a write are sent when the write begins.
  'release-before-durable',
  // Nothing is synced.
  'never-synced',
  // Truncated entries are back after the next start, after the entries that replaced them.
  'ghost-tail',
  // The transport does not check whether it can carry the largest message.
  'frame-limit-unchecked',
  // A machine that lost its data continues under its old name.
  'wiped-under-old-name',
  // A machine whose disk was restored from an older copy continues under its old name.
  'rolled-back-under-old-name',
  // Pruning keeps the oldest snapshot instead of the newest.
  'newest-snapshot-pruned',
  // The data of a snapshot is not synced before its manifest.
  'snapshot-not-synced',
  // File names are not synced.
  'names-not-synced',
  // The old log stays after a snapshot was installed.
  'log-kept-beside-snapshot',
  // The state and its index are written one after the other instead of atomically.
  'state-index-apart',
  // A command is answered before it is applied.
  'answers-before-applied',
  // A failed sync is repeated.
  'failed-sync-retried',
  // The data that a start reads counts as durable, although it may be only in the page cache.
  'page-cache-trusted',
  // A gap in the log counts as its end.
  'hole-read-as-end',
  // Only one of the two copies of term and vote is written.
  'vote-in-one-slot',
  // An unreadable part of the log always counts as a write that was cut short.
  'rot-taken-for-torn-tail',
  // A write to a full disk counts as successful.
  'full-disk-ignored',
  // Files of another node are accepted.
  'foreign-files-accepted'
] as const
export type DriverBug = (typeof DRIVER_BUGS)[number]

type Bugs = ReadonlySet<DriverBug>

/** Adds the planted bugs that concern files to a file system. */
export function withFileBugs(files: FileSystem, bugs: Bugs): FileSystem {
  const skipsFolderSync = (path: string): boolean =>
    bugs.has('never-synced') ||
    bugs.has('names-not-synced') ||
    (bugs.has('snapshot-not-synced') && path.includes('/snapshots'))
  return forwardTo(() => files, {
    syncFolder: async (path) => {
      if (!skipsFolderSync(path)) await files.syncFolder(path)
    },
    async open(path, mode, durable) {
      const synced = !bugs.has('never-synced') && !(bugs.has('snapshot-not-synced') && path.includes('/snapshots/'))
      const opened = await files.open(path, mode, durable && synced)
      let file = synced ? opened : forwardTo(() => opened, { sync: async () => {} })
      if (bugs.has('page-cache-trusted') && mode === 'update' && !durable && path.endsWith('.seg')) {
        file = forwardTo(() => opened, { write: async () => {}, sync: async () => {} })
      }
      if (bugs.has('vote-in-one-slot') && path.endsWith('/hard-state')) file = withoutCopy(file)
      if (bugs.has('failed-sync-retried')) file = retrying(file)
      if (bugs.has('full-disk-ignored')) file = ignoringFull(file)
      return file
    }
  })
}

/** Writes only the first of the two slots. */
function withoutCopy(file: WritableFile): WritableFile {
  return forwardTo(() => file, {
    write: async (buffers, position) => {
      if (position === 0) await file.write(buffers, position)
    }
  })
}

function retrying(file: WritableFile): WritableFile {
  const again = async (error: unknown): Promise<void> => {
    if (errorCode(error) !== 'EIO') throw error
    await file.sync()
  }
  return forwardTo(() => file, {
    write: (buffers, position) => file.write(buffers, position).catch(again),
    sync: () => file.sync().catch(again)
  })
}

function ignoringFull(file: WritableFile): WritableFile {
  return forwardTo(() => file, {
    write: (buffers, position) => file.write(buffers, position).catch(fallbackOn('ENOSPC'))
  })
}

/**
 * The truncated entries that the bug `ghost-tail` restores. Stored outside of the simulated disk, for as long as the
 * machine exists.
 */
export interface TruncatedEntries {
  entries: PersistBatch['entries']
}

export interface LogBugsInit {
  readonly open: () => LogStorage
  readonly files: FileSystem
  readonly folder: string
  readonly bugs: Bugs
  readonly truncated: TruncatedEntries
}

/** Adds the planted bugs that concern the log to a log. */
export function withLogBugs(init: LogBugsInit): LogStorage {
  const { bugs } = init
  const touched: readonly DriverBug[] = [
    'release-before-durable',
    'ghost-tail',
    'log-kept-beside-snapshot',
    'hole-read-as-end',
    'rot-taken-for-torn-tail'
  ]
  return touched.some((bug) => bugs.has(bug)) ? new BuggyLog(init) : init.open()
}

class BuggyLog implements LogStorage {
  readonly #init: LogBugsInit
  #log: LogStorage
  /** The writes that the caller does not wait for. */
  #behind: Promise<void> = Promise.resolve()
  #loaded = false
  #entries: PersistBatch['entries'][number][] = []
  #baseIndex: Index = 0

  constructor(init: LogBugsInit) {
    this.#init = init
    this.#log = init.open()
  }

  async load(): Promise<LoadedLog> {
    const loaded = await this.#log.load()
    const { bugs, truncated } = this.#init
    const [fault] = loaded.faults
    if (fault !== undefined) {
      const absent = /missing|vanished|ends with commit|sound bytes/.test(fault.detail)
      if (bugs.has(absent ? 'hole-read-as-end' : 'rot-taken-for-torn-tail')) return this.#takeForWhole(loaded)
    }
    this.#loaded = true
    this.#baseIndex = loaded.base.index
    this.#entries = [...loaded.entries]
    if (!bugs.has('ghost-tail')) return loaded
    const lastIndex = loaded.base.index + loaded.entries.length
    const back = truncated.entries.filter(({ index }) => index > lastIndex)
    return back[0]?.index === lastIndex + 1 ? { ...loaded, entries: [...loaded.entries, ...back] } : loaded
  }

  /** Rewrites the log with only the entries that could be read, so that nothing shows that others are missing. */
  async #takeForWhole({ hardState, base, entries }: LoadedLog): Promise<LoadedLog> {
    const { files, folder, open } = this.#init
    await this.#log.close()
    for (const name of (await files.list(folder)) ?? []) {
      if (name !== 'snapshots') await files.remove(`${folder}/${name}`)
    }
    this.#log = open()
    await this.#log.load()
    await this.#log.persist({ hardState, truncateFrom: undefined, entries: [] })
    await this.#log.reset(base)
    if (entries.length > 0) await this.#log.persist({ hardState: undefined, truncateFrom: undefined, entries })
    this.#loaded = true
    return { hardState, base, entries, faults: [] }
  }

  persist(batch: PersistBatch): Promise<void> {
    if (this.#init.bugs.has('ghost-tail')) this.#remember(batch)
    if (!this.#init.bugs.has('release-before-durable')) return this.#log.persist(batch)
    return this.#unawaited(() => this.#log.persist(batch))
  }

  #remember({ truncateFrom, entries }: PersistBatch): void {
    const { truncated } = this.#init
    const from = truncateFrom ?? entries[0]?.index
    if (from !== undefined && from <= this.#baseIndex + this.#entries.length) {
      truncated.entries = this.#entries.slice(from - this.#baseIndex - 1)
      this.#entries.length = from - this.#baseIndex - 1
    }
    this.#entries.push(...entries)
  }

  /** Runs writes in order, without making the caller wait. */
  #unawaited(write: () => Promise<void>): Promise<void> {
    this.#behind = this.#behind.then(write)
    this.#behind.catch(() => {})
    return Promise.resolve()
  }

  async compact(...[base]: Parameters<LogStorage['compact']>): Promise<void> {
    await this.#behind
    await this.#log.compact(base)
    this.#entries = this.#entries.filter(({ index }) => index > base.index)
    this.#baseIndex = base.index
  }

  async reset(...[base]: Parameters<LogStorage['reset']>): Promise<void> {
    await this.#behind
    // The first configuration, and a start that completes an installation, reset the log before any other call. These
    // resets are not skipped.
    if (this.#init.bugs.has('log-kept-beside-snapshot') && this.#loaded && base.index > 0) return
    await this.#log.reset(base)
    this.#entries = []
    this.#baseIndex = base.index
    this.#init.truncated.entries = []
  }

  async replace(content: LogContent): Promise<void> {
    await this.#log.replace?.(content)
  }

  async close(): Promise<void> {
    await this.#behind.catch(() => {})
    await this.#log.close()
  }
}

/** Adds the planted bug that concerns snapshots to a snapshot store. */
export function withSnapshotBugs(
  store: SnapshotStore,
  remove: (id: string) => Promise<void>,
  bugs: Bugs
): SnapshotStore {
  if (!bugs.has('newest-snapshot-pruned')) return store
  return forwardTo(() => store, {
    prune: async () => {
      const newest = await store.latest()
      if (newest !== undefined) await remove(newest.id)
    }
  })
}
