/**
 * One LevelDB database of the state. This file defines its keys and totals. When it opens a database, it checks that no
 * batch is missing. `pinset-state.ts` uses one database, and a second one while it restores a snapshot.
 *
 *   /c/<owner>/<hex of the CID>    an owner's record of a CID (`owned-content.ts`)
 *   /d/<hex of the multihash>      a denial (`stored-denial.ts`)
 *   /e/<hex of the multihash>/<n>  a chunk of the list of blocks below an erased block (`erase-ops.ts`)
 *   /f/<id>                        the versions of a name, or a follow (`series.ts`)
 *   /j/<owner>/                    the jobs that have last synced to a tree (`last-syncs.ts`)
 *   /l/<owner>/                    the WebDAV locks of a tree (`lock-ops.ts`)
 *   /n/<id of the key>             an IPNS name with its private key (`stored-name.ts`)
 *   /o/<name>                      an owner, with its limits and usage (`stored-owner.ts`)
 *   /p/<hex of the CID>            a pin with its claims (`stored-claims.ts`). Hex sorts like the bytes
 *   /q/<owner>/<hex of the CID>    index of the owners' pending pins, with empty values
 *   /r/<peer id>                   a peer record
 *   /s/<session>[/<page>]          a session of a writer and its results (`SessionTable` of `@quorate/raft`)
 *   /t/<token id>                  an access token (`access-token.ts`)
 *   /u/<hex of the CID>            index of the pins that have a superseded claim, with empty values
 *   /v/<token id>                  the ID of a revoked token, so that no backup can restore it
 *   /w/<owner>/                    a tree of files (`stored-tree.ts`). The operators' tree has an empty name
 *   /x/<hex of the CID>            an entry of the trash (`removed-pin.ts`)
 *   /y/<owner>/                    what was purged from a tree (`stored-tree.ts`)
 *   /z/fence                       the fence for writes with leases (`log/fence.ts`)
 *   /m/books                       the totals: format version, applied index, number of pins, digest
 *   /m/durable                     the log index up to which everything is synced to disk
 *   /b/<index, 14 hex digits>      one batch. The key has the applied index after it, the value the index before it
 *
 * Batches are written without a sync, and each contains the totals. If the process crashes, no data is lost, because
 * the kernel has all written data. After a power loss, an earlier batch can be missing although a later one exists,
 * because pages reach the disk in any order and LevelDB silently skips damaged blocks of its log. The `/b/` keys detect
 * this: they must form an unbroken chain from the durable index to the applied index. If they do not, the database is
 * discarded and rebuilt from the snapshot and the log.
 */

import { readdir } from 'node:fs/promises'
import { ByteReader, ByteWriter, fallbackOn, MalformedError } from '@quorate/base'
import { isDamage } from '@quorate/base/disk'
import type { LevelDatastore } from 'datastore-level'
import { refuseNewerVersion, storeFormats } from '../../node/data-folder/formats.ts'
import {
  beginBatch,
  type LevelSnapshot,
  makeDurable,
  openLevelStore,
  readKey,
  ShortReads,
  scan
} from './level-store.ts'
import { DamagedTableError, openVerifiedStore } from './level-tables.ts'

export const OWNED_PREFIX = '/c/'
export const DENIAL_PREFIX = '/d/'
export const ERASED_PREFIX = '/e/'
export const SERIES_PREFIX = '/f/'
export const POLICY_PREFIX = '/g/'
export const SYNCS_PREFIX = '/j/'
export const LOCKS_PREFIX = '/l/'
export const NAME_PREFIX = '/n/'
export const OWNER_PREFIX = '/o/'
export const PIN_PREFIX = '/p/'
export const PENDING_PREFIX = '/q/'
export const PEER_PREFIX = '/r/'
export const SESSION_PREFIX = '/s/'
export const TOKEN_PREFIX = '/t/'
/**
 * The prefix of the index of pins that have a superseded claim. Snapshots omit this index, because it can be rebuilt
 * from the pins.
 */
export const SUPERSEDED_PREFIX = '/u/'
export const REVOKED_PREFIX = '/v/'
export const TREE_PREFIX = '/w/'
export const TRASH_PREFIX = '/x/'
export const PURGED_PREFIX = '/y/'
export const FENCE_PREFIX = '/z/'
const BATCH_PREFIX = '/b/'
const TOTALS_KEY = '/m/books'
const DURABLE_KEY = '/m/durable'
/** The format version of the state's database and its records. */
const FORMAT_VERSION = storeFormats.state.version
/**
 * The format version of a state whose digest is not usable. The state keeps this version until the digest is reset
 * (`cluster/consensus/digest-reset.ts`).
 */
