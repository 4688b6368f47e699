/**
 * Opens the LevelDB databases of a peer through `datastore-level`, with the settings that were fastest in measurements.
 * Adds two things that the datastore lacks: reading a key range page by page, and write batches that survive a full
 * disk (`level-writes.ts` of `@quorate/base`). Used mainly by `state/` and `pins/tracker/`.
 */

import { limitGarbageInSteps } from '@quorate/base'
import { FEW_MAPPED_TABLES, openDatabase, reserveBytes, writeSafely } from '@quorate/base/disk'
import { LevelDatastore } from 'datastore-level'
import { KeyFilter } from './key-filter.ts'

export { makeDurable } from '@quorate/base/disk'

type LevelDatabase = LevelDatastore['db']
/** A consistent view of a database. */
export type LevelSnapshot = ReturnType<LevelDatabase['snapshot']>

/** The number of entries that are read from LevelDB at a time: enough for full speed, with little memory. */
const PAGE_ENTRIES = 512
/** The first page is short, so that the first rows of a long list are shown soon. */
const FIRST_PAGE_ENTRIES = 32
/** Maximum size of a page. LevelDB's default of 16 KiB would allow only about 100 pins. */
const PAGE_BYTES = 64 * 1024
/**
 * Maximum number of entries in the pages of all open scans together. It bounds the memory when thousands of callers
 * request a list and read it slowly.
 */
const ALL_PAGES_ENTRIES = 16 * 1024
const SHORTEST_PAGE_ENTRIES = 8
/** A scan limits the garbage in the heap each time it has read this many pages. */
const PAGES_PER_GARBAGE_CHECK = 16

/**
 * LevelDB settings for a large pinset. Compression is off, because CIDs and the other short values do not compress. The
 * write buffer is small because its size counts many times in the resident memory: LevelDB may keep two buffers, and
 * maps up to twelve level-0 tables of the same size.
 */
const MANY_PINS = {
  compression: false,
  cacheSize: 32 * 1024 * 1024,
  writeBufferSize: 4 * 1024 * 1024,
  ...FEW_MAPPED_TABLES
}

/**
 * The fraction of the disk reserve (space kept back for when the disk is full) that LevelDB's write-ahead log may
 * reach. When a database is opened, LevelDB rewrites its log as a table. On a full disk, that table must fit into the
 * reserve.
 */
const LOG_PART = 0.5

/**
 * Opens or creates the database in `folder`.
 *
 * @param isSorted - true if the keys will be written in their order. LevelDB then turns each write buffer into one
 *   table and never splits it, so the buffer must be as small as a table should be
 * @throws {Error} the errors of `openDatabase`
 */
export async function openLevelStore(folder: string, isSorted = false): Promise<LevelDatastore> {
  const longestLogBytes = Math.floor(LOG_PART * (reserveBytes(folder) ?? Number.POSITIVE_INFINITY))
  const store = new LevelDatastore(folder, {
    ...MANY_PINS,
    writeBufferSize: Math.min(isSorted ? MANY_PINS.maxFileSize : MANY_PINS.writeBufferSize, longestLogBytes)
  })
  await openDatabase(store, folder)
  return store
}

export interface LevelBatch {
  put(key: string, value: Uint8Array): void
  del(key: string): void
  /**
   * Writes the batch. If the disk is full and the reserve is used up, waits until there is space. Only one write to a
   * database may be in progress at a time.
   */
  write(): Promise<void>
}

/**
 * Starts a batch of writes, which become visible together when `write` is called. The datastore's own batch is not
 * used, because it takes three times as long per write.
 */
export function beginBatch({ db }: LevelDatastore): LevelBatch {
  const writes: { readonly key: string; readonly value: Uint8Array | undefined }[] = []
  let bytes = 0
  const add = (key: string, value?: Uint8Array): void => {
    writes.push({ key, value })
    bytes += key.length + (value?.length ?? 0)
  }
  const write = async (): Promise<void> => {
    const batch = db.batch()
    for (const { key, value } of writes) {
      if (value === undefined) batch.del(key)
      else batch.put(key, value)
    }
    await batch.write()
  }
  return { put: add, del: add, write: () => writeSafely(db, bytes, write, { waits: true }) }
}

/**
 * Syncs the database's current log file. It is much cheaper than `makeDurable`, but does not cover writes in an older
 * log file that LevelDB is still turning into a table. No other write to the database may be in progress.
 */
export function syncLog({ db }: LevelDatastore): Promise<void> {
  return writeSafely(db, 0, () => db.batch([{ type: 'del', key: '/~' }], { sync: true }))
}

/** Reads the value of a key. Returns undefined if the key does not exist. */
export async function readKey(
  store: LevelDatastore,
  key: string,
  snapshot?: LevelSnapshot
): Promise<Uint8Array | undefined> {
  return await store.db.get<string, Uint8Array>(key, snapshot === undefined ? {} : { snapshot })
}

/**
 * Maximum number of keys that are read synchronously in one turn of the event loop, so that a loop over many pins does
 * not block other work.
 */
const MAX_KEYS_PER_TURN = 512
/**
 * A synchronous read is slow if it takes longer than `SLOW_READ_MS` plus `SLOW_KEY_MS` for each key. For 100 keys, that
 * is 2 ms.
 */
const SLOW_READ_MS = 1
const SLOW_KEY_MS = 0.01
/**
 * After a slow synchronous read, reads are asynchronous for this many times the duration of that read. For example, a
 * read of 10 ms is followed by 500 ms of asynchronous reads. A slow disk thus blocks the main thread for at most 2 % of
 * the time.
 */
