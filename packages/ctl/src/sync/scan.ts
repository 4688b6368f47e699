/**
 * Lists a folder for `sync` and `publish`, and takes the CIDs of unchanged entries from the cache. For a small change
 * this scan is most of the work, so it uses synchronous calls, and keeps arrays instead of an object for each file.
 */

import { type BigIntStats, lstatSync } from 'node:fs'
import { sep } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { CtlError } from '../io.ts'
import { listFolder, onDisk, readError, type WalkOptions } from '../sources.ts'

/** The numbers in the *stamp* of an entry, by their position. An entry is unchanged only if all of them are. */
const [SIZE, CTIME, INODE] = [0, 1, 2]
export const [MTIME, MODE, STAMP_LENGTH] = [3, 4, 5]
/** The same limit as in `add`. */
const MAX_LEVELS = 256
const ENTRIES_PER_TURN = 4096

/** The entries of one folder, in the order of their names. All arrays have the same order. */
export interface Listing {
  readonly names: readonly string[]
  readonly stamps: BigInt64Array
  /** The CIDs in the encoding of `packCid`. An empty string means that the CID has to be computed. */
  readonly cids: string[]
  /** The size of each entry's DAG, which its link states. */
  readonly sizes: number[]
}

export interface Folder extends Listing {
  /** The path of an entry is this text followed by its name. */
  readonly path: string
  /** The entries that are folders, by their position. */
  readonly folders: Map<number, Folder>
  /** The folder that contains this one, and the position in it. */
  readonly above: readonly [Folder, number] | undefined
}

export interface Scan {
  /** An imaginary folder whose only entry is the source, so that the source is an entry like any other. */
  readonly top: Folder
  /** All folders, including `top`. */
  readonly folders: Folder[]
  files: number
  bytes: number
}

export function setStamp(stamps: BigInt64Array, at: number, stats: BigIntStats): void {
  const start = at * STAMP_LENGTH
  stamps[start + SIZE] = stats.size
  stamps[start + MTIME] = stats.mtimeNs
  stamps[start + CTIME] = stats.ctimeNs
  stamps[start + INODE] = stats.ino
  stamps[start + MODE] = stats.mode
}

export function isSameStamp(a: BigInt64Array, atA: number, b: BigInt64Array, atB: number): boolean {
  for (let field = 0; field < STAMP_LENGTH; field++)
    if (a[atA * STAMP_LENGTH + field] !== b[atB * STAMP_LENGTH + field]) return false
  return true
}

const folderOf = (path: string, names: readonly string[], above?: Folder['above']): Folder => ({
  above,
  path,
  names,
  stamps: new BigInt64Array(names.length * STAMP_LENGTH),
  cids: names.map(() => ''),
  sizes: names.map(() => 0),
  folders: new Map()
})

function reading<T>(path: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw readError(path, error)
  }
}

/**
 * Lists a folder and everything below it.
 *
 * @param source - the real path of the folder
 * @param cached - the listings of an earlier run, by `Folder.path`
 * @throws {CtlError} if anything cannot be listed. It must not be left out, because that would delete its copy
 */
export async function scan(
  source: string,
  cached: ReadonlyMap<string, Listing>,
  { hidden, signal }: Pick<WalkOptions, 'hidden' | 'signal'>
): Promise<Scan> {
  const result: Scan = { top: folderOf('', [source]), folders: [], files: 0, bytes: 0 }
  let count = 0

  /** Returns whether the folder has exactly the entries that it has in the cache, with the same CIDs. */
  async function fill(folder: Folder, level: number): Promise<boolean> {
    const { names, stamps } = folder
    const old = cached.get(folder.path)
    let positions: Map<string, number> | undefined
    let isSame = old?.names.length === names.length
    result.folders.push(folder)
    for (let at = 0; at < names.length; at++) {
      if (++count % ENTRIES_PER_TURN === 0) await setImmediate(undefined, { signal })
      const name = names[at]!
      const path = folder.path + name
      if (level > MAX_LEVELS) throw new CtlError(`cannot add ${JSON.stringify(path)}: it is more than 255 levels deep`)
      const stats = reading(path, () => lstatSync(onDisk(path), { bigint: true }))
      setStamp(stamps, at, stats)
      if (old !== undefined && old.names[at] !== name) positions ??= new Map(old.names.map((one, at) => [one, at]))
      const was = positions === undefined ? at : positions.get(name)
      let isKnown = old !== undefined && was !== undefined && isSameStamp(stamps, at, old.stamps, was)
      if (stats.isFile() || stats.isSymbolicLink()) {
        result.files++
        result.bytes += Number(stats.size)
      } else if (stats.isDirectory()) {
        const listed = reading(path, () => listFolder(path)).map(({ name }) => name)
        const inner = folderOf(
          path.endsWith(sep) ? path : path + sep,
          hidden ? listed : listed.filter((name) => !name.startsWith('.')),
          [folder, at]
        )
        folder.folders.set(at, inner)
        isKnown = (await fill(inner, level + 1)) && isKnown
      } else
        throw new CtlError(`cannot add ${JSON.stringify(path)}: it is neither a file, a directory nor a symbolic link`)
      if (isKnown) {
        folder.cids[at] = old!.cids[was!]!
        folder.sizes[at] = old!.sizes[was!]!
      }
      isSame &&= folder.cids[at] !== ''
    }
    return isSame
  }

  await fill(result.top, 1)
  return result
}
