/**
 * Loads the index files of a target (a backup folder or bucket) into a `BlockGraph`. A missing or damaged index is
 * rebuilt from its CAR file.
 */

import { each, Semaphore } from '@quorate/base'
import { isDamage } from '../errors.ts'
import type { Target } from '../ports.ts'
import { BlockGraph } from './block-graph.ts'
import { decodeIndex } from './block-index.ts'
import { buildIndex, readCar } from './car-file.ts'
import {
  CAR_PATH,
  damaged,
  indexPathOf,
  listPaths,
  listRetired,
  readFile,
  retire,
  SMALL_FILES_AT_ONCE,
  storedBytes
} from './layout.ts'

export interface LoadOptions {
  /**
   * If true, rebuilt indexes are written to the target, and damaged CAR files are retired (marked so that new backups
   * do not rely on them).
   *
   * @default false
   */
  readonly repair?: boolean
  /**
   * The stored size of each file, by path. If a CAR file's size differs from the size that its index implies, the CAR
   * file itself is read. When an index is repaired, its new size is recorded in this map.
   */
  readonly sizes?: Map<string, number>
  /**
   * Called for each missing or damaged index, and for each CAR file that was read instead of its index and turned out
   * to be damaged.
   */
  readonly onDamage?: (path: string, error: Error) => void
}

/**
 * Loads the indexes of all CAR files. Retired files (damaged or about to be deleted) are loaded last, so that copies of
 * a block in other files are preferred.
 */
export async function loadGraph(target: Target, options: LoadOptions, signal: AbortSignal): Promise<BlockGraph> {
  const retired = await listRetired(target, signal)
  const cars = await listPaths(target, 'blocks', CAR_PATH, signal)
  const graph = new BlockGraph()
  const { usable = [], others = [] } = Object.groupBy(cars, (car) => (retired.has(car) ? 'others' : 'usable'))
  await loadIndexes(target, graph, usable, options, signal)
  await loadIndexes(target, graph, others, options, signal)
  return graph
}

/**
 * Adds the blocks of the given CAR files to the graph. If a CAR file turns out to be damaged, its intact blocks are
 * added, unless `repair` is set. With `repair`, the whole file is left out.
 */
export async function loadIndexes(
  target: Target,
  graph: BlockGraph,
  cars: readonly string[],
  { repair = false, sizes, onDamage }: LoadOptions,
  signal: AbortSignal
): Promise<void> {
  const add = (car: string, index: Uint8Array, fits?: (carBytes: number) => boolean): boolean => {
    const isValid = decodeIndex(car, index, (entry) => graph.add(graph.cars.length, entry), fits)
    if (isValid) graph.cars.push(car)
    return isValid
  }
  const reading = new Semaphore(2)
  await each(cars, SMALL_FILES_AT_ONCE, async (car) => {
    const path = indexPathOf(car)
    let hasItsSize = true
    const fits = (carBytes: number): boolean => {
      hasItsSize = sizes === undefined || sizes.get(car) === storedBytes(target, carBytes)
      return hasItsSize
    }
    try {
      if (add(car, await readFile(target, path, signal), fits)) return
      if (hasItsSize) throw damaged(target, path, 'it does not match its checksum')
    } catch (error) {
      if (!isDamage(error)) throw error
      onDamage?.(path, error)
    }
    await reading.run(async () => {
      const { blocks, damage } = await readCar(target, car, signal)
      if (damage !== undefined) onDamage?.(car, damage)
      if (repair && damage !== undefined) return void (await retire(target, car, 'damaged', signal))
      const index = buildIndex(car, blocks)
      add(car, index)
      if (!repair || !hasItsSize) return
      await target.put(path, [index], signal)
      sizes?.set(path, storedBytes(target, index.length))
    })
  })
}
