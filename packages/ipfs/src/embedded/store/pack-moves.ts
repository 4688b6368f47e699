/**
 * Moves whole packs to other disks, and resolves conflicts in which two disks have a pack with the same number. Called
 * by `disks.ts`.
 */

import type { BigIntStats } from 'node:fs'
import { rename, rm, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { syncFolder } from '@quorate/base/disk'
import type { BlockStore } from './block-store.ts'
import type { Disk } from './disk.ts'
import { isReadFailure, isReadOnly } from './disk-faults.ts'
import { despiteBusyDisks } from './disk-io.ts'
import { type PackFiles, packPath, UNFINISHED_COPY } from './pack-files.ts'

const CHUNK_BYTES = 1024 * 1024

interface FileOnDisk {
  readonly disk: Disk
  readonly path: string
}

const fileOf = (disk: Disk, pack: number): FileOnDisk => ({ disk, path: packPath(disk.folder, pack) })

const syncNames = ({ io, folder }: Disk): Promise<void> => io.run(() => syncFolder(folder))

/** Awaited after each chunk, to let other work run. It throws to cancel the operation. */
type Pause = () => Promise<void>

/**
 * Moves a pack to another disk. The original is only deleted after the copy has been compared with it and is durable
 * under its final name. If the original changes during the move, it is kept.
 *
 * @returns whether the pack was moved
 */
export async function movePack(packs: PackFiles, pack: number, to: Disk, pause: Pause): Promise<boolean> {
  const from = packs.catalog.disk(pack)
  if (from === undefined || from === to || !packs.confirm(from) || !packs.confirm(to)) return false
  const original = fileOf(from, pack)
  const target = packPath(to.folder, pack)
  const before = versionOf(original)
  const isUnchanged = (): boolean =>
    packs.confirm(from) && packs.confirm(to) && packs.catalog.disk(pack) === from && versionOf(original) === before
  const unfinished = { disk: to, path: join(to.folder, UNFINISHED_COPY) }
  let copy: string | undefined = unfinished.path
  try {
    await copyDurably(original, unfinished, pause)
    const isEqual = await haveSameBytes(original, unfinished, pause)
    if (!isUnchanged()) return false
    if (!isEqual) throw new Error(`the copy of ${original.path} in ${to.folder} differs from it`)
    if (versionOf(fileOf(to, pack)) !== undefined) throw new Error(`${target} exists already`)
    await to.io.run(() => rename(unfinished.path, target))
    copy = target
    await syncNames(to)
    // If the original's disk has disappeared, keep the copy, because it may be the only one. The next start finds it.
    if (!packs.confirm(from)) copy = undefined
    if (!isUnchanged()) return false
    copy = undefined
    packs.add(pack, to)
    await removeSpare(original)
    return true
  } finally {
    const spare = copy
    // Check again that the copy is redundant, because `settleDuplicate` may have kept it instead of the original.
    const isSpare = (): boolean =>
      spare !== packs.path(pack) && packs.confirm(to) && (spare !== target || packs.confirm(from))
    if (spare !== undefined && (await despiteBusyDisks(isSpare))) await to.io.run(() => rm(spare, { force: true }))
  }
}

/**
 * Resolves a conflict in which `disk` has a pack whose number is also used on another disk. If the two files are
 * identical, as after a crash in `movePack`, one of them is deleted. Otherwise it is unknown which file the index
 * describes. Both files then get new numbers, so that the next check of the store (`store-check.ts`) scans and indexes
 * them.
 *
 * @returns whether the store must be checked again
 */
export async function settleDuplicate(blocks: BlockStore, pack: number, disk: Disk, pause: Pause): Promise<boolean> {
  const { packs, index } = blocks
  const file = fileOf(disk, pack)
  const other = packs.catalog.disk(pack)
  if (other === disk || !packs.confirm(disk) || versionOf(file) === undefined) return false
  const known = fileOf(other ?? packs.builtIn, pack)
  const isEqual = packs.sizeOnDisk(pack) !== undefined && (await haveSameBytes(known, file, pause))
  const kept = other?.role === 'drain' ? disk : other
  // Sync the folder first, because the crash may have happened before the copy's file name was durable.
  if (isEqual) await syncNames(kept ?? packs.builtIn)
  if (!isEqual) await blocks.endPack()
  await blocks.origin.claimUpTo(index.lastPack + 2)
  if (!packs.confirm(disk)) return false
  const withCopy =
    other !== undefined && packs.confirm(other) && versionOf(known) !== undefined ? [disk, other] : [disk]
  if (withCopy.length === 2 && isSameFile(known, file))
    throw new Error(`${known.path} and ${file.path} are the same file`)
  if (isEqual && withCopy.length === 2) {
    if (kept === disk) packs.add(pack, disk)
    const spare = withCopy.find((each) => each !== kept)!
    await removeSpare(fileOf(spare, pack))
    return false
  }
  for (const each of withCopy) {
    const number = ++index.lastPack
    await each.io.run(() => rename(packPath(each.folder, pack), packPath(each.folder, number)))
    if (each.absence === undefined) packs.add(number, each)
  }
  packs.setSize(pack, undefined)
  await blocks.noteLoss()
  for (const each of withCopy) await syncNames(each)
  return true
}

/**
 * Deletes a redundant copy of a pack. If the disk is failing or read-only, the file stays, and the store ignores it
 * until the next start.
 */
async function removeSpare({ disk, path }: FileOnDisk): Promise<void> {
  try {
    await disk.io.run(() => unlink(path))
  } catch (error) {
    if (!isReadOnly(error) && !isReadFailure(error)) throw error
    disk.noteFault(error)
  }
}

const statOf = ({ disk, path }: FileOnDisk): BigIntStats | undefined =>
  disk.io.call<BigIntStats | undefined>('statSync', path, { bigint: true, throwIfNoEntry: false })

/** Returns a string that changes whenever the file is written. Undefined if the file is missing. */
function versionOf(file: FileOnDisk): string | undefined {
  const found = statOf(file)
  return found && `${found.ino} ${found.size} ${found.mtimeNs}`
}

function isSameFile(first: FileOnDisk, second: FileOnDisk): boolean {
  const [a, b] = [statOf(first), statOf(second)]
  return a?.dev === b?.dev && a?.ino === b?.ino
}

async function copyDurably(from: FileOnDisk, to: FileOnDisk, pause: Pause): Promise<void> {
  await using target = await to.disk.io.open(to.path, 'w')
  await using source = await from.disk.io.open(from.path, 'r')
  const buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES)
  for (;;) {
    const { bytesRead } = await source.use((file) => file.read(buffer))
    if (bytesRead === 0) break
    await target.use((file) => file.writeFile(buffer.subarray(0, bytesRead)))
    await pause()
  }
  await target.use((file) => file.sync())
}

async function haveSameBytes(first: FileOnDisk, second: FileOnDisk, pause: Pause): Promise<boolean> {
  await using one = await first.disk.io.open(first.path, 'r')
  await using other = await second.disk.io.open(second.path, 'r')
  const buffers = [Buffer.allocUnsafeSlow(CHUNK_BYTES), Buffer.allocUnsafeSlow(CHUNK_BYTES)] as const
  for (;;) {
    const a = await one.use((file) => file.read(buffers[0]))
    const b = await other.use((file) => file.read(buffers[1]))
    if (!a.buffer.subarray(0, a.bytesRead).equals(b.buffer.subarray(0, b.bytesRead))) return false
    if (a.bytesRead === 0) return true
    await pause()
  }
}
