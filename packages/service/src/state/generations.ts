/**
 * Lets a restored snapshot replace the old state in one step. The file `current` names the folder of the current database, `gen-<number>`. A new
 * database is filled in another folder, and becomes the current one when a new file is renamed to `current`. After a crash there is either the
 * old or the new state, never a mixture. Used by `pinset-state.ts`.
 */

import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { nodeFileSystem, writeFileAtomically } from '@quorate/base/disk'

const CURRENT = 'current'
/** The folder for the latest damaged database. */
const DAMAGED_FOLDER = 'damaged'
const NAME = /^gen-(\d{1,15})$/

/** Returns the current folder, and creates it if there is none. Deletes other databases, which interrupted restores left behind. */
export async function openCurrentGeneration(folder: string): Promise<string> {
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const stored = await readCurrent(folder)
  const entries = (await readdir(folder)).filter((entry) => NAME.test(entry))
  if (stored === undefined) {
    // `current` is damaged or missing, so any database may be the right one. The newest is either the right one or still empty, and then the log
    // and the other peers restore it. No database is deleted in this case.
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

/** Keeps an unusable database for inspection by an operator. It replaces the one kept before. */
export async function keepAsDamaged(folder: string, name: string): Promise<void> {
  const kept = join(folder, DAMAGED_FOLDER)
  await rm(kept, { recursive: true, force: true })
  await rename(join(folder, name), kept)
}

/** The name after `name`. Deletes what an earlier attempt left in that folder. */
export async function nextGeneration(folder: string, name: string): Promise<string> {
  const next = `gen-${Number(NAME.exec(name)?.[1] ?? 0) + 1}`
  await rm(join(folder, next), { recursive: true, force: true })
  return next
}

/** Makes a folder the current one, durably. Its contents must already be synced. */
export async function makeCurrent(folder: string, name: string): Promise<void> {
  await writeFileAtomically(nodeFileSystem, folder, CURRENT, Buffer.from(`${name}\n`), `${CURRENT}.new`)
}

/** @returns undefined if there is none that can be read */
async function readCurrent(folder: string): Promise<string | undefined> {
  let text: string
  try {
    text = await readFile(join(folder, CURRENT), 'utf8')
  } catch (error) {
    // EIO: the disk has a bad sector there.
    if (['ENOENT', 'EIO'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw error
  }
  const name = text.trim()
  return NAME.test(name) ? name : undefined
}
