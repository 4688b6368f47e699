/** Reads blocks file by file, and verifies each. If a copy is damaged, it takes another. */

import { isDamage } from '../errors.ts'
import type { Location } from '../format/block-graph.ts'
import { isIntact, MAX_CAR_BYTES } from '../format/car-file.ts'
import { damaged, readFile } from '../format/layout.ts'
import type { Block, Target } from '../ports.ts'
import type { StoredContent } from './stored-content.ts'

/** The file in use, the next one, and one that the next batch may share with this one. */
const FILES_IN_MEMORY = 3
/** Encryption makes a file a little longer. */
const ROOM_BYTES = MAX_CAR_BYTES + 64 * 1024

interface OpenFile {
  /** An error is damage of the whole file. */
  readonly content: Promise<Buffer | Error>
  readonly room: Buffer
  /** At 0, the next file gets its room. The cache, each reader and each block that was not given back count as one. */
  users: number
}

export class BlockReader {
  /** The place of each CAR file in the order of writing, in which the content of a pin is close together. */
  readonly ranks: number[] = []
  readonly #target: Target
  readonly #content: StoredContent
  /** The most recently used is the last. */
  readonly #files = new Map<number, OpenFile>()
  readonly #lent = new WeakMap<Uint8Array, OpenFile>()
  /** New memory for each file would cause a full garbage collection each time. */
  readonly #spare: Buffer[] = []

  constructor(target: Target, content: StoredContent) {
    this.#target = target
    this.#content = content
    const timeOf = (car: number): number => content.files[car]?.modifiedMs ?? 0
    const cars = [...content.files.keys()].sort((a, b) => timeOf(a) - timeOf(b))
    this.ranks = cars.map(() => 0)
    for (const [rank, car] of cars.entries()) this.ranks[car] = rank
  }

  /** Leaves out the blocks that have no intact copy. `content` knows of them afterwards. @param hashes - false if the receiver verifies the blocks */
  async *blocks(nodes: readonly number[], signal: AbortSignal, hashes = true): AsyncGenerator<Block> {
    const content = this.#content
    for (let left = nodes; left.length > 0; ) {
      const byCar = Map.groupBy(left, (node) => content.locations(node)[0]?.car)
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

  /** Lets later files use the same memory. The bytes of the block must not be used afterwards. Ignores other bytes. */
  giveBack(bytes: Uint8Array): void {
    const open = this.#lent.get(bytes)
    this.#lent.delete(bytes)
    if (open !== undefined) this.#leave(open)
  }

  /** Files that are in memory come first, before others take their place. */
  #order(car: number): number {
    return this.ranks[car]! - (this.#files.has(car) ? this.ranks.length : 0)
  }

  #take(node: number, location: Location, file: Buffer | Error, hashes: boolean): Block | undefined {
    if (file instanceof Error) return void this.#content.lose(location, file.message)
    const { graph } = this.#content
    const block = { cid: graph.cid(node), bytes: file.subarray(location.offset, location.offset + location.length) }
    if (!hashes || isIntact(block)) return block
    const { message } = damaged(this.#target, graph.cars[location.car]!, `block ${block.cid} does not match its CID`)
    return void this.#content.lose(location, message)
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
    const room = this.#spare.pop() ?? Buffer.allocUnsafeSlow(ROOM_BYTES)
    const content = readFile(this.#target, this.#content.graph.cars[car]!, signal, room).catch((error: unknown) => {
      if (isDamage(error)) return error
      throw error
    })
    // The read is a user too, because a file that is read ahead may never be awaited.
    const open = { content, room, users: 2 }
    content.then(
      () => this.#leave(open),
      () => undefined
    )
    return open
  }

  #leave(open: OpenFile): void {
    if (--open.users === 0 && this.#spare.length < FILES_IN_MEMORY) this.#spare.push(open.room)
  }
}
