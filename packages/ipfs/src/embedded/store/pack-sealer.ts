/**
 * Appends a table of its blocks (`pack-tables.ts`) to each finished pack. This also migrates the packs of earlier
 * releases in place: each is read once, and its leaves are recorded (`leaf-notes.ts`). A pack without a table is merely
 * slower to list, so this work may be skipped or interrupted at any point. `node.ts` starts it after the index has been
 * compared with the packs.
 */

import { fdatasync, type Stats } from 'node:fs'
import { promisify } from 'node:util'
import { errorMessage, LoopWorker, pause } from '@quorate/base'
import type { RepoStat } from '../../connector.ts'
import { packChange } from './block-index.ts'
import type { BlockStore } from './block-store.ts'
import { despiteBusyDisks } from './disk-io.ts'
import type { Turn } from './pace.ts'
import { isSamePlace } from './pack-format.ts'
import { listRecords, readListed } from './pack-listing.ts'
import { isMissing, PackList, tableChange } from './pack-tables.ts'

/** Smaller packs get no table, because scanning them is about as fast as reading a table. */
const LEAST_PACK_BYTES = 4 * 1024 * 1024
/** A table is only written if at least this much disk space remains free afterwards. */
const FREE_BYTES = 64 * 1024 * 1024
/**
 * No table is written if the repository would exceed this fraction of its limit. The rest is kept for uploads and
 * compaction.
 */
const FULL_SHARE = 0.95
const NEW_PACKS_INTERVAL_MS = 5000
/** Packs that were skipped, or whose table is damaged, are tried again after this time. */
const ALL_PACKS_INTERVAL_MS = 3_600_000
const WAITING_NOTES = 2048

const syncData = promisify(fdatasync)

export interface PackSealerComponents {
  readonly blocks: BlockStore
  readonly repoStat: () => RepoStat
}

export class PackSealer extends LoopWorker {
  readonly #parts: PackSealerComponents

  constructor(components: PackSealerComponents) {
    super('tables')
    this.#parts = components
    this.activity.wait('idle', 'it waits for the check of the store')
  }

  protected async run(signal: AbortSignal): Promise<void> {
    const { blocks } = this.#parts
    // Packs from this number on need no migration, because their leaves were recorded when the blocks were stored.
    const firstNew = blocks.newestPack ?? blocks.index.lastPack + 1
    for (;;) {
      let next = blocks.newestPack ?? blocks.index.lastPack + 1
      await this.#sealAll(blocks.packs.sizes.keys(), firstNew, signal)
      for (let waitedMs = 0; waitedMs < ALL_PACKS_INTERVAL_MS; waitedMs += NEW_PACKS_INTERVAL_MS) {
        if (!(await pause(NEW_PACKS_INTERVAL_MS, signal))) return
        const packs: number[] = []
        while (next <= blocks.index.lastPack && next !== blocks.newestPack) packs.push(next++)
        if (packs.length > 0) await this.#sealAll(packs, firstNew, signal)
      }
    }
  }

