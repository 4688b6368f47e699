/**
 * The tracker's database. It stores the pending operations, their schedule, and the CIDs that this peer has pinned for
 * the cluster. The schedule is divided into queues called *lanes* (see `Lane` in `operation.ts`).
 *
 * In the keys below, <cid> is the CID's bytes in hex, so that keys sort in the same order as the pinset.
 *
 * - `/o/<cid>`: The pending operation.
 * - `/s/<lane>/<due>/<cid>`: The schedule. It has one key with an empty value for each operation.
 * - `/m/schedule`: The settings with which the schedule was built, and whether it was synced to disk.
 * - `/m/id`: A random ID, by which the tracker recognizes the pins of its own leases (`leases.ts`).
 * - `/m/counts`: The numbers of operations and of held CIDs. They are written with each batch.
 * - `/h/<cid>`: The CID is *held*: this peer has pinned it for the cluster, or has started to. Only held CIDs are ever
 *   unpinned.
 * - `/k/<cid>`: The CID is *kept*: its pin was removed, but the IPFS node retains the content until a deadline (see
 *   `kept-copies.ts`).
 * - `/v/<lineage>`: The last complete version of a tree of files (see `last-versions.ts`).
 *
 * Writes do not wait for a sync, because every start compares the pinset with the IPFS node and queues lost operations
 * again. A process crash loses nothing, because the kernel already has the written data. A system crash may lose some
 * writes, so the schedule is rebuilt after one. A lost `/h/` key cannot be rebuilt if its pin was removed meanwhile,
 * and the copy would then stay forever. Each new `/h/` key is therefore synced in the background, while the node pins
 * the CID. While more batches are waiting, the sync waits for the last of them, or for the first pin that completes.
 * A client pins only after that sync (see `missesChanges` in `tracker.ts`). `own-copies.ts` syncs the `/k/` keys that
 * it writes for the same reason.
 *
 * Completed operations are deleted from the start of a lane, but LevelDB keeps deleted keys for a while. A read that
 * began at the start of the lane would have to skip all of them, so `lane-queue.ts` continues where its last read
 * ended. Memory use does not depend on the length of the queue.
 */

import { randomUUID } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { BoundedMap, Lock, orUndefined } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import type { PageOptions, Retention } from '@quorate/ports'
import type { LevelDatastore } from 'datastore-level'
import { cidToBytes, idOfCid } from '../../state/pins/pin-codec.ts'
import { beginBatch, makeDurable, ShortReads, scan, scanPages, syncLog } from '../../state/store/level-store.ts'
import { openVerifiedStore } from '../../state/store/level-tables.ts'
import { LaneQueue, type LaneReader } from './lane-queue.ts'
import {
  decodeOperation,
  encodeOperation,
  type Lane,
  laneOf,
  type Operation,
  type OperationKind,
  type StoredOperation,
  type TrackerConfig
} from './operation.ts'

const OPERATION_PREFIX = '/o/'
const HELD_PREFIX = '/h/'
const KEPT_PREFIX = '/k/'
export const VERSION_PREFIX = '/v/'
const SCHEDULE_KEY = '/m/schedule'
const COUNTS_KEY = '/m/counts'
export const ID_KEY = '/m/id'
/** On Linux, this file contains a random ID that changes at every boot. */
const BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id'
const MAX_RECENT = 500
/**
 * Number of recently written entries that are cached in memory. Most entries are read again soon, to start the
 * operation, to complete it and to report its status.
 */
const MAX_KNOWN = 2000
const NOTHING = new Uint8Array(0)
const lanes: readonly Lane[] = ['unpin', 'fresh-priority', 'fresh', 'retry-priority', 'retry']

interface ScheduleNote {
  readonly priorityPinMaxAgeMs: number
  readonly priorityPinMaxRetries: number
  /**
   * `closed` if the store was closed cleanly and synced to disk. Otherwise, the system's boot ID at the time when the
   * store was opened.
   */
  readonly boot: string
}

