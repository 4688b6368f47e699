/**
 * The log and hard state of a node on disk, in segment files of its own format. The driver calls it through
 * `LogStorage`. `segment.ts` defines the bytes, `log-reader.ts` reads them, `hard-state.ts` stores term and vote, and
 * `base-file.ts` stores where the log begins.
 *
 * **One sync per commit.** A call of `persist` writes one frame (a header that says where the log is cut and what
 * follows, then the entries as they are sent over the wire) to a file that the kernel syncs on each write. The next
 * call begins only when that is done. Nothing is overwritten: a truncation is a frame, too, and takes effect when the
 * log is read.
 *
 * **Interrupted or corrupt.** If a frame cannot be read, it is dropped if it was never acknowledged, and a fault
 * otherwise. Recording after each commit that it is durable would need a second sync, so this is inferred:
 * 1. A later frame or segment proves that the frame was durable, because frames are written one at a time.
 * 2. The mark in the hard state counts the frames that were durable when it was written. It is updated at most
 *    `markDelayMs` after a commit, in another file, and when the log is loaded and closed.
 * 3. A write that was cut short lacks sectors. If all bytes are there but wrong, they are corrupt.
 *
 * One doubt remains. Suppose a node stops without `close`, and the frames of its last `markDelayMs` are then damaged so
 * that whole sectors become zero, or the file is cut short. This looks like a write that the stop interrupted, so these
 * frames are dropped. Damage anywhere else is a fault. The opposite mistake needs a payload with the bytes of a frame
 * of this very file; a secret nonce prevents that.
 *
 * **Loading** does not trust the page cache. After a process died between a write and its sync, or after a failed sync,
 * readable data may not be on disk. Before `load` returns, it writes everything after the mark again in place, with the
 * same bytes, and syncs it. It cuts off an incomplete last frame. New frames always go to a new segment.
 *
 * **A damaged log** is not changed, except for the vote, until `replace` writes a whole one (`driver/repair.ts`). **A
 * full disk** costs a part of the ballast file (`disk-reserve.ts`), and no commit. If that is used up, the write waits
 * for space.
 */

import { randomInt } from 'node:crypto'
import type { DiskReserve } from '@quorate/base/disk'
import {
  type FileSystem,
  isDiskFull,
  nodeFileSystem,
  StorageFailedError,
  systemTimers,
  type WritableFile
} from '@quorate/base/disk'
import type { Entry, Index, LogBase, Term } from '../core/types.ts'
import type { Clock, LoadedLog, LogContent, LogStorage, PersistBatch } from '../ports.ts'
import { EMPTY_BASE, type StoredBase, writeBase } from './base-file.ts'
import { HardStateLostError, LogUnusableError, StorageMisuseError } from './errors.ts'
import type { DurableMark } from './hard-state.ts'
import { contextSeed, readLog, readPieces, type StoredLog } from './log-reader.ts'
import { MarkedHardState } from './marked-hard-state.ts'
import {
  bodyBytesOf,
  encodeFrameHeader,
  encodeSegmentHeader,
  frameCrcOf,
  frameSeedOf,
  framesOf,
  gather,
  MIN_FRAME_BYTES,
  SEGMENT_HEADER_BYTES,
  segmentName,
  segmentNumber
} from './segment.ts'

const DEFAULT_SEGMENT_BYTES = 16 * 1024 * 1024
const DEFAULT_MARK_DELAY_MS = 500
/** The most record bytes in one commit. The batches of the driver are far smaller. */
const MAX_BODY_BYTES = 1024 * 1024 * 1024

export interface SegmentLogInit {
  /**
   * The folder is created if necessary. It contains `hard-state`, `base.json` and `log-*.seg`. Other files are not
   * touched, except `*.tmp`.
   */
  readonly folder: string
  /** When a segment has reached this size, a new one begins. @default 16 MiB */
  readonly segmentBytes?: number
  /**
   * Mixed into every checksum, so that a file of another node, or of an earlier incarnation of this one, fails its
   * checksum.
   */
  readonly seedContext?: Uint8Array
  /** How far the durable mark may lag behind the commits, in ms. @default 500 */
  readonly markDelayMs?: number
  /** @default timers of Node that do not keep the process alive */
  readonly clock?: Pick<Clock, 'after'>
  /** @default the file system of the machine */
  readonly fileSystem?: FileSystem
  /** Frees space when the disk is full, so that the write can be repeated. @default none: a full disk ends the log */
  readonly reserve?: Pick<DiskReserve, 'release'> & Partial<Pick<DiskReserve, 'spend'>>
  /** Draws the nonce of each segment, unsigned 32 bit. @default an unpredictable generator */
  readonly nonce?: () => number
}

