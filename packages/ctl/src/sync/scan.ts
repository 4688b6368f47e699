/**
 * Lists a folder for `sync` and `publish`, and takes the CIDs of unchanged entries from the cache. For a small change
 * this scan is most of the work, so it uses synchronous calls, and keeps arrays instead of an object for each file.
 */

import { type BigIntStats, constants, lstatSync } from 'node:fs'
import { basename, dirname, sep } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { errorCode, orUndefined } from '@quorate/base'
import { nameOfBytes } from '@quorate/base/byte-names'
import { isSecret } from '@quorate/base/secret-names'
import { mountPoints } from '../content/mounts.ts'
import { CtlError } from '../io.ts'
import { FileChangedError, onDisk, orReadError } from '../local-file.ts'
import { listFolder, type WalkOptions } from '../sources.ts'

/** The numbers in the *stamp* of an entry, by their position. An entry is unchanged only if all of them are. */
const [SIZE, CTIME, INODE, MTIME, MODE] = [0, 1, 2, 3, 4]
export const STAMP_LENGTH = 5
/** The nanoseconds of a time after 2262 or before 1678 need more than 64 bits. The rest is stored above the mode. */
const MODE_BITS = 16n
/** The same limit as in `add`. */
const MAX_LEVELS = 256
const ENTRIES_PER_TURN = 4096

/** The entries of one folder, in the order of their names. All arrays have the same order. */
export interface Listing {
  readonly names: string[]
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
  /** The entries that do not come from the disk. Each has the destination's CID, or is left out if it has none. */
  unread?: Set<number>
}

export interface Scan {
  /** An imaginary folder whose only entry is the source, so that the source is an entry like any other. */
  readonly top: Folder
  /** All folders, including `top`. */
  readonly folders: Folder[]
  /** What was left out, by its path within the source. The destination keeps its version of these paths. */
  readonly skipped: Map<string, Skipped>
  /** The paths within the source whose names suggest secrets. */
  readonly secrets: string[]
  readonly mounts: Folder[]
  /** The mount point of the file system that has the source. It may be the source itself. */
  readonly mountPoint: string
  /** Leaves out a path that cannot be read. @throws the error, unless the scan is lenient */
  skip(path: string, error: unknown, why?: Skipped['why']): void
  /** The path of a file that is executable, or that not everybody may read. */
  unusualMode?: string
  files: number
  bytes: number
}

interface Skipped {
  readonly why: 'special' | 'vanished' | 'unreadable'
  readonly error: CtlError
}

/** `isLenient` skips what cannot be read, instead of failing. */
export type ScanOptions = Pick<WalkOptions, 'hidden' | 'excludes' | 'signal'> & {
  readonly isLenient?: boolean
  /** The real path of a folder that is treated as if it did not exist. */
  readonly without?: string | undefined
}

export function setStamp(stamps: BigInt64Array, at: number, stats: BigIntStats): void {
  const start = at * STAMP_LENGTH
  stamps[start + SIZE] = stats.size
  stamps[start + MTIME] = stats.mtimeNs
  stamps[start + CTIME] = stats.ctimeNs
  stamps[start + INODE] = stats.ino
  stamps[start + MODE] = stats.mode
  if (stamps[start + MTIME] !== stats.mtimeNs)
    stamps[start + MODE] = stats.mode | (((stats.mtimeNs - stamps[start + MTIME]!) >> 64n) << MODE_BITS)
}

/** The mode is 0 for an entry that has no stamp. */
export function readStamp(
  stamps: BigInt64Array,
  at: number
): { readonly mode: number; readonly mtimeNs: bigint; readonly ctimeNs: bigint } {
  const [mode = 0n, mtime = 0n] = [stamps[at * STAMP_LENGTH + MODE], stamps[at * STAMP_LENGTH + MTIME]]
  return {
    mode: Number(BigInt.asUintN(Number(MODE_BITS), mode)),
    mtimeNs: mtime + ((mode >> MODE_BITS) << 64n),
    ctimeNs: stamps[at * STAMP_LENGTH + CTIME] ?? 0n
  }
}

export function isSameStamp(a: BigInt64Array, atA: number, b: BigInt64Array, atB: number): boolean {
  for (let field = 0; field < STAMP_LENGTH; field++)
    if (a[atA * STAMP_LENGTH + field] !== b[atB * STAMP_LENGTH + field]) return false
  return true
}

/** Whether a file is executable or private, so that `get` would not restore it well without its mode. */
export const isUnusualMode = (mode: number): boolean =>
  (mode & constants.S_IFMT) === constants.S_IFREG && ((mode & 0o111) !== 0 || (mode & 0o004) === 0)

/** Reduces the cache of a sync without modes and times to the files that may stay without them. */
export function plainFilesOf(cached: Map<string, Listing> | undefined): Map<string, Listing> | undefined {
  for (const { stamps, cids } of cached?.values() ?? [])
    for (const at of cids.keys()) {
      const { mode } = readStamp(stamps, at)
      if ((mode & constants.S_IFMT) === constants.S_IFDIR || isUnusualMode(mode)) cids[at] = ''
    }
  return cached
}