interface Counts {
  held: number
  /** Number of operations for each kind and phase. The keys are the values of `countKeys`. */
  operations: Record<string, number>
}

/**
 * The keys of `Counts.operations`. They are constants for speed: V8 has to intern a concatenated string each time it is
 * used as a property name.
 */
const countKeys = {
  pin: { queued: 'pin queued', error: 'pin error' },
  unpin: { queued: 'unpin queued', error: 'unpin error' }
}

/**
 * What the tracker stores for one CID: its pending operation, and whether this peer has pinned it for the cluster or
 * has started to (`held`).
 */
export interface Entry {
  readonly operation: Operation | undefined
  readonly held: boolean
}

/** The entry of a CID before and after a change. */
export interface Update {
  /**
   * Records that the IPFS node retains the content of this removed pin until a deadline. `false` deletes that record.
   *
   * @default the record is left unchanged
   */
  readonly kept?: Retention | false | undefined
  /** True if the operation must wait for its turn, which means that `takeNewest` does not return it. */
  readonly isBackground?: boolean
  /** Set if the node has pinned this under a lease, so that it needs no operation. The lease makes a sync needless. */
  readonly leased?: Pin
  readonly id: string
  readonly before: Entry
  readonly after: Entry
}

/**
 * A change that a write makes to the schedule: an operation's key in one of the queues was added, updated or deleted.
 */
interface Move {
  readonly lane: Lane
  readonly key: string
  /** The new operation, or undefined if the key was deleted. */
  readonly stored: StoredOperation | undefined
  /**
   * Whether the operation has just been added to the end of its queue, so that `takeNewest` should return it. False for
   * a pin that the tracker had missed and a comparison has found. Such a pin is queued at its creation time, among the
   * older operations.
   */
  readonly isNew: boolean
}

/** The newest root of a lineage (`state/pins/marks.ts`) that this peer has pinned completely. */
export interface LastVersion {
  readonly lineage: string
  readonly cid: string
  /** When the version was made, on the cluster's clock. */
  readonly timestampMs: number
}

/** The tracker's key for a CID: the hex of its bytes. Keys sort in the order of the pinset. */
export function idOf(cid: string): string {
  return idOfCid(cidToBytes(cid))
}

export class OperationStore {
  id = ''
  /** Called after each successful write. Must not throw. */
  onWritten: (updates: readonly Update[]) => void = () => undefined
  /**
   * Called with the error when writes start to fail, and without an argument when they succeed again. Must not throw.
   */
  onFailing: (error?: unknown) => void = () => undefined
  /** Whether many more changes are waiting to be written. A sync would delay them. */
  isBehind: () => boolean = () => false
  #isFailing = false
  #needsSync = false
  #isSyncQueued = false
  readonly #store: LevelDatastore
  readonly #reads: ShortReads
  readonly #config: TrackerConfig
  #counts: Counts = { held: 0, operations: {} }
  readonly #lock = new Lock()
  /** Cache of recently written entries, oldest first. */
  readonly #known = new BoundedMap<string, Entry>(MAX_KNOWN)
  /**
   * IDs of the most recently added operations in each queue (lane), newest last, at most 2 × `MAX_RECENT` per queue.
   * Some of these operations may have completed already.
   */
  readonly #recent = new Map<Lane, string[]>()
  readonly #queues: ReadonlyMap<Lane, LaneQueue>

