/** Reads the indexes of a target into a `BlockGraph`. A missing or damaged index is rebuilt from its CAR file. */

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
  /** Writes the indexes that it rebuilds, and retires the damaged CAR files that it meets. @default false */
  readonly repair?: boolean
  /** The stored sizes by path. A CAR file is read if its size is not the one that its index gives. A repaired index gets its new size here. */
  readonly sizes?: Map<string, number>
  /** Gets each index that is missing or damaged, and each damaged CAR file that was read in its place. */
  readonly onDamage?: (path: string, error: Error) => void
}

/** Loads all CAR files, for reading. A block in a retired file comes after its other copies. */
export async function loadGraph(target: Target, options: LoadOptions, signal: AbortSignal): Promise<BlockGraph> {
  const retired = await listRetired(target, signal)
  const cars = await listPaths(target, 'blocks', CAR_PATH, signal)
  const graph = new BlockGraph()
  const { usable = [], others = [] } = Object.groupBy(cars, (car) => (retired.has(car) ? 'others' : 'usable'))
  await loadIndexes(target, graph, usable, options, signal)
  await loadIndexes(target, graph, others, options, signal)
  return graph
}

/** With `repair`, a CAR file that turns out to be damaged is left out. Otherwise its intact blocks are added. */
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
