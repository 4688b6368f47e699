/** Chooses the CAR files that prune deletes, and first copies their live blocks into new files. */

import type { BlockGraph } from '../format/block-graph.ts'
import { storedLinks } from '../format/block-index.ts'
import { readCar } from '../format/car-file.ts'
import type { CarWriter } from '../format/car-writer.ts'
import type { Target } from '../ports.ts'
import type { LiveBlocks } from './live-blocks.ts'

/** A file stays if at least this part of it is live. So at most half of a target is unused, and repacking frees more than it writes. */
const MIN_LIVE_SHARE = 0.5

/** The positions in `graph.cars` of the files that are retired or mostly unused. */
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
  readonly onProgress: (done: number, total: number) => void
}

/**
 * Before a spare copy is deleted, the live one is checked. A file is taken out of `obsolete` if a live block in it is damaged, or if it has a spare copy for
 * such a file.
 *
 * @returns the damage that it has met, by path
 */
export async function repack(
  { target, graph, live, writer, onProgress }: RepackComponents,
  obsolete: Set<number>,
  signal: AbortSignal
): Promise<Map<string, Error>> {
  const toRead = new Set([...obsolete].flatMap((car) => [car, ...live.uses[car]!.spareFor]))
  const cars = [...toRead].filter((car) => live.uses[car]!.liveCount > 0)
  const damaged = new Map<string, Error>()
  const lacking = new Set<number>()
  for (const [done, car] of cars.entries()) {
    onProgress(done, cars.length)
    const path = graph.cars[car]!
    const { blocks, damage } = await readCar(target, path, signal)
    if (damage !== undefined) damaged.set(path, damage)
    const found = new Set<number>()
    for (const block of blocks) {
      const node = graph.node(block.cid.bytes)
      if (!live.isLive(node) || graph.locations(node)[0]?.car !== car || found.has(node)) continue
      found.add(node)
      if (obsolete.has(car)) await writer.add(block, storedLinks(block.cid, block.bytes))
    }
    if (found.size < live.uses[car]!.liveCount) lacking.add(car)
  }
  await writer.flush()
  for (const car of obsolete)
    if (lacking.has(car) || !lacking.isDisjointFrom(live.uses[car]!.spareFor)) obsolete.delete(car)
  return damaged
}
