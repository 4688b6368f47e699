/**
 * Lists and reads the blocks of one pack, in the order in which they are stored. Used by `compaction.ts`,
 * `scrubber.ts`, `pack-sealer.ts` and `wipe-packs.ts`.
 */

import type { BlockIndex } from './block-index.ts'
import { checksumOf } from './checksum.ts'
import { isReadFailure } from './disk-faults.ts'
import type { Turn } from './pace.ts'
import type { PackFiles } from './pack-files.ts'
import { isSamePlace, type Place } from './pack-format.ts'
import { scanPack } from './pack-scan.ts'
import { isMissing, type PackEntry, PackList, type PackTables } from './pack-tables.ts'

const READ_BYTES = 1024 * 1024

type ListedStore = { readonly index: BlockIndex; readonly packs: PackFiles; readonly tables: PackTables }

/** Lists the blocks of a pack from its table. If the pack has no valid table, scans the pack instead. */
export async function listPack(store: ListedStore, pack: number, turn: Turn): Promise<PackList> {
  return (await store.tables.read(pack))?.list ?? (await listRecords(store, pack, turn))
}

/**
 * Lists the blocks of a pack by scanning its record headers. A block that is not indexed is also read, to verify it.
 * The `leaf` field of every entry is undefined.
 */
export async function listRecords(store: ListedStore, pack: number, turn: Turn): Promise<PackList> {
  const list = new PackList(pack)
  const isKnown = (key: string, place: Place): boolean => isSamePlace(store.index.place(key), place)
  const io = store.packs.ioOf(pack)
  let file: number | undefined
  try {
    file = io.call<number>('openSync', store.packs.path(pack), 'r')
    for (const record of scanPack({ pack, file, io, start: 0, end: store.packs.sizes.get(pack) ?? 0, isKnown })) {
      if (record === 'damage') list.isComplete = false
      else list.add({ key: record.key, place: record.place, leaf: undefined })
      if (turn.isOver) await turn.pause()
    }
  } catch (error) {
    if (!isReadFailure(error) && !isMissing(error)) throw error
    list.isComplete = false
  } finally {
    if (file !== undefined) io.close(file)
  }
  return list
}

/**
 * Reads the listed blocks in the thread pool, with many blocks in each read.
 *
 * @returns each entry with its bytes. The bytes are only valid until the next entry is requested, and are undefined if
 *   the block is damaged or unreadable.
 */
export async function* readListed(
  store: ListedStore,
  list: PackList,
  turn: Turn
): AsyncGenerator<[PackEntry, Uint8Array | undefined]> {
  const unlessLost = (error: unknown): undefined => {
    if (!isReadFailure(error) && !isMissing(error)) throw error
  }
  await using file = await store.packs.openFile(list.pack, 'r').catch(unlessLost)
  let buffer = Buffer.alloc(0)
  let [start, end] = [0, 0]
  for (const entry of list) {
    const { offset, bytes, checksum } = entry.place
    if (offset + bytes > end) {
      if (buffer.length < Math.max(bytes, READ_BYTES)) buffer = Buffer.allocUnsafeSlow(Math.max(bytes, READ_BYTES))
      const read = await file?.use((handle) => handle.read(buffer, 0, buffer.length, offset)).catch(unlessLost)
      start = offset
      end = start + (read?.bytesRead ?? 0)
    }
    const block = offset + bytes <= end ? buffer.subarray(offset - start, offset - start + bytes) : undefined
    yield [entry, block !== undefined && checksumOf(block) === checksum ? block : undefined]
    if (turn.isOver) await turn.pause()
  }
}