const VERSION_WITHOUT_DIGEST = storeFormats.state.predecessors[0].version

/** After this many batches, the state is synced automatically, so that the check at the next start is short. */
const MAX_BATCHES_UNSYNCED = 20_000

export interface Totals {
  readonly appliedIndex: number
  readonly pinCount: number
  /**
   * An unsigned 32-bit checksum over all commands that were ever applied (`pin-batch.ts`). It is undefined after a
   * migration from the previous format, until the digest is reset.
   */
  readonly digest: number | undefined
}

export type StoreWrite = { readonly key: string; readonly value: Uint8Array | undefined }

/**
 * Called before a database with a wrong checksum is discarded. The callback throws to keep the database if nothing
 * could rebuild it.
 */
export type OnDamagedTable = (error: Error) => Promise<void>

export class StateStore {
  readonly name: string
  readonly store: LevelDatastore
  #totals: Totals
  /** The indexes of batches that may not be on disk yet, in order. */
  #unsynced: number[] = []
  /** The number of active readers, plus one until `retire` is called. */
  #users = 1
  readonly #allDone = Promise.withResolvers<void>()
  readonly #reads: ShortReads

  private constructor(name: string, store: LevelDatastore, totals: Totals) {
    this.name = name
    this.store = store
    this.#reads = new ShortReads(store, PIN_PREFIX)
    this.#totals = totals
  }