interface Segment {
  readonly name: string
  readonly number: number
  readonly previousSeq: number
  /** The last index of the log when the segment was created. */
  readonly previousIndex: Index
  /** The lowest index after which a commit in this segment cut the log. */
  minCut: Index
  /** The highest index that was written to this segment or before it. */
  maxIndex: Index
  bytes: number
}

interface ActiveSegment extends Segment {
  readonly file: WritableFile
  readonly frameSeed: number
}

/**
 * Opens the log in `folder`. Call `load` first; nothing is touched before. An empty folder stays empty until the first
 * write, and `load` then returns term 0, no vote and an empty base.
 *
 * @example
 * const log = openSegmentLog({ folder: '/var/lib/quorate/raft' })
 * const { hardState, base, entries, faults } = await log.load()
 * await log.persist({ hardState: { term: 1, votedFor: 'a' }, truncateFrom: undefined, entries: [] })
 * await log.close()
 *
 * Once a method has failed, all reject with {@link StorageFailedError}. Wrong use rejects with
 * {@link StorageMisuseError}. `load` may reject with {@link HardStateLostError} or {@link LogUnusableError}. After a
 * `load` with faults you can only write the hard state, or call `replace` or `reset`.
 */
export function openSegmentLog(init: SegmentLogInit): LogStorage {
  const { segmentBytes = DEFAULT_SEGMENT_BYTES } = init
  if (!(segmentBytes >= SEGMENT_HEADER_BYTES + MIN_FRAME_BYTES)) {
    throw new RangeError(
      `segmentBytes is ${segmentBytes}, but must be at least ${SEGMENT_HEADER_BYTES + MIN_FRAME_BYTES}`
    )
  }
  return new SegmentLog(init)
}

class SegmentLog implements LogStorage {
  readonly #folder: string
  readonly #segmentBytes: number
  readonly #seed: number
  readonly #fileSystem: FileSystem
  readonly #reserve: SegmentLogInit['reserve']
  readonly #nonce: () => number

  /** `faulty`: loaded with faults. `failed` and `closed` are final. */
  #state: 'new' | 'open' | 'faulty' | 'failed' | 'closed' = 'new'
  #failure: unknown
  #busy = false

  /** Its mark never includes a frame after `#seq`. */
  readonly #hardState: MarkedHardState

  #base: StoredBase = EMPTY_BASE
  /** The revision of the base on disk. 0 if there is none yet. */
  #baseRevision = 0
  /** The base on disk was lost, and `#base` is only a placeholder. */
  #baseLost = false
  /** Segments that are full or were written by an earlier process. They are in order, and all come before `#active`. */
  #sealed: Segment[] = []
  #active: ActiveSegment | undefined
  #nextNumber = 1

  #lastIndex: Index = 0
  /**
   * Term and chain of the entry at `#lastIndex`. Undefined after a truncation without new entries, until more are
   * appended.
   */
  #last: { readonly term: Term; readonly chain: number } | undefined = { term: 0, chain: 0 }
  #seq = 0
  #frame = 0

