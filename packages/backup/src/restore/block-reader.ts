/**
 * Reads the blocks for a restore, one CAR file at a time, and can verify each block. If one copy of a block is damaged,
 * another copy is used.
 */

import { isDamage } from '../errors.ts'
import type { Location } from '../format/block-graph.ts'
import { isIntact, MAX_CAR_BYTES } from '../format/car-file.ts'
import { damaged, readFile } from '../format/layout.ts'
import type { Block, Target } from '../ports.ts'
import { IN_MEMORY, type StoredContent } from './stored-content.ts'

/**
 * Number of cached CAR files: the file being read, the next file, and one file that the next batch may share with the
 * current batch.
 */
const FILES_IN_MEMORY = 3
/** Size of the buffer for one CAR file. It has some extra space because encryption makes a file slightly larger. */
const BUFFER_BYTES = MAX_CAR_BYTES + 64 * 1024

interface OpenFile {
  /** The bytes of the file, or an error if the whole file is damaged or missing. */
  readonly content: Promise<Buffer | Error>
  readonly buffer: Buffer
  /**
   * Reference count of `buffer`. The cache, each reader, and each block that has not been given back have one
   * reference each. At 0, the buffer can be reused for another file.
   */
  users: number
}

export class BlockReader {
  /**
   * For each CAR file, its position in the order in which the files were written. In that order, the blocks of a pin
   * are close together.
   */
  readonly ranks: number[] = []
  readonly #target: Target
  readonly #content: StoredContent
  /** The cached files, ordered from least to most recently used. */
  readonly #files = new Map<number, OpenFile>()
  readonly #lent = new WeakMap<Uint8Array, OpenFile>()
  /**
   * Buffers that are available for reuse. Allocating a new buffer for each file would trigger a full garbage collection
   * every time.
   */
  readonly #freeBuffers: Buffer[] = []

  constructor(target: Target, content: StoredContent) {
    this.#target = target
    this.#content = content
    const timeOf = (car: number): number => content.files[car]?.modifiedMs ?? 0
    const cars = [...content.files.keys()].sort((a, b) => timeOf(a) - timeOf(b))
    this.ranks = cars.map(() => 0)
    for (const [rank, car] of cars.entries()) this.ranks[car] = rank
  }

  /**
   * Yields the blocks of the given graph nodes. A block without an intact copy is skipped, and the damage is recorded
   * in the `StoredContent`.
   *
   * @param hashes - whether to verify each block against its CID. Pass false if the receiver verifies the blocks
   */
  async *blocks(nodes: readonly number[], signal: AbortSignal, hashes = true): AsyncGenerator<Block> {
    const content = this.#content
    for (let left = nodes; left.length > 0; ) {
      const byCar = Map.groupBy(left, (node) => content.locations(node)[0]?.car)
      for (const node of byCar.get(IN_MEMORY) ?? [])
        yield { cid: content.graph.cid(node), bytes: content.added[content.locations(node)[0]!.offset]! }
      byCar.delete(IN_MEMORY)
      const cars = [...byCar.keys()].filter((car) => car !== undefined).sort((a, b) => this.#order(a) - this.#order(b))
      const failed: number[] = []
      for (const [at, car] of cars.entries()) {
        const open = this.#open(car, signal)
        open.users++
        if (at + 1 < cars.length) this.#open(cars[at + 1]!, signal)
        const file = await open.content
        for (const node of byCar.get(car)!) {
          const location = content.locations(node).find((copy) => copy.car === car)
          const block = location && this.#take(node, location, file, hashes)
          if (block === undefined) failed.push(node)
          else {
            open.users++
            this.#lent.set(block.bytes, open)
            yield block
          }
        }
        this.#leave(open)
      }
      left = failed
    }
  }

  /**
   * Releases a block that `blocks` yielded, so that its buffer can be reused for later files. The bytes must not be
   * used afterwards. Bytes that did not come from this reader are ignored.
   */
  giveBack(bytes: Uint8Array): void {
    const open = this.#lent.get(bytes)
    this.#lent.delete(bytes)
    if (open !== undefined) this.#leave(open)
  }

  /**
   * Returns the sort key that decides the order in which files are read. Cached files come first, so that they are used
   * before they are evicted.
   */
  #order(car: number): number {
    return this.ranks[car]! - (this.#files.has(car) ? this.ranks.length : 0)
  }

  #take(node: number, location: Location, file: Buffer | Error, hashes: boolean): Block | undefined {
    if (file instanceof Error) return void this.#content.markDamaged(location, file.message)
    const { graph } = this.#content
    const block = { cid: graph.cid(node), bytes: file.subarray(location.offset, location.offset + location.length) }
    if (!hashes || isIntact(block)) return block
    const { message } = damaged(this.#target, graph.cars[location.car]!, `block ${block.cid} does not match its CID`)
    return void this.#content.markDamaged(location, message)
  }

  #open(car: number, signal: AbortSignal): OpenFile {
    const known = this.#files.get(car)
    this.#files.delete(car)
    for (const [oldest, file] of this.#files) {
      if (this.#files.size < FILES_IN_MEMORY) break
      this.#files.delete(oldest)
      this.#leave(file)
    }
    const open = known ?? this.#read(car, signal)
    this.#files.set(car, open)
    return open
  }

  #read(car: number, signal: AbortSignal): OpenFile {
    const buffer = this.#freeBuffers.pop() ?? Buffer.allocUnsafeSlow(BUFFER_BYTES)
    const content = readFile(this.#target, this.#content.graph.cars[car]!, signal, buffer).catch((error: unknown) => {
      if (isDamage(error)) return error
      throw error
    })
    // The pending read has a reference too, in addition to the cache. A prefetched file may never be awaited, and its
    // buffer must not be reused while the read is still filling it.
    const open = { content, buffer, users: 2 }
    content.then(
      () => this.#leave(open),
      () => undefined
    )
    return open
  }

  #leave(open: OpenFile): void {
    if (--open.users === 0 && this.#freeBuffers.length < FILES_IN_MEMORY) this.#freeBuffers.push(open.buffer)
  }
}