  private constructor(store: LevelDatastore, config: TrackerConfig) {
    this.#store = store
    this.#reads = new ShortReads(store, HELD_PREFIX)
    this.#config = config
    const reader: LaneReader = {
      keys: (range) => store.db.keys<string>(range).all(),
      operations: async (keys) => {
        const ids = keys.map(idOfKey)
        const values = await store.db.getMany(ids.map((id) => OPERATION_PREFIX + id))
        return ids.map((id, at) => {
          const operation = values[at] === undefined ? undefined : readOperation(values[at])
          return operation && { id, operation }
        })
      }
    }
    this.#queues = new Map(
      lanes.map((lane) => [lane, new LaneQueue(reader, { first: `/s/${lane}/`, last: `/s/${lane}0` })])
    )
  }

  static async open(folder: string, config: TrackerConfig): Promise<OperationStore> {
    const store = new OperationStore(await openVerifiedStore(folder), config)
    try {
      await store.#load()
    } catch (error) {
      // Close the database directly, because `store.close()` would first write to it, and a damaged database may reject
      // the write.
      await store.#store.close()
      throw error
    }
    return store
  }

  /** The number of pending operations, pins and unpins. */
  get count(): number {
    return Object.values(this.#counts.operations).reduce((sum, count) => sum + count, 0)
  }

  /** The number of pins that have failed and are waiting for a retry. */
  get failedPinCount(): number {
    return this.operationCount('pin', 'error')
  }

  /** The number of pending pins. */
  get pinCount(): number {
    return this.operationCount('pin', 'queued') + this.operationCount('pin', 'error')
  }

  /** Whether the last write has failed, for example because the disk is full. */
  get isFailing(): boolean {
    return this.#isFailing
  }

  operationCount(kind: OperationKind, phase: Operation['phase']): number {
    return this.#counts.operations[countKeys[kind][phase]] ?? 0
  }

  /**
   * The number of CIDs that this peer has pinned for the cluster, or has started to pin. It includes every CID with a
   * pending operation.
   */
  get heldCount(): number {
    return this.#counts.held
  }

  /**
   * Runs `work` while holding the store's lock, so that no other write can happen between its reads and its writes.
   * Calls run in the order in which they were made.
   */
  exclusive<T>(work: () => Promise<T>): Promise<T> {
    return this.#lock.run(work)
  }

  async get(id: string): Promise<Operation | undefined> {
    const known = this.#known.get(id)
    if (known !== undefined) return known.operation
    const bytes = await this.#reads.get(OPERATION_PREFIX + id)
    return bytes === undefined ? undefined : readOperation(bytes)
  }

  async entries(ids: readonly string[]): Promise<Entry[]> {
    const known = ids.map((id) => this.#known.get(id))
    const unknown = ids.filter((_id, position) => known[position] === undefined)
    const read = unknown.length === 0 ? [] : await this.#readEntries(unknown)
    let next = 0
    return known.map((entry) => entry ?? read[next++]!)
  }

  async #readEntries(ids: readonly string[]): Promise<Entry[]> {
    const held = await this.#reads.getMany(ids.map((id) => HELD_PREFIX + id))
    // Only a CID with the `held` flag can have a pending operation, so read operations only for those CIDs. This saves
    // most reads, because most requested CIDs are new to this peer.
    const known = ids.filter((_id, at) => held[at] !== undefined)
    // Read the `held` flag a second time, after the operation. An unpin may have completed since the first read, which
    // deletes both the operation and the flag. The old flag without the operation would then look like a complete copy.
    const values = await this.#reads.getMany([
      ...known.map((id) => OPERATION_PREFIX + id),
      ...known.map((id) => HELD_PREFIX + id)
    ])
    let next = 0
    return ids.map((_id, at) => {
      if (held[at] === undefined) return { operation: undefined, held: false }
      const bytes = values[next]
      return {
        operation: bytes === undefined ? undefined : readOperation(bytes),
        held: values[known.length + next++] !== undefined
      }
    })
  }

  /**
   * Writes all updates in one batch. Call it inside `exclusive`. The `before` entry of each update must have been read
   * inside that same call of `exclusive`.
   */
  async write(updates: readonly Update[]): Promise<void> {
    const batch = beginBatch(this.#store)
    const moved: Move[] = []
    const countsBefore = { held: this.#counts.held, operations: { ...this.#counts.operations } }
    for (const { id, before, after, kept } of updates) {
      if (kept === false) batch.del(KEPT_PREFIX + id)
      else if (kept !== undefined) batch.put(KEPT_PREFIX + id, Buffer.from(JSON.stringify(kept)))
      if (before.operation !== after.operation) this.#reschedule(batch, id, before.operation, after.operation, moved)
      if (before.held !== after.held) this.#hold(batch, id, after.held)
    }
    if (updates.length > 0) batch.put(COUNTS_KEY, Buffer.from(JSON.stringify(this.#counts)))
    try {
      await batch.write()
    } catch (error) {
      for (const { id } of updates) this.#known.delete(id)
      this.#counts = countsBefore
      if (!this.#isFailing) this.onFailing(error)
      this.#isFailing = true
      throw error
    }
    if (this.#isFailing) this.onFailing()
    this.#isFailing = false
    for (const { id, after } of updates) this.#known.set(id, after)
    const background = new Set(updates.filter(({ isBackground }) => isBackground).map(({ id }) => id))
    for (const { lane, key, stored, isNew } of moved) {
      this.#queues.get(lane)?.changed(key, stored)
      if (isNew && !background.has(stored!.id)) this.#remember(lane, stored!.id)
    }
    this.#needsSync ||= updates.some(({ before, after, leased }) => after.held && !before.held && !leased)
    const hasNewCopy = updates.some(({ after }) => after.held && after.operation === undefined)
    if (this.#needsSync && (hasNewCopy || !this.isBehind())) this.#syncSoon()
    this.onWritten(updates)
  }

  /** Returns `id`, after creating it if necessary. */
  ensureId(): Promise<string> {
    return this.exclusive(async () => {
      if (this.id !== '') return this.id
      const [id, batch] = [randomUUID(), beginBatch(this.#store)]
      batch.put(ID_KEY, Buffer.from(id))
      await batch.write()
      await this.sync()
      this.id = id
      return id
    })
  }

  /** Makes the earlier writes durable. Call it inside `exclusive`. */
  sync(): Promise<void> {
    return syncLog(this.#store)
  }

  /** Resolves when the `/h/` keys that were written so far are synced, or the sync has failed. */
  whenHeldSynced(): Promise<void> {
    if (this.#needsSync) this.#syncSoon()
    return this.exclusive(async () => {})
  }

  #syncSoon(): void {
    if (this.#isSyncQueued) return
    this.#isSyncQueued = true
    // If the disk fails or is full, the next write reports it.
    this.exclusive(() => {
      this.#isSyncQueued = false
      this.#needsSync = false
      return this.sync()
    }).catch(() => undefined)
  }

  /**
   * Adds to the batch the writes that replace an operation and its schedule key. Appends the changed schedule keys to
   * `moved`.
   */
  #reschedule(
    batch: ReturnType<typeof beginBatch>,
    id: string,
    before: Operation | undefined,
    after: Operation | undefined,
    moved: Move[]
  ): void {
    const oldKey = before && this.#scheduleKey(id, before)
    const newKey = after && this.#scheduleKey(id, after)
    if (before !== undefined && oldKey !== newKey) {
      batch.del(oldKey!)
      moved.push({ lane: laneOf(before, this.#config), key: oldKey!, stored: undefined, isNew: false })
    }
    if (after === undefined) batch.del(OPERATION_PREFIX + id)
    else {
      batch.put(OPERATION_PREFIX + id, encodeOperation(after))
      if (newKey !== oldKey) batch.put(newKey!, NOTHING)
      const isNew = newKey !== oldKey && after.dueAtMs >= after.changedAtMs
      moved.push({ lane: laneOf(after, this.#config), key: newKey!, stored: { id, operation: after }, isNew })
    }
    this.#tally(before, -1)
    this.#tally(after, 1)
  }

  #hold(batch: ReturnType<typeof beginBatch>, id: string, isHeld: boolean): void {
    const key = HELD_PREFIX + id
    this.#reads.willWrite(key)
    if (isHeld) batch.put(key, NOTHING)
    else batch.del(key)
    this.#counts.held += isHeld ? 1 : -1
  }

  /**
   * Returns the first operation in a queue (lane) for which `skip` returns false, even if the operation is not due yet.
   * Calls for the same queue must not overlap.
   */
  async next(lane: Lane, skip: (id: string) => boolean): Promise<StoredOperation | undefined> {
    return (await this.first(lane, 1, skip))[0]
  }

  /** Like `next`, for up to `count` operations. */
  async first(lane: Lane, count: number, skip: (id: string) => boolean): Promise<readonly StoredOperation[]> {
    const found = (await this.#queues.get(lane)?.first(count, skip)) ?? []
    // Cache the entries, because they will be read again to start the operations and to complete them.
    for (const { id, operation } of found) this.#known.set(id, { operation, held: true })
    return found
  }

  /**
   * Returns the newest operation in a queue (lane). Each operation is returned only once, unless it is put back with
   * `giveBack`.
   *
   * The result comes from a short list in memory, so it can be undefined although the queue is not empty. The database
   * is not used, because LevelDB would have to skip all deleted keys to find the end of the queue.
   */
  async takeNewest(lane: Lane, skip: (id: string) => boolean): Promise<StoredOperation | undefined> {
    const recent = this.#recent.get(lane)
    for (let id = recent?.pop(); id !== undefined; id = recent?.pop()) {
      if (skip(id)) continue
      const operation = await this.get(id)
      if (operation !== undefined && laneOf(operation, this.#config) === lane) return { id, operation }
    }
    return undefined
  }

  /** Puts back an operation that could not be tried, so that `takeNewest` returns it next. */
  giveBack(id: string, operation: Operation): void {
    this.#remember(laneOf(operation, this.#config), id)
  }

  /**
   * Puts an operation back into the list from which `takeNewest` takes, so that `count` other operations are returned
   * before it. If the list has fewer than `count` operations, this operation is returned after all of them.
   */
  giveBackAfter(count: number, id: string, operation: Operation): void {
    const recent = this.#recent.get(laneOf(operation, this.#config)) ?? []
    recent.splice(Math.max(0, recent.length - count), 0, id)
    this.#recent.set(laneOf(operation, this.#config), recent)
  }

  /** Yields all operations in pages, sorted by CID. */
  async *operations(options: PageOptions = {}): AsyncGenerator<readonly StoredOperation[]> {
    for await (const page of scanPages(this.#store, OPERATION_PREFIX, options)) {
      yield page.flatMap(([key, value]) => {
        const operation = readOperation(value)
        return operation === undefined ? [] : [{ id: key.slice(OPERATION_PREFIX.length), operation }]
      })
    }
  }

  /** Yields the CIDs that this peer has pinned for the cluster or has started to pin, in pages and sorted by CID. */
  async *held(signal?: AbortSignal, after = ''): AsyncGenerator<readonly { readonly id: string }[]> {
    for await (const page of scanPages(this.#store, HELD_PREFIX, { after, signal }))
      yield page.map(([key]) => ({ id: key.slice(HELD_PREFIX.length) }))
  }

  /** Yields in pages the CIDs of removed pins whose content the IPFS node retains, each with its deadline. */
  async *kept(signal: AbortSignal): AsyncGenerator<readonly (Retention & { readonly id: string })[]> {
    for await (const page of scanPages(this.#store, KEPT_PREFIX, { signal }))
      yield page.map(([key, value]) => ({
        ...(JSON.parse(Buffer.from(value).toString()) as Retention),
        id: key.slice(KEPT_PREFIX.length)
      }))
  }

  versions(): Promise<LastVersion[]> {
    return Array.fromAsync(scan(this.#store, VERSION_PREFIX), ([, value]) => JSON.parse(Buffer.from(value).toString()))
  }

  /** Stores or deletes the last complete version of a lineage. Call it inside `exclusive`. */
  async writeVersion(lineage: string, version: LastVersion | undefined): Promise<void> {
    const batch = beginBatch(this.#store)
    if (version === undefined) batch.del(VERSION_PREFIX + lineage)
    else batch.put(VERSION_PREFIX + lineage, Buffer.from(JSON.stringify(version)))
    await batch.write()
  }

  async close(): Promise<void> {
    await this.#lock.idle()
    try {
      await this.#writeNote('closed')
      await makeDurable(this.#store)
    } finally {
      await this.#store.close()
    }
  }

  async #load(): Promise<void> {
    const boot = await readFile(BOOT_ID_FILE, 'utf8').catch(() => '')
    const [note, counts, id] = await this.#store.db.getMany([SCHEDULE_KEY, COUNTS_KEY, ID_KEY])
    this.id = id === undefined ? '' : Buffer.from(id).toString()
    if (counts !== undefined && note !== undefined && this.#isComplete(parseNote(note), boot)) {
      this.#counts = JSON.parse(Buffer.from(counts).toString()) as Counts
    } else {
      await this.#store.db.del(SCHEDULE_KEY)
      await this.#makeSchedule()
    }
    await this.#writeNote(boot)
    await this.#recall()
  }

  /**
   * Whether the stored schedule can be reused. This requires that no writes were lost in a system crash. The priority
   * settings must also be unchanged, because they decide in which queue each operation waits.
   */
  #isComplete({ boot: noted, ...settings }: ScheduleNote, boot: string): boolean {
    if (noted !== 'closed' && (noted === '' || noted !== boot)) return false
    return JSON.stringify(settings) === JSON.stringify(this.#settings())
  }

  async #writeNote(boot: string): Promise<void> {
    const note: ScheduleNote = { ...this.#settings(), boot }
    // Write to the database directly, because the datastore's `put` hides whether an error means that the database is
    // damaged.
    await this.#store.db.put(SCHEDULE_KEY, Buffer.from(JSON.stringify(note)))
  }

  async #makeSchedule(): Promise<void> {
    await this.#store.db.clear({ gte: '/s/', lt: '/s0' })
    for await (const { length } of this.held()) this.#counts.held += length
    const before: Entry = { operation: undefined, held: true }
    for await (const page of this.operations())
      await this.write(page.map(({ id, operation }) => ({ id, before, after: { operation, held: true } })))
  }

  /**
   * Loads the newest operations of each queue (lane) from the database into `#recent`. This is done only at startup.
   * Later, LevelDB would have to skip the deleted keys of many completed operations to find them.
   */
  async #recall(): Promise<void> {
    for (const lane of lanes) {
      const range = { gte: `/s/${lane}/`, lt: `/s/${lane}0`, reverse: true, limit: MAX_RECENT }
      const keys = await this.#store.db.keys<string>(range).all()
      this.#recent.set(lane, keys.reverse().map(idOfKey))
    }
  }

  #remember(lane: Lane, id: string): void {
    const recent = this.#recent.get(lane) ?? []
    recent.push(id)
    this.#recent.set(lane, recent.length < 2 * MAX_RECENT ? recent : recent.slice(-MAX_RECENT))
  }

  /** The settings that decide in which queue (lane) an operation waits. */
  #settings(): Omit<ScheduleNote, 'boot'> {
    const { priorityPinMaxAgeMs, priorityPinMaxRetries } = this.#config
    return { priorityPinMaxAgeMs, priorityPinMaxRetries }
  }

  #tally(operation: Operation | undefined, change: 1 | -1): void {
    if (operation === undefined) return
    const key = countKeys[operation.kind][operation.phase]
    this.#counts.operations[key] = (this.#counts.operations[key] ?? 0) + change
  }

  #scheduleKey(id: string, operation: Operation): string {
    return `/s/${laneOf(operation, this.#config)}/${formatDue(operation.dueAtMs)}/${id}`
  }
}

const idOfKey = (key: string): string => key.slice(key.lastIndexOf('/') + 1)

const parseNote = (bytes: Uint8Array): ScheduleNote => JSON.parse(Buffer.from(bytes).toString()) as ScheduleNote

function formatDue(dueAtMs: number): string {
  return Math.max(0, Math.floor(dueAtMs)).toString(16).padStart(12, '0')
}

/**
 * Decodes an operation, or returns undefined if another release wrote it in a different format. Such an operation is
 * not lost, because the tracker compares the pinset with the IPFS node at startup and queues it again.
 */
const readOperation = (bytes: Uint8Array): Operation | undefined => orUndefined(() => decodeOperation(bytes))
