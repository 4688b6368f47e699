/**
 * Stores the tracker's data on disk: the pending operations in the order of their next attempts, and the CIDs that this peer has pinned for
 * the cluster. Used by `tracker.ts`, `runner.ts`, `reconcile.ts` and `status.ts`.
 *
 *   /o/<cid>                an operation (`operation.ts`). <cid> is the hex of the CID's bytes, so that operations sort like the pinset
 *   /s/<lane>/<due>/<cid>   the schedule: one key without a value for each operation
 *   /m/schedule             the settings that the schedule was made with, and whether all of it is on the disk
 *   /m/counts               the numbers of operations and held CIDs, written with each batch
 *   /h/<cid>                held: this peer has pinned the CID for the cluster, or has begun to. Only held CIDs are ever unpinned
 *   /k/<cid>                kept: the pin was removed, and the IPFS node keeps its content until a time (`kept-copies.ts`)
 *
 * Writes are not synced, because every start compares the pinset with the IPFS node and queues lost operations again. After a crash of the process
 * nothing is missing, because the kernel has all written data. After a crash of the system, some writes may be missing, and the schedule is rebuilt.
 *
 * LevelDB keeps deleted keys for a while, and each read from the head of a queue would scan them. `lane-queue.ts` therefore continues where its
 * last read ended. Memory use does not depend on the length of the queue.
 */

import { readFile } from 'node:fs/promises'
import { BoundedMap, Lock, orUndefined } from '@quorate/base'
import type { PageOptions, Retention } from '@quorate/ports'
import type { LevelDatastore } from 'datastore-level'
import { beginBatch, makeDurable, ShortReads, scanPages } from '../../state/level-store.ts'
import { openVerifiedStore } from '../../state/level-tables.ts'
import { cidToBytes, idOfCid } from '../../state/pin-codec.ts'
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
const SCHEDULE_KEY = '/m/schedule'
const COUNTS_KEY = '/m/counts'
/** A random ID of this start of the system, on Linux. */
const BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id'
const MAX_RECENT = 500
/** Entries that are kept in memory after they were written. Most are read again soon: to begin the operation, to complete it, and for its status. */
const MAX_KNOWN = 2000
const NOTHING = new Uint8Array(0)
const lanes: readonly Lane[] = ['unpin', 'fresh-priority', 'fresh', 'retry-priority', 'retry']

interface ScheduleNote {
  readonly priorityPinMaxAgeMs: number
  readonly priorityPinMaxRetries: number
  /** `closed` if the store was closed and synced, otherwise the start of the system during which it was opened. */
  readonly boot: string
}

interface Counts {
  held: number
  /** By `countKeys`. */
  operations: Record<string, number>
}

/** Constants, because a string that is put together must be looked up before it can name a property. */
const countKeys = {
  pin: { queued: 'pin queued', error: 'pin error' },
  unpin: { queued: 'unpin queued', error: 'unpin error' }
}

/** The stored data of one CID. */
export interface Entry {
  readonly operation: Operation | undefined
  readonly held: boolean
}

/** The entry of a CID before and after a change. */
export interface Update {
  /** Notes that the IPFS node keeps removed content. `false` deletes the note. @default it stays as it is */
  readonly kept?: Retention | false | undefined
  readonly id: string
  readonly before: Entry
  readonly after: Entry
}

/** A change of the schedule. */
interface Move {
  readonly lane: Lane
  readonly key: string
  /** Undefined if the key was deleted. */
  readonly stored: StoredOperation | undefined
  /** False for a pin that was missed: it belongs among the older ones. */
  readonly isNew: boolean
}

export interface Scheduled {
  readonly id: string
  readonly dueAtMs: number
}

/** The tracker's key for a CID: the hex of its bytes. Keys sort in the order of the pinset. */
export function idOf(cid: string): string {
  return idOfCid(cidToBytes(cid))
}

/** Called after each write. */
export type UpdateListener = (updates: readonly Update[]) => void