export const folderOf = (path: string, names: string[], above?: Folder['above']): Folder => ({
  above,
  path,
  names,
  stamps: new BigInt64Array(names.length * STAMP_LENGTH),
  cids: names.map(() => ''),
  sizes: names.map(() => 0),
  folders: new Map()
})

/**
 * Lists a folder and everything below it.
 *
 * @param source - the real path of the folder
 * @param cached - the listings of an earlier run, by `Folder.path`
 * @throws {CtlError} if anything cannot be listed, and may not be skipped
 */
export async function scan(
  source: string,
  cached: ReadonlyMap<string, Listing>,
  { hidden, excludes, isLenient = false, without, signal }: ScanOptions
): Promise<Scan> {
  const start = source.endsWith(sep) ? source.length : source.length + 1
  const within = (path: string): string => path.slice(start)
  const skip: Scan['skip'] = (path, error, why) => {
    if (!isLenient || path === source || !(error instanceof CtlError)) throw error
    const isGone = error.cause === undefined || ['ENOENT', 'ENOTDIR', 'ELOOP'].includes(String(errorCode(error.cause)))
    const isVanished = isGone && !(error instanceof FileChangedError)
    result.skipped.set(within(path), { why: why ?? (isVanished ? 'vanished' : 'unreadable'), error })
  }
  const points = new Set(Array.from(mountPoints(), (path) => nameOfBytes(Buffer.from(path, 'latin1'))))
  const deviceOf = (path: string): number | undefined => orUndefined(() => lstatSync(onDisk(path)).dev)
  const mountPointOf = (path: string): string =>
    path === dirname(path) || (points.size > 0 ? points.has(path) : deviceOf(path) !== deviceOf(dirname(path)))
      ? path
      : mountPointOf(dirname(path))
  const result: Scan = {
    top: folderOf('', [source]),
    folders: [],
    skipped: new Map(),
    secrets: [],
    mounts: [],
    mountPoint: mountPointOf(source),
    skip,
    files: 0,
    bytes: 0
  }
  const omittedFrom = without && dirname(without)
  let count = 0

  /** Returns the state of an entry, and the names in it if it is a folder. Returns undefined if it is skipped. */
  function look(path: string): readonly [BigIntStats, string[]?] | undefined {
    try {
      const stats = orReadError(path, () => lstatSync(onDisk(path), { bigint: true }))
      if (stats.isFile() || stats.isSymbolicLink()) return [stats]
      if (stats.isDirectory()) {
        const prefix = path === source ? '' : `${within(path)}/`
        const omitted = path === omittedFrom ? basename(without!) : undefined
        const entries = orReadError(path, () => listFolder(path)).filter(
          ({ name, kind }) =>
            name !== omitted && (hidden || !name.startsWith('.')) && !excludes?.(prefix + name, kind.isDirectory())
        )
        return [stats, entries.map(({ name }) => name)]
      }
      const message = `cannot add ${JSON.stringify(path)}: it is neither a file, a directory nor a symbolic link`
      skip(path, new CtlError(message), 'special')
    } catch (error) {
      skip(path, error)
    }
    return undefined
  }

  /** Returns whether the folder has exactly the entries that it has in the cache, with the same CIDs. */
  async function fill(folder: Folder, level: number, device?: bigint): Promise<boolean> {
    const { names, stamps } = folder
    const old = cached.get(folder.path)
    let positions: Map<string, number> | undefined
    let isSame = true
    result.folders.push(folder)
    for (let at = 0; at < names.length; at++) {
      if (++count % ENTRIES_PER_TURN === 0) await setImmediate(undefined, { signal })
      const name = names[at]!
      const path = folder.path + name
      if (level > MAX_LEVELS) throw new CtlError(`cannot add ${JSON.stringify(path)}: it is more than 255 levels deep`)
      const [stats, listed] = look(path) ?? []
      if (stats === undefined) {
        for (const list of [names, folder.cids, folder.sizes]) list.splice(at, 1)
        at--
        continue
      }
      setStamp(stamps, at, stats)
      if (level > 1 && isSecret(name)) result.secrets.push(within(path))
      if (old !== undefined && old.names[at] !== name) positions ??= new Map(old.names.map((one, at) => [one, at]))
      const was = positions === undefined ? at : positions.get(name)
      let isKnown = old !== undefined && was !== undefined && isSameStamp(stamps, at, old.stamps, was)
      if (listed === undefined) {
        result.files++
        result.bytes += Number(stats.size)
        if (isUnusualMode(Number(stats.mode))) result.unusualMode ??= within(path)
      } else {
        const inner = folderOf(path.endsWith(sep) ? path : path + sep, listed, [folder, at])
        folder.folders.set(at, inner)
        // Device numbers do not reveal bind mounts, so they serve only where the system has no list.
        const isMount = points.size > 0 ? points.has(path) : stats.dev !== device
        if (isMount && level > 1) result.mounts.push(inner)
        isKnown = (await fill(inner, level + 1, stats.dev)) && isKnown
      }
      if (isKnown) {
        folder.cids[at] = old!.cids[was!]!
        folder.sizes[at] = old!.sizes[was!]!
      }
      isSame &&= folder.cids[at] !== ''
    }
    return isSame && old?.names.length === names.length
  }

  await fill(result.top, 1)
  return result
}