  async #sealAll(packs: Iterable<number>, firstNew: number, signal: AbortSignal): Promise<void> {
    const { blocks } = this.#parts
    const turn = blocks.pace.turn(signal)
    const wanted: number[] = []
    for (const pack of packs) {
      const isLarge = (blocks.packs.sizes.get(pack) ?? 0) >= LEAST_PACK_BYTES
      if (isLarge && pack !== blocks.newestPack && blocks.tables.rangeOf(pack) === undefined) wanted.push(pack)
      if (turn.isOver) await turn.pause()
    }
    this.activity.begin('packs', wanted.length)
    let skipped = 0
    for (const pack of wanted) {
      try {
        if (!(await despiteBusyDisks(() => sealPack(this.#parts, pack, pack < firstNew, turn), signal))) skipped++
      } catch (error) {
        signal.throwIfAborted()
        skipped++
        this.activity.noteError(`cannot append a table to pack ${pack}: ${errorMessage(error)}`)
      }
      this.activity.advance()
    }
    this.activity.finish(skipped === 0 ? '' : `packs skipped for lack of space, or for damage: ${skipped}`)
  }
}

/**
 * Appends a table to one pack.
 *
 * @param isOld - true if the pack's leaves may not be recorded yet
 * @returns false if the pack still lacks a table
 */
async function sealPack(
  { blocks, repoStat }: PackSealerComponents,
  pack: number,
  isOld: boolean,
  turn: Turn
): Promise<boolean> {
  // Wait for pending writes, because the last blocks of this pack may not be on disk yet.
  await blocks.commit()
  const { losses } = blocks
  const start = blocks.packs.sizes.get(pack)
  if (start === undefined) return true
  // Never append to a pack that has lost its end. Index entries that point past the end would look valid again.
  if (blocks.index.coveredBytes(pack) !== start) return false
  const existing = await blocks.tables.read(pack)
  if (existing !== undefined) {
    await blocks.commit([tableChange(pack, existing)])
    return true
  }
  const hasRoom = (bytes: number): boolean => {
    const { repoSizeBytes, storageMaxBytes } = repoStat()
    const freeBytes = blocks.packs.freeBytesBeside(pack)
    return freeBytes >= FREE_BYTES + bytes && repoSizeBytes + bytes <= storageMaxBytes * FULL_SHARE
  }
  if (!hasRoom(0)) return false
  const written = blocks.written.take(pack, start)
  const { list, damaged } = written ? { list: written, damaged: 0 } : await scan(blocks, pack, isOld, turn)
  const record = await blocks.tables.encode(list, start)
  list.clear()
  if (!blocks.packs.sizes.has(pack)) return true
  if (damaged > 0 || blocks.losses !== losses || blocks.packs.sizes.get(pack) !== start) return false
  return hasRoom(record.length) && (await append(blocks, pack, start, record))
}

/** Lists a pack from its records, and counts the damaged blocks that this reveals. */
async function scan(
  blocks: BlockStore,
  pack: number,
  isOld: boolean,
  turn: Turn
): Promise<{ list: PackList; damaged: number }> {
  const records = await listRecords(blocks, pack, turn)
  const damaged = isOld ? await noteLeaves(blocks, records, turn) : 0
  const list = new PackList(pack)
  list.isComplete = records.isComplete
  for (const entry of records) {
    list.add({ ...entry, leaf: blocks.leaves.codecOf(entry.key) })
    if (turn.isOver) await turn.pause()
  }
  // With small blocks, each of the two lists and the record is half as large as the pack.
  records.clear()
  return { list, damaged }
}

/**
 * Reads the live blocks of a pack, records which of them are leaves, and reports damaged blocks to the store.
 *
 * @returns the number of damaged blocks
 */
async function noteLeaves(blocks: BlockStore, list: PackList, turn: Turn): Promise<number> {
  let damaged = 0
  for await (const [{ key, place }, read] of readListed(blocks, list, turn)) {
    if (!isSamePlace(blocks.index.place(key), place)) continue
    const bytes = read ?? blocks.packs.read(place)
    if (bytes !== undefined) blocks.leaves.note(key, bytes)
    else {
      damaged++
      blocks.forget(key, place)
    }
    if (blocks.leaves.waiting >= WAITING_NOTES) await blocks.commit()
  }
  return damaged
}

/**
 * Appends the table record to the pack, and returns whether it did. The write is one synchronous step, so that no other
 * work sees a partial table.
 */
async function append(blocks: BlockStore, pack: number, start: number, record: Buffer): Promise<boolean> {
  const end = start + record.length
  const io = blocks.packs.ioOf(pack)
  let file: number
  try {
    file = io.call<number>('openSync', blocks.packs.path(pack), 'r+')
  } catch (error) {
    if (isMissing(error)) return false
    throw error
  }
  try {
    if (io.call<Stats>('fstatSync', file).size !== start) return false
    try {
      for (let at = 0; at < record.length; )
        at += io.call<number>('writeSync', file, record, at, record.length - at, start + at)
    } catch (error) {
      io.call('ftruncateSync', file, start)
      throw error
    }
    blocks.packs.setSize(pack, end)
    const { losses } = blocks
    await io.run(() => syncData(file))
    await blocks.commit([
      tableChange(pack, { start, end }),
      ...(blocks.losses === losses ? [packChange(pack, end)] : [])
    ])
    if (blocks.losses !== losses) blocks.tables.revoke(pack)
    return true
  } finally {
    io.close(file)
  }
}