export class OperationStore {
  /** Must not throw. */
  onWritten: UpdateListener = () => undefined
  /** Called with the error when writes begin to fail, and without one when they succeed again. Must not throw. */
  onFailing: (error?: unknown) => void = () => undefined
  #isFailing = false
  readonly #store: LevelDatastore
  readonly #reads: ShortReads
  readonly #config: TrackerConfig
  #counts: Counts = { held: 0, operations: {} }
  readonly #lock = new Lock()
  /** The latest written entries, the oldest first. */
  readonly #known = new BoundedMap<string, Entry>(MAX_KNOWN)
  /** The latest operations of each lane, newest last, at most 2 × MAX_RECENT. Some may be done. */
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
      // Not `store.close()`, because it writes, and a damaged database may refuse that.
      await store.#store.close()
      throw error
    }
    return store
  }

  /** The number of pending operations, pins and unpins. */
  get count(): number {
    return Object.values(this.#counts.operations).reduce((sum, count) => sum + count, 0)
  }

  /** The number of pins that failed and wait for the next attempt. */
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

  /** The number of held CIDs. Every operation belongs to one of them. */
  get heldCount(): number {
    return this.#counts.held
  }

  /** Runs `work` after all earlier calls, one at a time, so that no other write comes between its reads and its writes. */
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
    // Every operation belongs to a held CID, and most CIDs that are asked for are new.
    const known = ids.filter((_id, at) => held[at] !== undefined)
    // The operation is read before `held`: the batch that ends it also changes that.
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

  /** Writes all updates in one batch. Call it within `exclusive`, with `before` as read there. */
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
    for (const { lane, key, stored, isNew } of moved) {
      this.#queues.get(lane)?.changed(key, stored)
      if (isNew) this.#remember(lane, stored!.id)
    }
    this.onWritten(updates)
  }

  /** Replaces an operation and its key in the schedule. Adds the changes of the lanes to `moved`. */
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

  /** Returns the first operation of a lane for which `skip` is false, even if it is not due yet. Only one call for a lane at a time. */
  async next(lane: Lane, skip: (id: string) => boolean): Promise<Scheduled | undefined> {
    const stored = await this.#queues.get(lane)?.next(skip)
    if (stored === undefined) return undefined
    const { id, operation } = stored
    // It is read again soon: to begin the operation, and to complete it.
    this.#known.set(id, { operation, held: true })
    return { id, dueAtMs: operation.dueAtMs }
  }

  /**
   * Returns the newest operation of a lane, and each operation only once unless `giveBack` is called for it. Undefined does not mean that the
   * lane is empty. The newest operations are kept in memory, because LevelDB would scan all deleted keys at the end of the range.
   */
  async takeNewest(lane: Lane, skip: (id: string) => boolean): Promise<Scheduled | undefined> {
    const recent = this.#recent.get(lane)
    for (let id = recent?.pop(); id !== undefined; id = recent?.pop()) {
      if (skip(id)) continue
      const operation = await this.get(id)
      if (operation !== undefined && laneOf(operation, this.#config) === lane) return { id, dueAtMs: operation.dueAtMs }
    }
    return undefined
  }

  /** Puts back an operation from `takeNewest` that could not be tried. */
  giveBack(id: string, operation: Operation): void {
    this.#remember(laneOf(operation, this.#config), id)
  }

  /** Puts back an operation from `takeNewest`, so that `count` newer ones are taken before it, or all that are in memory. */
  giveBackAfter(count: number, id: string, operation: Operation): void {
    const recent = this.#recent.get(laneOf(operation, this.#config)) ?? []
    recent.splice(Math.max(0, recent.length - count), 0, id)
    this.#recent.set(laneOf(operation, this.#config), recent)
  }

  /** All operations, sorted by CID, many at a time. */
  async *operations({ after, ...options }: PageOptions = {}): AsyncGenerator<readonly StoredOperation[]> {
    const range = after === undefined ? options : { ...options, after: OPERATION_PREFIX + after }
    for await (const page of scanPages(this.#store, OPERATION_PREFIX, range)) {
      yield page.flatMap(([key, value]) => {
        const operation = readOperation(value)
        return operation === undefined ? [] : [{ id: key.slice(OPERATION_PREFIX.length), operation }]
      })
    }
  }

  /** All held CIDs, sorted, many at a time. */
  async *held(signal?: AbortSignal): AsyncGenerator<readonly { readonly id: string }[]> {
    for await (const page of scanPages(this.#store, HELD_PREFIX, signal === undefined ? {} : { signal }))
      yield page.map(([key]) => ({ id: key.slice(HELD_PREFIX.length) }))
  }

  /** The CIDs whose removed content the IPFS node keeps, many at a time. */
  async *kept(signal: AbortSignal): AsyncGenerator<readonly (Retention & { readonly id: string })[]> {
    for await (const page of scanPages(this.#store, KEPT_PREFIX, { signal }))
      yield page.map(([key, value]) => ({
        ...(JSON.parse(Buffer.from(value).toString()) as Retention),
        id: key.slice(KEPT_PREFIX.length)
      }))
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
    const [note, counts] = await this.#store.db.getMany([SCHEDULE_KEY, COUNTS_KEY])
    if (counts !== undefined && note !== undefined && this.#isComplete(parseNote(note), boot)) {
      this.#counts = JSON.parse(Buffer.from(counts).toString()) as Counts
    } else {
      await this.#store.db.del(SCHEDULE_KEY)
      await this.#makeSchedule()
    }
    await this.#writeNote(boot)
    await this.#recall()
  }

  /** Whether the schedule has all operations, in the lanes of the current settings. */
  #isComplete({ boot: noted, ...settings }: ScheduleNote, boot: string): boolean {
    if (noted !== 'closed' && (noted === '' || noted !== boot)) return false
    return JSON.stringify(settings) === JSON.stringify(this.#settings())
  }

  async #writeNote(boot: string): Promise<void> {
    const note: ScheduleNote = { ...this.#settings(), boot }
    // Not with `put` of the datastore, which hides whether the database is damaged.
    await this.#store.db.put(SCHEDULE_KEY, Buffer.from(JSON.stringify(note)))
  }

  async #makeSchedule(): Promise<void> {
    await this.#store.db.clear({ gte: '/s/', lt: '/s0' })
    for await (const { length } of this.held()) this.#counts.held += length
    const before: Entry = { operation: undefined, held: true }
    for await (const page of this.operations())
      await this.write(page.map(({ id, operation }) => ({ id, before, after: { operation, held: true } })))
  }

  /** Reads the newest operations of each lane. Done only once, because later it would scan deleted keys. */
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

  /** The settings that decide the lane of an operation. */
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

/** Undefined if another release wrote it. The comparison at the start queues the operation again. */
const readOperation = (bytes: Uint8Array): Operation | undefined => orUndefined(() => decodeOperation(bytes))
