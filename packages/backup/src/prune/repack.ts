/**
 * Chooses the CAR files that a prune deletes, and first copies their live blocks (the blocks that a kept backup needs)
 * into new files.
 */

import { isArchived } from '../errors.ts'
import type { BlockGraph } from '../format/block-graph.ts'
import { storedLinks } from '../format/block-index.ts'
import { type CarContent, readCar } from '../format/car-file.ts'
import type { CarWriter } from '../format/car-writer.ts'
import type { Target } from '../ports.ts'
import type { LiveBlocks } from './live-blocks.ts'

/**
 * A CAR file is kept if at least this fraction of its bytes is live. With 0.5, at most half of the stored bytes are
 * unused, and repacking always frees more than it writes.
 */
const MIN_LIVE_SHARE = 0.5

/**
 * Returns the CAR files to delete, as indexes into `graph.cars`. These are the files that are mostly unused, or are
 * retired (marked as damaged or about to be deleted).
 */
export function chooseObsolete(graph: BlockGraph, live: LiveBlocks, isRetired: (path: string) => boolean): Set<number> {
  const obsolete = live.uses.entries().filter(([car, { bytes, liveBytes, liveCount }]) => {
    return liveCount === 0 || liveBytes < bytes * MIN_LIVE_SHARE || isRetired(graph.cars[car]!)
  })
  return new Set(obsolete.map(([car]) => car))
}

export interface RepackComponents {
  readonly target: Target
  readonly graph: BlockGraph
  readonly live: LiveBlocks
  readonly writer: CarWriter
  /** Called before each file is read. */
  readonly onProgress: () => void
}

/** Prepares obsolete CAR files for deletion, one group of files at a time. */
export class Repacker {
  /** The damage found in the files read so far, by path. */
  readonly damage = new Map<string, Error>()
  /** The paths of the files that could not be read because they are in cold storage. */
  readonly archived = new Set<string>()
  readonly #parts: RepackComponents
  /** For each file that was read, whether all its live blocks were intact. */
  readonly #isWhole = new Map<number, boolean>()

  constructor(components: RepackComponents) {
    this.#parts = components
  }

  /**
   * Copies the live blocks of the given files into new files. If a file contains a duplicate of a block, the file with
   * the live copy is verified before the duplicate may be deleted.
   *
   * @returns the files that may be deleted. A file must be kept if one of its live blocks is damaged or unreadable, or
   *   if it has duplicates for a file with such a block
   */
  async release(cars: readonly number[], signal: AbortSignal): Promise<number[]> {
    const { live, writer } = this.#parts
    const needs = (car: number): number[] =>
      [car, ...live.uses[car]!.duplicatesOf].filter((other) => live.uses[other]!.liveCount > 0)
    for (const car of cars) if (live.uses[car]!.liveCount > 0) await this.#read(car, true, signal)
    for (const car of cars.flatMap(needs)) if (!this.#isWhole.has(car)) await this.#read(car, false, signal)
    await writer.flush()
    return cars.filter((car) => needs(car).every((other) => this.#isWhole.get(other)))
  }

  async #read(car: number, copies: boolean, signal: AbortSignal): Promise<void> {
    const { target, graph, live, writer } = this.#parts
    this.#parts.onProgress()
    const path = graph.cars[car]!
    const { blocks, damage } = await readCar(target, path, signal).catch((error: unknown): CarContent => {
      if (!isArchived(error)) throw error
      this.archived.add(path)
      return { blocks: [], damage: undefined }
    })
    if (damage !== undefined) this.damage.set(path, damage)
    const found = new Set<number>()
    for (const block of blocks) {
      const node = graph.node(block.cid.bytes)
      if (!live.isLive(node) || graph.locations(node)[0]?.car !== car || found.has(node)) continue
      found.add(node)
      if (copies) await writer.add(block, storedLinks(block.cid, block.bytes))
    }
    this.#isWhole.set(car, found.size >= live.uses[car]!.liveCount)
  }
}