const PAUSE_AFTER_SLOW_READ = 50

/**
 * Reads values synchronously on the calling thread where possible. Nearly all values are cached in memory, and handing
 * a read to a worker thread takes ten times as much processor time as reading a cached value.
 *
 * Values are read one after the other and not from a snapshot. If a batch is being written meanwhile, only some of the
 * values may reflect it.
 */
export class ShortReads {
  readonly #store: LevelDatastore
  readonly #filter: KeyFilter
  #keysLeft = MAX_KEYS_PER_TURN
  #threadsUntilMs = 0
  /** Single reads that could not be made synchronously. They are sent to a worker thread together. */
  #waiting: { readonly key: string; readonly read: PromiseWithResolvers<Uint8Array | undefined> }[] = []

  /**
   * @param prefix - the prefix of the keys that are often missing, which a Bloom filter covers. Call `willWrite` before
   *   writing such a key
   */
  constructor(store: LevelDatastore, prefix: string) {
    this.#store = store
    this.#filter = new KeyFilter(prefix, () => scanPages(store, prefix))
  }

  /** Must be called before a key with the prefix is written. Otherwise later reads may not find the key. */
  willWrite(key: string): void {
    this.#filter.add(key)
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    if (!this.#filter.mayHave(key)) return undefined
    if (this.#mayRead(1)) return this.#read([key])[0]
    const read = Promise.withResolvers<Uint8Array | undefined>()
    this.#waiting.push({ key, read })
    if (this.#waiting.length === 1) setImmediate(() => void this.#readWaiting())
    return await read.promise
  }

  /** Returns the values in the order of `keys`, with undefined for each missing key. */
  async getMany(keys: string[]): Promise<(Uint8Array | undefined)[]> {
    const likely = keys.filter((key) => this.#filter.mayHave(key))
    if (likely.length === 0) return keys.map(() => undefined)
    const values = this.#mayRead(likely.length) ? this.#read(likely) : await this.#store.db.getMany(likely)
    let next = 0
    return keys.map((key) => (key === likely[next] ? values[next++] : undefined))
  }

  #mayRead(count: number): boolean {
    if (count > this.#keysLeft || performance.now() < this.#threadsUntilMs) return false
    if (this.#keysLeft === MAX_KEYS_PER_TURN)
      setImmediate(() => {
        this.#keysLeft = MAX_KEYS_PER_TURN
      })
    this.#keysLeft -= count
    return true
  }

  #read(keys: readonly string[]): (Uint8Array | undefined)[] {
    const startMs = performance.now()
    const values = keys.map((key) => this.#store.db.getSync(key))
    const endMs = performance.now()
    if (endMs - startMs > SLOW_READ_MS + keys.length * SLOW_KEY_MS)
      this.#threadsUntilMs = endMs + PAUSE_AFTER_SLOW_READ * (endMs - startMs)
    return values
  }

  async #readWaiting(): Promise<void> {
    const waiting = this.#waiting
    this.#waiting = []
    try {
      const values = await this.#store.db.getMany(waiting.map(({ key }) => key))
      for (const [position, { read }] of waiting.entries()) read.resolve(values[position])
    } catch (error) {
      for (const { read } of waiting) read.reject(error)
    }
  }
}

interface ScanOptions {
  /** If set, the scan starts after the key that consists of the prefix and this text. */
  readonly after?: string | undefined
  readonly snapshot?: LevelSnapshot
  readonly signal?: AbortSignal | undefined
}

/**
 * Returns all entries whose keys begin with `prefix`, sorted by key, from a consistent view. `prefix` must end with
 * `/`.
 */
export async function* scan(
  store: LevelDatastore,
  prefix: string,
  options: ScanOptions = {}
): AsyncGenerator<[key: string, value: Uint8Array]> {
  for await (const page of scanPages(store, prefix, options)) for (const entry of page) yield entry
}

let openScans = 0
const longestPage = (): number => Math.max(SHORTEST_PAGE_ENTRIES, Math.floor(ALL_PAGES_ENTRIES / openScans))

/**
 * Like `scan`, but yields a page of entries at a time. Use it for long lists, where an `await` for each entry would
 * take longer than processing the entry.
 */
export async function* scanPages(
  store: LevelDatastore,
  prefix: string,
  options: ScanOptions = {}
): AsyncGenerator<[key: string, value: Uint8Array][]> {
  const { after, snapshot, signal } = options
  const iterator = store.db.iterator<string, Uint8Array>({
    // The upper bound replaces the final `/` of the prefix with `0`, which is the next character in ASCII.
    ...(after === undefined ? { gte: prefix } : { gt: prefix + after }),
    lt: `${prefix.slice(0, -1)}0`,
    highWaterMarkBytes: PAGE_BYTES,
    ...(snapshot === undefined ? {} : { snapshot })
  })
  openScans++
  try {
    for (let entries = FIRST_PAGE_ENTRIES, pages = 1; ; entries = PAGE_ENTRIES, pages++) {
      signal?.throwIfAborted()
      if (pages % PAGES_PER_GARBAGE_CHECK === 0) limitGarbageInSteps()
      const page = await iterator.nextv(Math.min(entries, longestPage()))
      if (page.length === 0) return
      yield page
    }
  } finally {
    openScans--
    await iterator.close()
  }
}