  constructor(init: SegmentLogInit) {
    this.#folder = init.folder
    this.#segmentBytes = init.segmentBytes ?? DEFAULT_SEGMENT_BYTES
    this.#seed = contextSeed(init.seedContext)
    this.#fileSystem = init.fileSystem ?? nodeFileSystem
    this.#reserve = init.reserve
    this.#nonce = init.nonce ?? (() => randomInt(0x1_0000_0000))
    this.#hardState = new MarkedHardState({
      fileSystem: this.#fileSystem,
      folder: this.#folder,
      seed: this.#seed,
      markDelayMs: init.markDelayMs ?? DEFAULT_MARK_DELAY_MS,
      clock: init.clock ?? systemTimers,
      withRoom: (write) => this.#withRoom(0, write),
      currentMark: () => this.#currentMark(),
      failure: () => (this.#state === 'failed' ? { error: this.#failure } : undefined),
      onFailed: (error) => this.#fail(error)
    })
  }

  async load(): Promise<LoadedLog> {
    if (this.#state === 'open' || this.#state === 'faulty') throw new StorageMisuseError('The log is already loaded')
    return this.#exclusive('load the log', async () => {
      await this.#fileSystem.makeFolder(this.#folder)
      const stored = await readLog(this.#fileSystem, this.#folder, this.#seed).catch((error: unknown) => {
        if (error instanceof LogUnusableError && error.code === 'base-damaged') return error
        throw error
      })
      if (stored instanceof LogUnusableError) return this.#loadPieces(stored)
      this.#take(stored)
      const sound = stored.faults.length === 0
      if (sound) await this.#withRoom(0, () => this.#settle(stored))
      this.#state = sound ? 'open' : 'faulty'
      if (stored.hardState !== undefined) await this.#hardState.open(stored.hardState)
      const { base, entries, faults, remains } = stored
      const loaded = { hardState: this.#hardState.value, base: base.base, entries, faults }
      return remains === undefined ? loaded : { ...loaded, remains }
    })
  }

  async #loadPieces(why: LogUnusableError): Promise<LoadedLog> {
    const { hardState, remains, lastNumber } = await readPieces(this.#fileSystem, this.#folder, this.#seed)
    this.#hardState.take(hardState)
    this.#seq = this.#hardState.mark.seq
    this.#nextNumber = lastNumber + 1
    this.#baseLost = true
    this.#state = 'faulty'
    await this.#hardState.open(hardState)
    const fault = { file: why.file, offset: 0, fromIndex: 1, detail: why.message }
    const { base } = EMPTY_BASE
    return { hardState: this.#hardState.value, base, entries: [], faults: [fault], remains, baseLost: true }
  }

  #take(stored: StoredLog): void {
    const { base } = stored.base
    const last = stored.entries.at(-1)
    if (stored.hardState !== undefined) this.#hardState.take(stored.hardState)
    this.#base = stored.base
    this.#baseRevision = stored.foundBase?.revision ?? 0
    this.#sealed = stored.segments.map((segment) => ({
      name: segment.name,
      number: segment.number,
      previousSeq: segment.previousSeq,
      previousIndex: segment.previousIndex,
      minCut: segment.minCut,
      maxIndex: segment.maxIndex,
      bytes: segment.soundBytes
    }))
    this.#nextNumber = Math.max(stored.base.firstSegment + stored.segments.length, 1)
    // A faulty log stays unchanged, and its segment numbers must not be used again.
    if (stored.faults.length > 0) this.#nextNumber = Math.max(this.#nextNumber, stored.lastNumber + 1)
    this.#lastIndex = base.index + stored.entries.length
    this.#last = last ?? base
    this.#seq = Math.max(stored.seq, stored.faults.length > 0 ? this.#hardState.mark.seq : 0)
    this.#frame = stored.frame
  }

  /** Makes the loaded data durable, and deletes files that are not part of the log. */
  async #settle(stored: StoredLog): Promise<void> {
    // An interrupted repair may have excluded later segments. New ones must count again.
    const { before, ...base } = stored.base
    const whole = stored.foundBase?.hasCopy !== false && before === undefined
    if (!whole) await this.#replaceBase(base)
    for (const { name, bytes, soundBytes, unmarkedFrom } of stored.segments) {
      if (unmarkedFrom === soundBytes && soundBytes === bytes.length) continue
      const file = await this.#fileSystem.open(`${this.#folder}/${name}`, 'update', false)
      try {
        // The header may be as new as the first frame.
        const from = unmarkedFrom === SEGMENT_HEADER_BYTES ? 0 : unmarkedFrom
        await file.write([bytes.subarray(from, soundBytes)], from)
        if (soundBytes < bytes.length) await file.truncate(soundBytes)
        await file.sync()
      } finally {
        await file.close()
      }
    }
    for (const name of stored.leftovers) await this.#fileSystem.remove(`${this.#folder}/${name}`)
    await this.#fileSystem.syncFolder(this.#folder)
  }

  async persist(batch: PersistBatch): Promise<void> {
    this.#requireLoaded()
    const { hardState, truncateFrom, entries } = batch
    const cutAfter = truncateFrom === undefined ? this.#lastIndex : Math.min(truncateFrom - 1, this.#lastIndex)
    const hasFrame = entries.length > 0 || cutAfter < this.#lastIndex
    if (hasFrame && this.#state === 'faulty') throw this.#faultyError()
    this.#checkBatch(cutAfter, entries)
    await this.#exclusive('make entries and hard state durable', async () => {
      if (!this.#hardState.exists) await this.#hardState.create(hardState ?? this.#hardState.value)
      if (hasFrame && this.#baseRevision === 0) await this.#replaceBase(this.#base)
      // The vote must be durable before the log changes. Its second copy may be written in parallel, because nothing is
      // acknowledged before both are done.
      const second = hardState === undefined ? undefined : await this.#hardState.begin(hardState)
      await settleAll([second?.(), hasFrame ? this.#writeFrame(cutAfter, entries) : undefined])
    })
    if (hasFrame && this.#state === 'open') this.#hardState.scheduleMark()
  }

  #checkBatch(cutAfter: Index, entries: readonly Entry[]): void {
    if (cutAfter < this.#base.base.index) {
      throw new StorageMisuseError(
        `The log cannot be cut after ${cutAfter}: it begins after ${this.#base.base.index}, and everything before is committed`
      )
    }
    for (const [n, { index }] of entries.entries()) {
      if (index !== cutAfter + 1 + n)
        throw new StorageMisuseError(
          `An entry with index ${index} cannot be at position ${cutAfter + 1 + n} of the log`
        )
    }
    if (bodyBytesOf(entries) > MAX_BODY_BYTES)
      throw new StorageMisuseError(`A commit holds at most ${MAX_BODY_BYTES} bytes`)
  }

  /**
   * Writes one commit. If the disk is full, frees space and writes again. This does not repeat a failed sync: the
   * incomplete data is cut off, durably, and the whole commit goes to a new segment.
   */
  async #writeFrame(cutAfter: Index, entries: readonly Entry[]): Promise<void> {
    let isRepeated = false
    await this.#withRoom(bodyBytesOf(entries), async () => {
      if (isRepeated) await this.#takeBack()
      isRepeated = true
      await this.#tryFrame(cutAfter, entries)
    })
  }

  /** Repeats `write` with space from the reserve if the disk is full. */
  #withRoom<T>(bytes: number, write: () => Promise<T>): Promise<T> {
    const reserve = this.#reserve
    if (reserve === undefined) return write()
    if (reserve.spend !== undefined) return reserve.spend(bytes, write, { waits: true })
    return write().catch(async (error: unknown) => {
      if (!isDiskFull(error) || !(await reserve.release())) throw error
      return await write()
    })
  }

  /**
   * Removes the result of a failed write to a full disk: a segment that was created for it, or the incomplete end of an
   * existing segment.
   */
  async #takeBack(): Promise<void> {
    const active = this.#active
    if (active !== undefined && active.bytes > 0) {
      await active.file.truncate(active.bytes)
      await active.file.sync()
      // The header of a new segment contains the term and chain of the entry before it. After a truncation without
      // entries they are unknown, so the old segment continues.
      if (this.#last !== undefined) await this.#seal()
      return
    }
    // A segment without commits is not part of the log. Its number is used again, because a missing number would be a
    // fault.
    this.#active = undefined
    await active?.file.close()
    const number = active?.number ?? this.#nextNumber
    await this.#fileSystem.remove(`${this.#folder}/${segmentName(number, this.#lastIndex + 1)}`)
    await this.#fileSystem.syncFolder(this.#folder)
    this.#nextNumber = number
  }

  async #tryFrame(cutAfter: Index, entries: readonly Entry[]): Promise<void> {
    const last = entries.at(-1)
    const bodyBytes = bodyBytesOf(entries)
    // The header of a new segment contains the term and chain of the entry before it. After a truncation without
    // entries they are unknown, so the old segment then grows beyond its limit.
    if (this.#active !== undefined && this.#active.bytes >= this.#segmentBytes && this.#last !== undefined)
      await this.#seal()
    const prepared = this.#active === undefined ? await this.#createSegment() : { active: this.#active, headers: [] }
    const { active, headers } = prepared
    const seq = this.#seq + 1
    const header = encodeFrameHeader(
      { seq, cutAfter, count: entries.length, bodyBytes, lastChain: last?.chain ?? 0 },
      active.frameSeed
    )
    const buffers = gather([...headers, header], entries)
    await active.file.write(buffers, active.bytes)
    if (headers.length > 0) await this.#fileSystem.syncFolder(this.#folder)
    active.bytes += buffers.reduce((sum, buffer) => sum + buffer.length, 0)
    this.#lastIndex = cutAfter + entries.length
    this.#last = last
    active.minCut = Math.min(active.minCut, cutAfter)
    active.maxIndex = Math.max(active.maxIndex, this.#lastIndex)
    this.#seq = seq
    this.#frame = frameCrcOf(header)
  }

  /**
   * Creates the file of the next segment. The caller writes its header together with the first frame, and then syncs
   * the folder.
   */
  async #createSegment(): Promise<{ active: ActiveSegment; headers: readonly Uint8Array[] }> {
    const previous = this.#sealed.at(-1)
    if (this.#last === undefined)
      throw new StorageMisuseError('Cannot begin a segment, because the term of the last entry is unknown')
    const number = this.#nextNumber
    const header = encodeSegmentHeader(
      {
        number,
        previousIndex: this.#lastIndex,
        previousTerm: this.#last.term,
        previousChain: this.#last.chain,
        nonce: this.#nonce(),
        previousSeq: this.#seq,
        previousBytes: previous?.bytes ?? 0
      },
      this.#seed
    )
    const name = segmentName(number, this.#lastIndex + 1)
    const file = await this.#fileSystem.open(`${this.#folder}/${name}`, 'create', true)
    this.#nextNumber += 1
    this.#active = {
      name,
      number,
      previousSeq: this.#seq,
      previousIndex: this.#lastIndex,
      minCut: Number.POSITIVE_INFINITY,
      maxIndex: this.#lastIndex,
      bytes: 0,
      file,
      frameSeed: frameSeedOf(header)
    }
    return { active: this.#active, headers: [header] }
  }

  async #seal(): Promise<void> {
    if (this.#active === undefined) return
    const { file, ...segment } = this.#active
    this.#active = undefined
    this.#sealed.push(segment)
    await file.close()
  }

  async compact(base: LogBase): Promise<void> {
    this.#requireLoaded()
    if (this.#state === 'faulty') throw this.#faultyError()
    if (base.index > this.#lastIndex)
      throw new StorageMisuseError(`The log ends at ${this.#lastIndex} and cannot be compacted up to ${base.index}`)
    if (base.index <= this.#base.base.index) return
    await this.#exclusive('compact the log', async () => {
      if (!this.#hardState.exists) await this.#hardState.create(this.#hardState.value)
      const gone = this.#sealed.slice(0, this.#droppable(base.index))
      const rest = this.#sealed.slice(gone.length)
      const first = rest[0] ?? this.#active
      await this.#replaceBase({
        base,
        firstSegment: first?.number ?? this.#nextNumber,
        seq: first?.previousSeq ?? this.#seq
      })
      this.#sealed = rest
      await this.#remove(gone)
    })
  }

  /**
   * How many segments can be deleted. None of their entries may be above the base. The remaining segments must be
   * readable by themselves, so no later commit may cut the log before the index at which the first of them begins.
   */
  #droppable(baseIndex: Index): number {
    const all: readonly Segment[] = this.#active === undefined ? this.#sealed : [...this.#sealed, this.#active]
    const kept = this.#sealed.findIndex((segment) => segment.maxIndex > baseIndex)
    const most = kept < 0 ? this.#sealed.length : kept
    for (let count = most; count > 0; count--) {
      const start = all[count]?.previousIndex ?? 0
      if (all.slice(count).every((segment) => segment.minCut >= start)) return count
    }
    return 0
  }

  async reset(base: LogBase): Promise<void> {
    this.#requireLoaded()
    await this.#exclusive('replace the log', async () => {
      if (!this.#hardState.exists) await this.#hardState.create(this.#hardState.value)
      await this.#seal()
      await this.#replaceBase({ base, firstSegment: this.#nextNumber, seq: this.#seq })
      const gone = this.#sealed
      this.#sealed = []
      this.#lastIndex = base.index
      this.#last = base
      this.#frame = 0
      this.#state = 'open'
      this.#baseLost = false
      await this.#remove(gone)
    })
  }

  /**
   * Writes the new segments under numbers that the base on disk does not include yet. Then replaces the base by one
   * that includes only them.
   */
  async replace({ hardState, base, entries }: LogContent): Promise<void> {
    this.#requireLoaded()
    if (this.#state !== 'faulty') throw new StorageMisuseError('Only a log that was loaded with faults can be replaced')
    await this.#exclusive('replace the damaged log', async () => {
      await this.#hardState.write(hardState)
      const firstSegment = this.#nextNumber
      const old = (await this.#fileSystem.list(this.#folder)) ?? []
      // Segments that an earlier try left are excluded from the log too, like the ones that this call writes.
      const { before = firstSegment } = this.#base
      if (!this.#baseLost) await this.#replaceBase({ ...this.#base, before })
      const seq = this.#seq
      this.#sealed = []
      this.#lastIndex = base.index
      this.#last = base
      for (const part of framesOf(entries, this.#segmentBytes)) await this.#writeFrame(this.#lastIndex, part)
      await this.#replaceBase({ base, firstSegment, seq })
      // The mark now proves that the new log is complete, and says nothing about the old one.
      this.#state = 'open'
      await this.#hardState.write()
      const { faults } = await readLog(this.#fileSystem, this.#folder, this.#seed)
      if (faults[0] !== undefined) throw new StorageFailedError(`The new log is damaged too: ${faults[0].detail}`)
      for (const name of old) {
        if ((segmentNumber(name) ?? firstSegment) < firstSegment)
          await this.#fileSystem.remove(`${this.#folder}/${name}`)
      }
    })
  }

  /**
   * Deletes segments that are no longer part of the log. If the names come back after a crash, the next load deletes
   * them.
   */
  async #remove(segments: readonly Segment[]): Promise<void> {
    for (const { name } of segments) await this.#fileSystem.remove(`${this.#folder}/${name}`)
  }

  async close(): Promise<void> {
    if (this.#state === 'closed') return
    this.#hardState.cancelMark()
    await this.#hardState.idle()
    if (this.#busy) throw new StorageMisuseError('The log cannot be closed while a call is under way')
    const wasOpen = this.#state === 'open'
    if (wasOpen && this.#hardState.exists) {
      await this.#exclusive('mark the log', () => this.#hardState.write(undefined, true))
    }
    this.#state = 'closed'
    const { file } = this.#active ?? {}
    await settleAll([file?.close(), this.#hardState.close()])
  }

  async #replaceBase(stored: StoredBase): Promise<void> {
    const write = () => writeBase(this.#fileSystem, this.#folder, this.#seed, stored, this.#baseRevision + 1)
    // The new file is written beside the old one, which stays until the new one is complete. So a second try loses
    // nothing.
    await this.#withRoom(0, write)
    this.#base = stored
    this.#baseRevision += 1
  }

  /** A faulty log keeps the mark that proves its fault. */
  #currentMark(): Omit<DurableMark, 'closed'> | undefined {
    if (this.#state === 'faulty') return undefined
    return { seq: this.#seq, lastIndex: this.#lastIndex, frame: this.#frame, chain: this.#last?.chain }
  }

  #fail(error: unknown): void {
    if (this.#state !== 'closed') this.#state = 'failed'
    this.#failure ??= error
    this.#hardState.cancelMark()
  }

  #requireLoaded(): void {
    if (this.#state === 'new') throw new StorageMisuseError('The log has to be loaded first')
  }

  #faultyError(): LogUnusableError {
    return new LogUnusableError('log-faulty', this.#folder, 'it is damaged and must be replaced first')
  }

  /** Runs one call at a time. An error is final. */
  async #exclusive<T>(what: string, task: () => Promise<T>): Promise<T> {
    if (this.#state === 'failed')
      throw new StorageFailedError(`Could not ${what}: an earlier write failed`, this.#failure)
    if (this.#state === 'closed') throw new StorageFailedError(`Could not ${what}: the log is closed`)
    if (this.#busy) throw new StorageMisuseError(`Could not ${what}: another call is under way`)
    this.#busy = true
    try {
      return await task()
    } catch (error) {
      this.#fail(error)
      if (error instanceof HardStateLostError || error instanceof LogUnusableError) throw error
      throw new StorageFailedError(`Could not ${what} in ${this.#folder}`, error)
    } finally {
      this.#busy = false
    }
  }
}

/** Waits for all, so that no write is left running, and then throws the first error. */
async function settleAll(tasks: readonly (Promise<void> | undefined)[]): Promise<void> {
  for (const result of await Promise.allSettled(tasks)) if (result.status === 'rejected') throw result.reason
}
