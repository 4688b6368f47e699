/**
 * Frees the space of deleted blocks. A pack with much garbage is compacted: its other blocks are copied into the newest pack, and the pack is deleted
 * when their new locations are durable. Called by `sweep.ts`.
 */

import { spaceOf, withRoom } from '@quorate/base/disk'
import { isReadFailure } from './pack-files.ts'
import { HEADER_BYTES, type Place } from './pack-format.ts'
import type { SweptStore } from './sweep.ts'

/** A pack is compacted when at least this share of it is garbage. */
const GARBAGE_SHARE = 0.2
/** Compaction needs about this share of the repository as free space, because a pack is deleted only when its copy is on disk. */
export const COPY_SHARE = 0.05
/** On a full disk, compaction copies about this much at a time. */
const STEP_BYTES = 256 * 1024

/**
 * @param neededBytes - for each pack, the sum of `HEADER_BYTES + key.length + place.bytes` over ALL locations that still point into it
 * @param firstNew - packs from this number on may have locations that were not counted, and are left alone
 */
export async function compactPacks(
  store: SweptStore,
  neededBytes: ReadonlyMap<number, number>,
  firstNew: number,
  signal: AbortSignal
): Promise<void> {
  const sparse = new Set<number>()
  for (const [pack, bytes] of store.packs.sizes) {
    if (pack >= firstNew || (neededBytes.get(pack) ?? 0) > bytes * (1 - GARBAGE_SHARE)) continue
    // A pack that has grown was put back from a backup. The next start finds its blocks.
    if (!store.isKept(pack) && (store.packs.sizeOnDisk(pack) ?? 0) <= bytes) sparse.add(pack)
  }
  // Deletes packs without any needed block first, because this frees space for copying the others.
  const empty = [...sparse].filter((pack) => !neededBytes.has(pack))
  await store.commit()
  for (const pack of empty) {
    store.removePack(pack)
    sparse.delete(pack)
  }
  const sizeOf = (pack: number): number => neededBytes.get(pack) ?? 0
  const packs = [...sparse].sort((a, b) => sizeOf(a) - sizeOf(b))
  while (packs.length > 0) {
    const together = new Set<number>()
    let bytes = 0
    do {
      bytes += sizeOf(packs[0]!)
      together.add(packs.shift()!)
    } while (packs.length > 0 && bytes + sizeOf(packs[0]!) <= COPY_SHARE * store.packs.bytes)
    const freeBytes = spaceOf(store.packs.folder)?.freeBytes ?? Number.POSITIVE_INFINITY
    if (freeBytes > 2 * (bytes + STEP_BYTES)) await compact(store, together, signal)
    else for (const pack of together) await compactInSteps(store, pack, signal)
  }
}

/** Copies the blocks of these packs into the newest one, and deletes the packs. */
async function compact(store: SweptStore, sparse: Set<number>, signal: AbortSignal): Promise<void> {
  const mark = store.mark()
  for await (const page of store.index.places(signal)) {
    for (const [key, { pack }] of page) {
      if (!sparse.has(pack)) continue
      const place = store.placeOnDisk(key)
      if (place === undefined || !sparse.has(place.pack)) continue
      try {
        const bytes = store.packs.read(place)
        if (bytes !== undefined) store.rewrite(key, bytes)
        else store.forget(key, place)
      } catch (error) {
        if (!isReadFailure(error)) throw error
        sparse.delete(place.pack)
      }
      await store.room()
    }
  }
  await store.commit(mark)
  for (const pack of sparse) store.removePack(pack)
}

/**
 * Compacts a pack on a full disk. Each step copies the last blocks with space from the reserve and cuts them off, which gives that space back. A crash
 * loses nothing, because the pack is cut only when the new locations are durable.
 */
async function compactInSteps(store: SweptStore, pack: number, signal: AbortSignal): Promise<void> {
  const left: { readonly key: string; readonly place: Place }[] = []
  for await (const page of store.index.places(signal)) {
    for (const [key, place] of page) if (place.pack === pack) left.push({ key, place })
  }
  left.sort((a, b) => a.place.offset - b.place.offset)
  while (left.length > 0) {
    signal.throwIfAborted()
    const step: typeof left = []
    let bytes = 0
    while (left.length > 0 && (bytes === 0 || bytes + left.at(-1)!.place.bytes <= STEP_BYTES)) {
      step.push(left.pop()!)
      bytes += HEADER_BYTES + step.at(-1)!.key.length + step.at(-1)!.place.bytes
    }
    const last = left.at(-1)?.place
    const end = last === undefined ? 0 : last.offset + last.bytes
    const move = async (): Promise<void> => {
      const mark = store.mark()
      for (const { key, place } of step) {
        if (store.placeOnDisk(key)?.pack !== pack) continue
        const block = store.packs.read(place)
        if (block !== undefined) store.rewrite(key, block)
        else store.forget(key, place)
      }
      await store.commit(mark)
      // A pack that has lost its end must not grow.
      if (end < (store.packs.sizes.get(pack) ?? 0)) store.packs.truncate(pack, end)
    }
    await withRoom(store.packs.folder, bytes, move, { frees: true })
  }
  await store.commit()
  store.removePack(pack)
}
