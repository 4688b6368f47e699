/**
 * The sweep phase of garbage collection: deletes the unneeded blocks and frees their space. Called by `block-store.ts`.
 */

import { compactPacks, type SweptStore } from './compaction.ts'
import { HEADER_BYTES } from './pack-format.ts'
import { WipeList } from './wipe-list.ts'
import { wipePacks } from './wipe-packs.ts'

/**
 * Deletions are written to the index in batches of this size. Such a batch is quick to write. It is also small enough
 * for the space that the node reserves for the case that the disk is full.
 */
const DELETIONS_AT_A_TIME = 1024

const PAGE_PACKS = 256

/**
 * Stores one running total per pack, in 8 bytes each. A `Map` would need several times as much memory, and there may be
 * millions of packs.
 */
class PackSums {
  readonly #pages = new Map<number, Float64Array>()

  get(pack: number): number {
    return this.#pages.get(Math.floor(pack / PAGE_PACKS))?.[pack % PAGE_PACKS] ?? 0
  }

  add(pack: number, more: number): void {
    const page = this.#pages.getOrInsertComputed(Math.floor(pack / PAGE_PACKS), () => new Float64Array(PAGE_PACKS))
    page[pack % PAGE_PACKS]! += more
  }
}

/** The set of blocks to which a sweep is limited. */
export type SweptBlocks = Pick<WipeList, 'has'>

/** Makes a sweep remove the bytes of all deleted blocks, also of those that earlier sweeps have left in their packs. */
export const ALL_REMAINS = { has: () => true, isComplete: false } as const

/** Deletes the blocks that the permit allows, and compacts the packs. See `BlockStore.sweep`. */
export async function* sweep(store: SweptStore, signal: AbortSignal, list?: SweptBlocks): AsyncGenerator<Uint8Array> {
  await store.commit()
  // From here on, new blocks go to packs with the number `firstNew` or higher, which this sweep does not compact. But a
  // write that is already running may still add blocks to an older pack. The `commit` below waits for that write, so
  // that the following scan of the index sees every block in the older packs.
  store.beginPack()
  const firstNew = store.index.lastPack + 1
  await store.commit()
  const neededBytes = new PackSums()
  let deleted = 0
  for await (const page of store.index.places(signal)) {
    // The sweep works in time slices (turns), and each pause is proportional to the slice before it. A new slice begins
    // for each page of the index, so that waiting for the page does not count as work and lengthen the pause.
    const turn = store.pace.turn(signal)
    for (const [key, place] of page) {
      if (turn.isOver) await turn.pause()
      const multihash = Buffer.from(key, 'latin1')
      if (list?.has(key) === false || !store.permit.allows(multihash) || !store.delete(key)) {
        const recordBytes = HEADER_BYTES + multihash.length + place.bytes
        neededBytes.add(place.pack, recordBytes)
      } else {
        yield multihash
        if (++deleted % DELETIONS_AT_A_TIME === 0) await store.commit()
      }
    }
  }
  const sizeOf = (pack: number): number => neededBytes.get(pack)
  if (list instanceof WipeList) return await wipePacks(store, list, sizeOf, firstNew, signal)
  // The emptiest packs come first, because a full disk needs their space before the others can be rewritten.
  await compactPacks(store, sizeOf, firstNew, signal)
  if (list === ALL_REMAINS) await wipePacks(store, ALL_REMAINS, sizeOf, firstNew, signal)
}
