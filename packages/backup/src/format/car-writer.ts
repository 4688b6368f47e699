/**
 * Packs blocks into CAR files. Each full file is written in the background while the next one is filled. Used when
 * creating and when pruning backups.
 */

import type { Block, Target } from '../ports.ts'
import type { IndexEntry } from './block-index.ts'
import { CarBuilder, MAX_CAR_BYTES } from './car-file.ts'
import { storedBytes } from './layout.ts'

/**
 * Number of file buffers. One buffer is filled while the others are being written. Buffers are reused, because
 * discarded ones would take up memory for a long time until they are garbage-collected.
 */
const BUFFERS = 3
/**
 * Default size of a CAR file. It is half of the format's maximum, because restoring and encrypting keep whole files in
 * memory.
 */
const USUAL_CAR_BYTES = MAX_CAR_BYTES / 2

export class CarWriter implements AsyncDisposable {
  /** The stored size of each CAR file and index that has been written durably, by path. */
  readonly written = new Map<string, number>()
  readonly #target: Target
  readonly #carBytes: number
  readonly #signal: AbortSignal
  readonly #freeBuffers: Buffer[] = []
  readonly #writing = new Set<Promise<void>>()
  readonly #errors: unknown[] = []
  #open: CarBuilder | undefined

  /** @param carBytes - the size at which a file is closed and written */
  constructor(target: Target, carBytes: number | undefined, signal: AbortSignal) {
    this.#target = target
    this.#carBytes = carBytes ?? USUAL_CAR_BYTES
    this.#signal = signal
  }

  /**
   * Copies a block into the current CAR file. Waits while all buffers are in use. Concurrent calls are allowed.
   *
   * @throws the error of an earlier write that failed
   */
  async add(block: Block, links: IndexEntry['links']): Promise<void> {
    for (;;) {
      if (this.#errors.length > 0) throw this.#errors[0]
      if (this.#open?.fits(block) === false) this.#write()
      if (this.#open !== undefined || this.#writing.size < BUFFERS) break
      await Promise.race(this.#writing)
    }
    this.#open ??= new CarBuilder(this.#freeBuffers.pop() ?? Buffer.allocUnsafeSlow(MAX_CAR_BYTES), block.cid)
    this.#open.add(block, links)
    if (this.#open.length >= this.#carBytes) this.#write()
  }

  /** Writes the current file, and resolves when all added blocks are stored durably. */
  async flush(): Promise<void> {
    this.#write()
    await Promise.all(this.#writing)
    if (this.#errors.length > 0) throw this.#errors[0]
  }

  #write(): void {
    const car = this.#open
    if (car === undefined) return
    this.#open = undefined
    const writing = car
      .put(this.#target, this.#signal)
      .then(
        (lengths) => {
          for (const [path, length] of lengths) this.written.set(path, storedBytes(this.#target, length))
          this.#freeBuffers.push(car.buffer)
        },
        (error) => void this.#errors.push(error)
      )
      .then(() => void this.#writing.delete(writing))
    this.#writing.add(writing)
  }

  /** Waits for the writes that are in progress. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#writing)
  }
}
