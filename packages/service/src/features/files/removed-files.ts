/**
 * The removed files of a tree. They are kept in the folder `removed` of the tree's outer root, as
 * `/<expiry>/<escaped path>/<time of removal>`, with both times in milliseconds. The folder of one expiry is a
 * *bucket*, and is deleted as a whole when that time has passed.
 *
 * The folders that syncs have stored, their *results*, are kept in the same way in buckets of their own. A result is
 * named after the time at which the sync stored it (decision 0089).
 */

import { batchesOf } from '@quorate/base'
import { escapeName, unescapeName } from '@quorate/base/byte-names'
import type { CidString } from '@quorate/client/api'
import { EMPTY_FOLDER } from '@quorate/ipfs'
import { splitPath, type ThreadEditor } from '@quorate/ipfs/edit'
import type { RemovedFile } from '@quorate/ports'
import { type Folders, isWithin, type Packed, pack, textOf } from './folders.ts'

/** Escaping can triple the 4,096 bytes of a path. */
export const MAX_PATH_BYTES = 13_000

const READS_AT_ONCE = { count: 64, bytes: Infinity }

/** A bucket of the results of syncs has this fraction in its expiry. */
export const RESULTS_MARK = 0.5
export const isOfResults = (untilMs: number): boolean => untilMs % 1 === RESULTS_MARK

/** The retention period of the default history (`default-history.ts`). */
export const DEFAULT_KEEP_MS = 30 * 86_400_000
/** A file is kept for the retention period, and for at most this fraction of that period longer. */
export const BUCKETS = 8
/** A bucket of the default history expires this much after the end of its span. */
export const SOFT_MARK_MS = 1
export const isSoft = (untilMs: number): boolean => Math.floor(untilMs) % (DEFAULT_KEEP_MS / BUCKETS) === SOFT_MARK_MS

export const cleanPath = (path: string): string => `/${splitPath(path).join('/')}`

/** Returns the path of the folder with the versions of a path, within the folder of removed files. */
export const versionsOf = ({ untilMs, path }: Pick<RemovedFile, 'untilMs' | 'path'>): string =>
  `/${untilMs}/${escapeName(path)}`

export const placeOf = (file: Omit<RemovedFile, 'cid'>): string => `${versionsOf(file)}/${file.removedAtMs}`

/** Returns the place of a path that lies within a saved version. */
export const placeIn = (saved: Omit<RemovedFile, 'cid'>, path: string): string =>
  placeOf(saved) + (path === saved.path ? '' : path.slice(saved.path === '/' ? 0 : saved.path.length))

/** Reads a place. It may lead into a version, and `inner` is then the path of the entry in that version. */
export function parsePlace(place: string): Omit<RemovedFile, 'cid'> & { readonly inner: string } {
  const [, bucket, escaped = '', time, ...rest] = place.split('/')
  const path = unescapeName(escaped)
  const inner = [path, ...rest].join('/').replace(/^\/\//, '/')
  return { path, inner, removedAtMs: Number(time), untilMs: Number(bucket) }
}

/** Returns an editor of the folder of removed files that shares its new blocks with `editor`. */
export const forkRemoved = (editor: ThreadEditor, root: CidString): ThreadEditor =>
  editor.fork(root, { maxPathBytes: MAX_PATH_BYTES })

export const removedRootOf = async (editor: ThreadEditor, outer: CidString | undefined): Promise<CidString> =>
  (outer && (await editor.fork(outer).linkAt('/removed'))?.cid) ?? EMPTY_FOLDER

/** A removed version, or the result of a sync. For a result, `removedAtMs` is when the sync has stored it. */
export interface Saved extends RemovedFile {
  readonly packed: Packed
  readonly isResult: boolean
  /**
   * The last time at which the tree is known to have had this content. A sync saves the old version and its result with
   * the same time, so a result gets one millisecond more. A path and this time then identify one content.
   */
  readonly timeMs: number
}

export const newestFirst = (a: Saved, b: Saved): number => b.timeMs - a.timeMs

/** Reads the removed files and the results of one version of a tree. All paths must be clean. */
export class RemovedFiles {
  readonly #folders: Folders
  readonly #outer: CidString | undefined

  constructor(folders: Folders, outer: CidString | undefined) {
    this.#folders = folders
    this.#outer = outer
  }

  /** Returns the buckets in the order of their expiry, except that all buckets of sync results come first. */
  async buckets(): Promise<{ readonly untilMs: number; readonly cid: Packed }[]> {
    const root = this.#outer && (await this.#folders.at(pack(this.#outer), ['removed']))
    if (root === undefined) return []
    const all = await Array.fromAsync(this.#folders.entries(root), ({ name, cid }) => ({ untilMs: Number(name), cid }))
    return all.sort((a, b) => Number(isOfResults(b.untilMs)) - Number(isOfResults(a.untilMs)) || a.untilMs - b.untilMs)
  }

  /** Yields what is saved for a path, below it, and for the folders above it, in the order of the buckets. */
  async *around(top: string): AsyncGenerator<Saved> {
    for (const { untilMs, cid: bucket } of await this.buckets())
      for await (const some of batchesOf(this.#folders.entries(bucket), READS_AT_ONCE, () => 0)) {
        const paths = some.map(({ name, cid }) => ({ path: unescapeName(name), cid }))
        const near = paths.filter(({ path }) => isWithin(path, top) || isWithin(top, path))
        // This reads their blocks into the cache together, which takes half the time.
        await Promise.allSettled(near.map(({ cid }) => this.#folders.isFolder(cid)))
        for (const { path, cid } of near) yield* this.#versions(cid, path, untilMs)
      }
  }

  /** Returns what is saved for a path and for the folders above it, newest first. It lists no bucket. */
  async above(path: string): Promise<Saved[]> {
    const names = splitPath(path)
    const paths = [path, ...names.map((_name, at) => `/${names.slice(0, -at - 1).join('/')}`)]
    const escaped = paths.map(escapeName)
    const found: Saved[] = []
    for (const { untilMs, cid } of await this.buckets())
      for (const [at, name] of escaped.entries()) {
        const folder = await this.#folders.at(cid, [name])
        if (folder !== undefined) for await (const one of this.#versions(folder, paths[at]!, untilMs)) found.push(one)
      }
    return found.sort((a, b) => newestFirst(a, b) || b.path.length - a.path.length)
  }

  async *#versions(folder: Packed, path: string, untilMs: number): AsyncGenerator<Saved> {
    const isResult = isOfResults(untilMs)
    for await (const { name, cid: packed } of this.#folders.entries(folder)) {
      const removedAtMs = Number(name)
      yield {
        path,
        cid: textOf(packed),
        removedAtMs,
        untilMs,
        packed,
        isResult,
        timeMs: removedAtMs + Number(isResult)
      }
    }
  }
}
