/**
 * Verifies CAR files against the checksums in their names, the CIDs of their blocks, and their indexes. Records which
 * blocks are lost.
 */

import { decodeIndex } from '../format/block-index.ts'
import { buildIndex, isIntact, readCar } from '../format/car-file.ts'
import { damaged, indexPathOf, readFile } from '../format/layout.ts'
import type { ReadComponents, StoredContent } from '../restore/stored-content.ts'

/**
 * Verifies one CAR file and its index, and records any damage.
 *
 * @param car - the file, as an index into `graph.cars`
 */
export async function checkCar(
  { target, content, damage }: ReadComponents,
  car: number,
  signal: AbortSignal
): Promise<void> {
  const path = content.graph.cars[car]!
  const indexPath = indexPathOf(path)
  const index = await damage.attempt(indexPath, readFile(target, indexPath, signal))
  const { blocks, damage: fault } = await readCar(target, path, signal)
  if (fault === undefined) {
    if (index?.equals(buildIndex(path, blocks)) === false)
      damage.add(indexPath, damaged(target, indexPath, 'it does not match its CAR file').message)
    return
  }
  damage.add(path, fault.message)
  // If the index is missing, the graph was built from the file's intact blocks only, so there are no lost blocks to
  // record.
  if (index === undefined) return
  // Check each block at the offset that the index gives. A restore reads blocks in the same way, so it can still
  // recover the blocks that follow a corrupt length prefix.
  const file = await damage.attempt(path, readFile(target, path, signal))
  decodeIndex(path, index, ({ cid, offset, length }) => {
    const bytes = file?.subarray(offset, offset + length)
    if (bytes === undefined || !isIntact({ cid: content.graph.cid(content.graph.node(cid)), bytes }))
      content.markDamaged({ car, offset }, fault.message)
  })
}

/** Returns the truncated CAR files: the files whose listed size is too small to contain their last block. */
export function shortCars({ graph, files }: StoredContent): Set<number> {
  const short = new Set<number>()
  for (let node = 0; node < graph.size; node++) {
    for (const { car, offset, length } of graph.locations(node))
      if (offset + length > (files[car]?.bytes ?? 0)) short.add(car)
  }
  return short
}
