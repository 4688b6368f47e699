/** Damages one file of a data folder, as disks, backups and people do. Used by `damaged-folder.scaled.e2e.ts`. */

import { existsSync, readFileSync } from 'node:fs'
import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join, relative } from 'node:path'

export const HARMS = ['delete', 'truncate', 'flip', 'older copy'] as const
export type Harm = (typeof HARMS)[number]

/** The bytes of a file that are no longer as they were. */
export interface Damage {
  /** Relative to the data folder. */
  readonly file: string
  readonly harm: Harm
  readonly from: number
  readonly to: number
}

/** The kind of LevelDB's lock files and diagnostic logs. They hold no data, so one case damages all of them. */
export const WITHOUT_DATA = 'LOCK and LOG'

/** Files with the same name apart from numbers are of one kind. */
const kindOf = (file: string): string =>
  /\/(LOCK|LOG|LOG\.old)$/.test(file) ? WITHOUT_DATA : file.replace(/[0-9a-f]{12,}|\b\d+\b/g, 'N')

/** The files of a folder by their kind, so that a new kind of file is tested without a change here. */
export async function filesByKind(folder: string): Promise<ReadonlyMap<string, readonly string[]>> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true })
  const files = entries
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)))
  return Map.groupBy(files.sort(), kindOf)
}

/** Copies a data folder without its reserves, which are large, and which a start makes again. */
export async function copyFolder(from: string, to: string): Promise<void> {
  await rm(to, { recursive: true, force: true })
  await cp(from, to, { recursive: true, filter: (path) => !path.endsWith('ballast') })
}

/** @param older - an earlier copy of the folder. A file that it lacks is deleted, because it did not exist then */
export async function damage(
  folder: string,
  file: string,
  harm: Harm,
  { older, random }: { readonly older: string; readonly random: () => number }
): Promise<Damage> {
  const path = join(folder, file)
  const bytes = await readFile(path)
  const to = bytes.length
  // Logs end with zeros that were written in advance.
  let at = Math.floor(random() * (bytes.findLastIndex((byte) => byte !== 0) + 1))
  if (harm === 'flip') {
    // A flip inside a key or a value can leave a valid file with other addresses, which looks like an operator's edit.
    if (file === 'service.json') at = Math.max(0, bytes.lastIndexOf('"', at))
    if (to > 0) bytes[at]! ^= 1 << Math.floor(random() * 8)
    await writeFile(path, bytes)
    return { file, harm, from: at, to: at + 1 }
  }
  if (harm === 'truncate') {
    await writeFile(path, bytes.subarray(0, at))
    return { file, harm, from: at, to }
  }
  if (harm === 'older copy' && existsSync(join(older, file))) {
    const old = await readFile(join(older, file))
    await writeFile(path, old)
    return { file, harm, from: old.length, to }
  }
  await rm(path)
  return { file, harm, from: 0, to }
}

/** If not, the harm `older copy` changes nothing, or is the same as `delete`. */
export const hasOlderVersion = (folder: string, file: string, older: string): boolean =>
  existsSync(join(older, file)) && !readFileSync(join(older, file)).equals(readFileSync(join(folder, file)))
