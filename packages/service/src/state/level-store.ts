/**
 * Opens the LevelDB databases of a peer through `datastore-level`, with the settings that were fastest in measurements. Adds what the
 * datastore lacks: reading a key range page by page, and batches that survive a full disk (`level-writes.ts`). Used by `state/` and `tracker/`.
 */

import { openDatabase, reserveBytes, writeSafely } from '@quorate/base/disk'
import { LevelDatastore } from 'datastore-level'
import { Key } from 'interface-datastore'
import { KeyFilter } from './key-filter.ts'

export { makeDurable } from '@quorate/base/disk'

type LevelDatabase = LevelDatastore['db']
/** A consistent view of a database. */
export type LevelSnapshot = ReturnType<LevelDatabase['snapshot']>

/** The number of entries that are read from LevelDB at a time: enough for full speed, with little memory. */
const PAGE_ENTRIES = 512
/** The first page is short, so that the first rows of a long list are shown soon. */
const FIRST_PAGE_ENTRIES = 32
/** A page ends at this size. With the default, 16 KiB, it would have about 100 pins. */
const PAGE_BYTES = 64 * 1024
/** The limit for the pages of all scans together, because thousands of callers may ask for a list and read it slowly. */
const ALL_PAGES_ENTRIES = 16 * 1024
const SHORTEST_PAGE_ENTRIES = 8

/** Converts a string to a key without normalizing it. It must begin with `/` and must not contain `//`. */
export function levelKey(key: string): Key {
  return new Key(key, false)
}

/**
 * CIDs and the other short values do not compress. A write buffer of 16 MB halves the number of files at level 0 at full speed, and there may be
 * two buffers. At most 200 open files of 4 MB limit the mapped memory with ten million pins.
 */
const MANY_PINS = {
  compression: false,
  cacheSize: 32 * 1024 * 1024,
  writeBufferSize: 16 * 1024 * 1024,
  maxFileSize: 4 * 1024 * 1024,
  maxOpenFiles: 200
}

/** A start writes the log of a database as a table, out of the reserve if the disk is full. So the log may only have this part of the reserve. */
const LOG_PART = 0.5

/** @throws {Error} as `openDatabase` */
export async function openLevelStore(folder: string): Promise<LevelDatastore> {
  const longestLogBytes = Math.floor(LOG_PART * (reserveBytes(folder) ?? Number.POSITIVE_INFINITY))
  const store = new LevelDatastore(folder, {
    ...MANY_PINS,
    writeBufferSize: Math.min(MANY_PINS.writeBufferSize, longestLogBytes)
  })
  await openDatabase(store, folder)
  return store
}

export interface LevelBatch {
  put(key: string, value: Uint8Array): void
  del(key: string): void
  /** If the disk is full and the reserve is used up, waits for space. Only one write to a database at a time. */
  write(): Promise<void>
}

/** Collects writes that become visible together with `write`. The batch of the datastore takes three times as long for each of them. */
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

/** Returns undefined if there is no value. */
export async function readKey(
  store: LevelDatastore,
  key: string,
  snapshot?: LevelSnapshot
): Promise<Uint8Array | undefined> {
  return await store.db.get<string, Uint8Array>(key, snapshot === undefined ? {} : { snapshot })
}

/** The number of keys that one turn of the event loop reads by itself, so that a loop over many pins does not hold up everything else. */
const MAX_KEYS_PER_TURN = 512
/** For any number of keys, and for each of them. */
const SLOW_READ_MS = 1
const SLOW_KEY_MS = 0.01
/** After a slow read, LevelDB's threads do the reading for this many times as long. So this thread waits for a slow disk 2 % of the time. */
const PAUSE_AFTER_SLOW_READ = 50

/**
 * Reads values in this thread. Nearly all of them are in memory, and waking up a thread of LevelDB takes ten times the processor time of such a read.
 *
 * The values are read one after the other, so a batch that is being written may be in some of them only.
 */
export class ShortReads {
  readonly #store: LevelDatastore
  readonly #filter: KeyFilter
  #keysLeft = MAX_KEYS_PER_TURN
  #threadsUntilMs = 0
  /** Single reads that wait for a thread. They go there together. */
  #waiting: { readonly key: string; readonly read: PromiseWithResolvers<Uint8Array | undefined> }[] = []

  /** @param prefix - of the keys that are often missing. Call `willWrite` for each of them */
  constructor(store: LevelDatastore, prefix: string) {
    this.#store = store
    this.#filter = new KeyFilter(prefix, () => scanPages(store, prefix))
  }

  /** Must be called before a key with the prefix is written. Otherwise it may not be found. */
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

  /** The values in the order of the keys. */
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
  readonly after?: string
  readonly snapshot?: LevelSnapshot
  readonly signal?: AbortSignal
}

/** Returns all entries whose keys begin with `prefix`, sorted by key, from a consistent view. `prefix` must end with `/`. */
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
 * Like `scan`, but returns many entries at a time. For long lists, where an `await` for each entry would take longer than the work on it.
 */
export async function* scanPages(
  store: LevelDatastore,
  prefix: string,
  options: ScanOptions = {}
): AsyncGenerator<[key: string, value: Uint8Array][]> {
  const { after, snapshot, signal } = options
  const iterator = store.db.iterator<string, Uint8Array>({
    // `0` is the character that follows `/`.
    ...(after === undefined ? { gte: prefix } : { gt: after }),
    lt: `${prefix.slice(0, -1)}0`,
    highWaterMarkBytes: PAGE_BYTES,
    ...(snapshot === undefined ? {} : { snapshot })
  })
  openScans++
  try {
    for (let entries = FIRST_PAGE_ENTRIES; ; entries = PAGE_ENTRIES) {
      signal?.throwIfAborted()
      const page = await iterator.nextv(Math.min(entries, longestPage()))
      if (page.length === 0) return
      yield page
    }
  } finally {
    openScans--
    await iterator.close()
  }
}
