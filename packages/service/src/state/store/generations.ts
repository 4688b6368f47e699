/**
 * Lets a restored snapshot replace the old state atomically. Each database of the state is a *generation* with its own
 * folder, `gen-<number>`. The file `current` names the generation in use. A new database is filled in the next folder,
 * and takes effect when `current` is replaced by a rename. A crash therefore leaves either the old or the new state,
 * never a mixture. Used by `pinset-state.ts`.
 */

import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { nodeFileSystem, writeFileAtomically } from '@quorate/base/disk'
import { ifMissing } from './level-tables.ts'

const CURRENT = 'current'
/** The folder that keeps the most recent damaged database. */
const DAMAGED_FOLDER = 'damaged'
const NAME = /^gen-(\d{1,15})$/

/**
 * Returns the folder name of the current generation, and chooses one if `current` is missing. Deletes the other
 * generations, which interrupted restores left behind.
 */
export async function openCurrentGeneration(folder: string): Promise<string> {
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const stored = await readCurrent(folder)
  const entries = (await readdir(folder)).filter((entry) => NAME.test(entry))
  if (stored === undefined) {
    // `current` is damaged or missing, so any generation could be the right one, and none is deleted. The newest is
    // chosen. It is either the right one or still empty, and an empty one is rebuilt from the log and the other peers.
    const newest = entries.reduce((most, entry) => Math.max(most, Number(NAME.exec(entry)?.[1])), 1)
    const name = `gen-${newest}`
    await makeCurrent(folder, name)
    return name
  }
  for (const entry of entries) {
    if (entry !== stored) await rm(join(folder, entry), { recursive: true, force: true })
  }
  return stored
}

/**
 * Moves an unusable database to the folder `damaged`, where an operator can inspect it. It replaces the database that
 * was there.
 */
export async function keepAsDamaged(folder: string, name: string): Promise<void> {
  const kept = join(folder, DAMAGED_FOLDER)
  await rm(kept, { recursive: true, force: true })
  await rename(join(folder, name), kept)
}

/** Returns the name of the generation that follows `name`. Deletes whatever an earlier attempt left in that folder. */
export async function nextGeneration(folder: string, name: string): Promise<string> {
  const next = `gen-${Number(NAME.exec(name)?.[1] ?? 0) + 1}`
  await rm(join(folder, next), { recursive: true, force: true })
  return next
}

/** Durably records `name` as the current generation. The contents of its folder must already be synced. */
export async function makeCurrent(folder: string, name: string): Promise<void> {
  await writeFileAtomically(nodeFileSystem, folder, CURRENT, Buffer.from(`${name}\n`), `${CURRENT}.new`)
}

/** @returns the name in the file `current`, or undefined if the file is missing, unreadable or invalid */
async function readCurrent(folder: string): Promise<string | undefined> {
  const name = (await readFile(join(folder, CURRENT), 'utf8').catch(ifMissing(''))).trim()
  return NAME.test(name) ? name : undefined
}
