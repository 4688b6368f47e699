/** Reads blocks file by file, and verifies each. If a copy is damaged, it takes another. */

import { isDamage } from '../errors.ts'
import type { Location } from '../format/block-graph.ts'
import { isIntact } from '../format/car-file.ts'
import { damaged, readFile } from '../format/layout.ts'
import type { Block, Target } from '../ports.ts'
import type { StoredContent } from './stored-content.ts'

/** The file in use, the next one, and one that the next batch may share with this one. */
const FILES_IN_MEMORY = 3

export class BlockReader {
  /** The place of each CAR file in the order of writing, in which the content of a pin is close together. */
  readonly ranks: number[] = []
  readonly #target: Target
  readonly #content: StoredContent
  /** The most recently used is the last. An error is damage of the whole file. */
  readonly #files = new Map<number, Promise<Buffer | Error>>()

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
        const reading = this.#read(car, signal)
        if (at + 1 < cars.length) void this.#read(cars[at + 1]!, signal)
        const file = await reading
        for (const node of byCar.get(car)!) {
          const location = content.locations(node).find((copy) => copy.car === car)
          const block = location && this.#take(node, location, file, hashes)
          if (block === undefined) failed.push(node)
          else yield block
        }
      }
      left = failed
    }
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

  #read(car: number, signal: AbortSignal): Promise<Buffer | Error> {
    const reading =
      this.#files.get(car) ??
      readFile(this.#target, this.#content.graph.cars[car]!, signal).catch((error: unknown) => {
        if (isDamage(error)) return error
        throw error
      })
    // A file that is read ahead may never be awaited.
    reading.catch(() => undefined)
    this.#files.delete(car)
    this.#files.set(car, reading)
    if (this.#files.size > FILES_IN_MEMORY) this.#files.delete(this.#files.keys().next().value!)
    return reading
  }
}
