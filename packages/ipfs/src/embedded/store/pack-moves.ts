/** Moves a whole pack to another disk, and settles a number that two disks have. Called by `disks.ts`. */

import { renameSync, statSync, unlinkSync } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { syncFolder } from '@quorate/base/disk'
import type { BlockStore } from './block-store.ts'
import type { Disk } from './disk.ts'
import { isReadFailure, isReadOnly } from './disk-faults.ts'
import { type PackFiles, packPath } from './pack-files.ts'

const CHUNK_BYTES = 1024 * 1024
/** One pack moves at a time, so a crash leaves at most one such file on a disk. */
export const UNFINISHED_COPY = 'copy.tmp'

/** Awaited after each chunk. @throws to end the work */
type Pause = () => Promise<void>

/**
 * The original is deleted only when the copy is equal to it, and durable under its name. If the original changes meanwhile, it stays.
 *
 * @returns whether the pack has moved
 */
export async function movePack(packs: PackFiles, pack: number, to: Disk, pause: Pause): Promise<boolean> {
  const from = packs.catalog.disk(pack)
  if (from === undefined || from === to || !packs.confirm(from) || !packs.confirm(to)) return false
  const original = packs.path(pack)
  const target = packPath(to.folder, pack)
  const before = versionOf(original)
  const isUnchanged = (): boolean =>
    packs.confirm(from) && packs.confirm(to) && packs.catalog.disk(pack) === from && versionOf(original) === before
  let copy: string | undefined = join(to.folder, UNFINISHED_COPY)
  try {
    await copyDurably(original, copy, pause)
    const isEqual = await haveSameBytes(original, copy, pause)
    if (!isUnchanged()) return false
    if (!isEqual) throw new Error(`the copy of ${original} in ${to.folder} differs from it`)
    if (versionOf(target) !== undefined) throw new Error(`${target} exists already`)
    renameSync(copy, target)
    copy = target
    await syncFolder(to.folder)
    // If the disk of the original has gone, the copy may be the only one. The next start finds it.
    if (!packs.confirm(from)) copy = undefined
    if (!isUnchanged()) return false
    copy = undefined
    packs.add(pack, to)
    removeSpare(from, original)
    return true
  } finally {
    // `settleDuplicate` may have kept the copy instead of the original.
    if (copy !== undefined && copy !== packs.path(pack) && packs.confirm(to)) await rm(copy, { force: true })
  }
}

/**
 * Settles a pack on `disk` whose number the store has on another disk. An equal copy, which a crash in `movePack` leaves, is deleted. Otherwise it is
 * not known which of the two the index describes. Both get new numbers then, so that the check of the store searches them.
 *
 * @returns whether the store must be checked again
 */
export async function settleDuplicate(blocks: BlockStore, pack: number, disk: Disk, pause: Pause): Promise<boolean> {
  const { packs, index } = blocks
  const path = packPath(disk.folder, pack)
  const other = packs.catalog.disk(pack)
  if (other === disk || !packs.confirm(disk) || versionOf(path) === undefined) return false
  const known = packs.path(pack)
  const isEqual = packs.sizeOnDisk(pack) !== undefined && (await haveSameBytes(known, path, pause))
  const kept = other?.role === 'drain' ? disk : other
  // The crash may have come before the name of the copy was durable.
  if (isEqual) await syncFolder(kept?.folder ?? packs.folder)
  if (!isEqual) await blocks.endPack()
  await blocks.origin.claimUpTo(index.lastPack + 2)
  if (!packs.confirm(disk)) return false
  const holders = other !== undefined && packs.confirm(other) && versionOf(known) !== undefined ? [disk, other] : [disk]
  if (holders.length === 2 && isSameFile(known, path)) throw new Error(`${known} and ${path} are the same file`)
  if (isEqual && holders.length === 2) {
    if (kept === disk) packs.add(pack, disk)
    const spare = holders.find((holder) => holder !== kept)!
    removeSpare(spare, packPath(spare.folder, pack))
    return false
  }
  for (const holder of holders) {
    const number = ++index.lastPack
    renameSync(packPath(holder.folder, pack), packPath(holder.folder, number))
    packs.add(number, holder)
  }
  packs.setSize(pack, undefined)
  await blocks.noteLoss()
  for (const holder of holders) await syncFolder(holder.folder)
  return true
}

/** A failing disk keeps the copy, and the store ignores it until the next start. */
function removeSpare(disk: Disk, path: string): void {
  try {
    unlinkSync(path)
  } catch (error) {
    if (!isReadOnly(error) && !isReadFailure(error)) throw error
    disk.noteFault(error)
  }
}

/** Changes with each write. Undefined if the file is missing. */
function versionOf(path: string): string | undefined {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false })
  return found && `${found.ino} ${found.size} ${found.mtimeNs}`
}

function isSameFile(first: string, second: string): boolean {
  const [a, b] = [statSync(first, { bigint: true }), statSync(second, { bigint: true })]
  return a.dev === b.dev && a.ino === b.ino
}

async function copyDurably(from: string, to: string, pause: Pause): Promise<void> {
  await using target = await open(to, 'w')
  await using source = await open(from, 'r')
  const buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES)
  for (;;) {
    const { bytesRead } = await source.read(buffer)
    if (bytesRead === 0) break
    await target.writeFile(buffer.subarray(0, bytesRead))
    await pause()
  }
  await target.sync()
}

async function haveSameBytes(first: string, second: string, pause: Pause): Promise<boolean> {
  await using one = await open(first, 'r')
  await using other = await open(second, 'r')
  const buffers = [Buffer.allocUnsafeSlow(CHUNK_BYTES), Buffer.allocUnsafeSlow(CHUNK_BYTES)] as const
  for (;;) {
    const a = await one.read(buffers[0])
    const b = await other.read(buffers[1])
    if (!a.buffer.subarray(0, a.bytesRead).equals(b.buffer.subarray(0, b.bytesRead))) return false
    if (a.bytesRead === 0) return true
    await pause()
  }
}
