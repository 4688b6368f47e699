/**
 * Writes term, vote and the durable mark, one write at a time, both copies before the next. After a commit the mark is
 * updated in the background. Used by `segment-log.ts`; `hard-state.ts` defines the file.
 */

import type { FileSystem } from '@quorate/base/disk'
import type { HardState } from '../core/types.ts'
import type { Clock } from '../ports.ts'
import { type DurableMark, HardStateFile, NO_MARK, type StoredHardState } from './hard-state.ts'

export interface MarkedHardStateInit {
  readonly fileSystem: FileSystem
  readonly folder: string
  readonly seed: number
  /**
   * How far the mark may lag behind the commits, in milliseconds. Infinity: it is written only together with other
   * changes.
   */
  readonly markDelayMs: number
  readonly clock: Pick<Clock, 'after'>
  /** Repeats a write if the disk is full. A file system that never overwrites a block needs space for each change. */
  readonly withRoom: <T>(write: () => Promise<T>) => Promise<T>
  /** The current durable end of the log; undefined to keep the present mark, because it proves a fault. */
  readonly currentMark: () => Omit<DurableMark, 'closed'> | undefined
  /** The error after which nothing may be written any more, if there is one. */
  readonly failure: () => { readonly error: unknown } | undefined
  readonly onFailed: (error: unknown) => void
}

export class MarkedHardState {
  readonly #init: MarkedHardStateInit
  #value: HardState = { term: 0, votedFor: undefined }
  /** The mark that the file contains. */
  #mark: DurableMark = NO_MARK
  /** Undefined until the first write to an empty folder. */
  #file: HardStateFile | undefined
  /** The write under way, which may be a mark beside a commit. Never rejects. */
  #writing: Promise<void> = Promise.resolve()
  #cancelMark: (() => void) | undefined

  constructor(init: MarkedHardStateInit) {
    this.#init = init
  }

  get value(): HardState {
    return this.#value
  }

  get mark(): DurableMark {
    return this.#mark
  }

  get exists(): boolean {
    return this.#file !== undefined
  }

  /** Uses what was read. It may not be durable before `open`. */
  take({ content }: StoredHardState): void {
    this.#value = content.hardState
    this.#mark = content.mark
  }

  async open(stored: StoredHardState): Promise<void> {
    const { fileSystem, folder, seed } = this.#init
    this.#file = await HardStateFile.open(fileSystem, folder, seed, stored)
    await this.write()
  }

  /**
   * Makes the first write to an empty folder. After a crash before the first log entry, the folder holds an empty log
   * with a hard state, which is correct.
   */
  async create(hardState: HardState): Promise<void> {
    const { fileSystem, folder, seed } = this.#init
    this.#file = await this.#init.withRoom(() => HardStateFile.create(fileSystem, folder, seed, hardState))
  }

  /**
   * Waits for its turn and writes the first copy. The caller must call the returned function, which writes the second.
   * Without `next` only the mark is updated.
   */
  async begin(next?: HardState, closed = false): Promise<() => Promise<void>> {
    const before = this.#writing
    const { promise, resolve: release } = Promise.withResolvers<void>()
    this.#writing = promise
    await before
    try {
      const failure = this.#init.failure()
      if (failure !== undefined) throw failure.error
      const value = next ?? this.#value
      const current = this.#init.currentMark()
      const mark = current === undefined ? this.#mark : { ...current, closed }
      const { second } = await this.#init.withRoom(() => this.#file!.write(value, mark))
      return async () => {
        try {
          await this.#init.withRoom(second)
          this.#value = value
          this.#mark = mark
        } catch (error) {
          // Fails first, as below. Otherwise a waiting mark would be written with the previous term and vote.
          this.#init.onFailed(error)
          throw error
        } finally {
          release()
        }
      }
    } catch (error) {
      // The next write must see that the file may not be written any more.
      this.#init.onFailed(error)
      release()
      throw error
    }
  }

  async write(next?: HardState, closed = false): Promise<void> {
    const second = await this.begin(next, closed)
    await second()
  }

  /** Updates the mark after a while, unless that is already scheduled. */
  scheduleMark(): void {
    const { clock, markDelayMs, currentMark, onFailed } = this.#init
    if (this.#cancelMark !== undefined || markDelayMs === Number.POSITIVE_INFINITY) return
    this.#cancelMark = clock.after(markDelayMs, () => {
      this.#cancelMark = undefined
      const current = currentMark()
      if (current === undefined || current.seq === this.#mark.seq || this.#init.failure() !== undefined) return
      this.write().catch(onFailed)
    })
  }

  cancelMark(): void {
    this.#cancelMark?.()
    this.#cancelMark = undefined
  }

  /** Resolves when no write is under way. */
  idle(): Promise<void> {
    return this.#writing
  }

  async close(): Promise<void> {
    await this.#file?.close()
  }
}
