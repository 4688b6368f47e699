/** Packs blocks into CAR files, and writes each full one while the next is filled. Create and prune use it. */

import type { Block, Target } from '../ports.ts'
import type { IndexEntry } from './block-index.ts'
import { CarBuilder, MAX_CAR_BYTES } from './car-file.ts'
import { storedBytes } from './layout.ts'

/** One is filled while the others are written. They are used again, because new memory would wait long for garbage collection. */
const BUFFERS = 3
/** Half of what the format allows, because a restore and the cipher keep whole files in memory. */
const USUAL_CAR_BYTES = MAX_CAR_BYTES / 2

export class CarWriter implements AsyncDisposable {
  /** The stored sizes of the CAR files and indexes that are durable, by path. */
  readonly written = new Map<string, number>()
  readonly #target: Target
  readonly #carBytes: number
  readonly #signal: AbortSignal
  readonly #spare: Buffer[] = []
  readonly #writing = new Set<Promise<void>>()
  readonly #errors: unknown[] = []
  #open: CarBuilder | undefined

  /** @param carBytes - a file ends when it has this size */
  constructor(target: Target, carBytes: number | undefined, signal: AbortSignal) {
    this.#target = target
    this.#carBytes = carBytes ?? USUAL_CAR_BYTES
    this.#signal = signal
  }

  /** Copies the block. Waits while all buffers are in use. Calls may overlap. @throws the error of an earlier write */
  async add(block: Block, links: IndexEntry['links']): Promise<void> {
    for (;;) {
      if (this.#errors.length > 0) throw this.#errors[0]
      if (this.#open?.fits(block) === false) this.#write()
      if (this.#open !== undefined || this.#writing.size < BUFFERS) break
      await Promise.race(this.#writing)
    }
    this.#open ??= new CarBuilder(this.#spare.pop() ?? Buffer.allocUnsafeSlow(MAX_CAR_BYTES), block.cid)
    this.#open.add(block, links)
    if (this.#open.length >= this.#carBytes) this.#write()
  }

  /** Resolves when all blocks are durable. */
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
          this.#spare.push(car.buffer)
        },
        (error) => void this.#errors.push(error)
      )
      .then(() => void this.#writing.delete(writing))
    this.#writing.add(writing)
  }

  /** Waits for the writes that have begun. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#writing)
  }
}