  /**
   * Opens or creates the database in `folder`. Returns undefined if it is damaged or a batch is missing.
   * @throws {NewerFormatError} if it has a newer format
   * @throws {Error} if another process uses it, or on a system error
   */
  static async open(folder: string, name: string, onDamagedTable?: OnDamagedTable): Promise<StateStore | undefined> {
    if (await lacksCurrent(folder)) return undefined
    let store: LevelDatastore
    try {
      store = await (onDamagedTable === undefined ? openLevelStore : openVerifiedStore)(folder)
    } catch (error) {
      if (error instanceof DamagedTableError) await onDamagedTable?.(error)
      if (isDamage(error)) return undefined
      throw error
    }
    try {
      const totals = await readTotals(store)
      const state = new StateStore(name, store, totals)
      if (await state.#checkChain()) return state
      await store.close()
      return undefined
    } catch (error) {
      await store.close()
      if (isDamage(error)) return undefined
      throw error
    }
  }

  /**
   * Opens the database in `folder` only for `load`, which writes many keys in their order. The database is then synced
   * and closed.
   */
  static async fill(folder: string, load: (store: StateStore) => Promise<void>): Promise<void> {
    const store = await openLevelStore(folder, true)
    try {
      const state = new StateStore('', store, await readTotals(store))
      await load(state)
      await state.flush()
    } finally {
      await store.close()
    }
  }

  get totals(): Totals {
    return this.#totals
  }

  /** Writes one batch together with the totals after it. */
  async write(writes: Iterable<StoreWrite>, totals: Totals): Promise<void> {
    const batch = this.#batchOf(writes)
    batch.put(TOTALS_KEY, encodeTotals(totals))
    batch.put(batchKey(totals.appliedIndex), encodeNumbers(this.#totals.appliedIndex))
    await batch.write()
    this.#totals = totals
    this.#unsynced.push(totals.appliedIndex)
    if (this.#unsynced.length >= MAX_BATCHES_UNSYNCED) await this.flush()
  }

  /** Bulk-loads entries without updating the totals. Only for a database that is not in use yet. */
  async load(writes: Iterable<StoreWrite>): Promise<void> {
    await this.#batchOf(writes).write()
  }

  #batchOf(writes: Iterable<StoreWrite>): ReturnType<typeof beginBatch> {
    const batch = beginBatch(this.store)
    for (const { key, value } of writes) {
      this.#reads.willWrite(key)
      if (value === undefined) batch.del(key)
      else batch.put(key, value)
    }
    return batch
  }

  /** Syncs all batches and returns the index up to which the state is on disk. */
  async flush(): Promise<number> {
    const { appliedIndex } = this.#totals
    const batches = this.#unsynced
    this.#unsynced = []
    await makeDurable(this.store)
    // Record the durable index only after the sync, and delete the batch keys in the same write. If this write is lost,
    // the chain from the previous durable index is still complete.
    const batch = beginBatch(this.store)
    batch.put(DURABLE_KEY, encodeNumbers(appliedIndex))
    for (const index of batches) batch.del(batchKey(index))
    await batch.write()
    return appliedIndex
  }

  get(key: string): Promise<Uint8Array | undefined> {
    return this.#reads.get(key)
  }

  /** Reads the values of many keys, in the order of the keys. */
  getMany(keys: string[]): Promise<(Uint8Array | undefined)[]> {
    return this.#reads.getMany(keys)
  }

  /**
   * Returns a consistent view of the database and the totals of that view. A batch that is being written is included in
   * both or in neither.
   */
  async view(): Promise<{ snapshot: LevelSnapshot; totals: Totals }> {
    const snapshot = this.store.db.snapshot()
    return { snapshot, totals: await readTotals(this.store, snapshot) }
  }

  /** Prevents `retire` from closing the database until the result is disposed of, which must happen only once. */
  use(): Disposable {
    this.#users++
    return { [Symbol.dispose]: () => this.#release() }
  }

  /** Waits until the last reader has finished, and then closes the database. */
  async retire(): Promise<void> {
    this.#release()
    await this.#allDone.promise
    await this.close()
  }

  /** Closes the database immediately. Active readers get an error from LevelDB. */
  async close(): Promise<void> {
    await this.store.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #release(): void {
    if (--this.#users === 0) this.#allDone.resolve()
  }

  /** Returns true if the batch keys form an unbroken chain from the durable index to the applied index. */
  async #checkChain(): Promise<boolean> {
    const durableBytes = await readKey(this.store, DURABLE_KEY)
    const durable = durableBytes === undefined ? 0 : (decodeNumbers(durableBytes)[0] ?? 0)
    let reached = durable
    for await (const [key, value] of scan(this.store, BATCH_PREFIX)) {
      const index = Number.parseInt(key.slice(BATCH_PREFIX.length), 16)
      this.#unsynced.push(index)
      if (index <= durable) continue
      if ((decodeNumbers(value)[0] ?? -1) !== reached) return false
      reached = index
    }
    return reached === this.#totals.appliedIndex
  }
}

function batchKey(index: number): string {
  return BATCH_PREFIX + index.toString(16).padStart(14, '0')
}

async function readTotals(store: LevelDatastore, snapshot?: LevelSnapshot): Promise<Totals> {
  const bytes = await readKey(store, TOTALS_KEY, snapshot)
  if (bytes === undefined) return { appliedIndex: 0, pinCount: 0, digest: 0 }
  const [version = 0, appliedIndex = 0, pinCount = 0, digest = 0] = decodeNumbers(bytes)
  if (version === FORMAT_VERSION) return { appliedIndex, pinCount, digest }
  if (version === VERSION_WITHOUT_DIGEST) return { appliedIndex, pinCount, digest: undefined }
  refuseNewerVersion('state', version, store.db.location)
  throw new MalformedError(`the totals have the version ${version}, which no release writes`)
}

/** Reads the format version of a state database. Returns undefined if the database is empty. */
export async function stateVersionOf(store: LevelDatastore): Promise<number | undefined> {
  const bytes = await readKey(store, TOTALS_KEY)
  return bytes && new ByteReader(bytes).varint()
}

function encodeTotals({ appliedIndex, pinCount, digest }: Totals): Uint8Array {
  return encodeNumbers(
    digest === undefined ? VERSION_WITHOUT_DIGEST : FORMAT_VERSION,
    appliedIndex,
    pinCount,
    digest ?? 0
  )
}

function encodeNumbers(...numbers: number[]): Uint8Array {
  const writer = new ByteWriter(32)
  for (const number of numbers) writer.varint(number)
  return writer.finish()
}

function decodeNumbers(bytes: Uint8Array): number[] {
  const reader = new ByteReader(bytes)
  const numbers: number[] = []
  while (reader.remaining > 0) numbers.push(reader.varint())
  return numbers
}

/**
 * Returns true if the folder has database files but lacks `CURRENT`, the file that tells LevelDB which of them are
 * valid. LevelDB would then create a new database and replay only the old write-ahead log into it. The most recent part
 * of the state would be mistaken for the whole state.
 */
async function lacksCurrent(folder: string): Promise<boolean> {
  const names: string[] = await readdir(folder).catch(fallbackOn('ENOENT', []))
  return names.some((name) => /^MANIFEST|\.(ldb|log|sst)$/.test(name)) && !names.includes('CURRENT')
}
