/**
 * Finds the earlier versions of one path of a tree. A version is saved under its own path, or lies inside a saved
 * folder above it, as after a sync. `removed-list.ts` lists the versions of many paths.
 */

import { Deadline, orUndefined } from '@quorate/base'
import { ApiError, type CidString, type FileVersion, type SyncedVersion } from '@quorate/client/api'
import { TreeEditError } from '@quorate/ipfs'
import { DAG_PB, isEmptyBlock, UnixFsBlock, unpackCid } from '@quorate/ipfs/dag'
import { refuseDenied } from '../../pins/requests/refuse-denied.ts'
import type { PeerParts } from '../feature.ts'
import type { TreeRecord } from './calls.ts'
import { type Folders, isWithin, namesBelow, type Packed, pack, textOf } from './folders.ts'
import { memoryFor } from './history-limits.ts'
import { RemovedFiles, type Saved } from './removed-files.ts'
import { readBlock, readFolders } from './tree-reader.ts'

export type HistoryComponents = Pick<PeerParts, 'connector' | 'denyList'>

/** Each version costs a takedown several searches through all pins. */
const MAX_VERSIONS = 1000
/** How long the versions of a path are read to find the empty ones. One that is not read counts as content. */
const EMPTY_CHECK_MS = 5000

/** One version of a tree with its past. All paths must be clean. */
export class History {
  readonly folders: Folders
  readonly saved: RemovedFiles
  readonly root: Packed
  readonly outer: CidString | undefined
  readonly #connector: HistoryComponents['connector']
  readonly #denyList: HistoryComponents['denyList']
  readonly #signal: AbortSignal
  /** Reading a lost block takes seconds, so a request tries that only once. */
  #isPresentReadable = true

  /** @param folders - reads the blocks. By default, this peer fetches and stores those that it lacks */
  constructor(
    { connector, denyList }: HistoryComponents,
    { tree, root, outerRoot }: Pick<TreeRecord, 'tree' | 'root' | 'outerRoot'>,
    signal: AbortSignal,
    folders = readFolders(connector, signal, memoryFor(tree))
  ) {
    this.folders = folders
    this.saved = new RemovedFiles(folders, outerRoot)
    this.root = pack(root)
    this.outer = outerRoot
    this.#connector = connector
    this.#denyList = denyList
    this.#signal = signal
  }

  /** Throws for a denied folder, whose names a caller must not learn. */
  readonly refuse = (folder: Packed): void => refuseDenied(this.#denyList, textOf(folder))

  /** Returns what the tree has at a path. The past stays usable if the tree has lost blocks: it then has nothing. */
  async present(path: string): Promise<Packed | undefined> {
    if (!this.#isPresentReadable) return undefined
    return await this.folders.at(this.root, namesBelow('/', path)).catch(() => {
      this.#signal.throwIfAborted()
      this.#isPresentReadable = false
      return undefined
    })
  }

  /** Returns what a saved folder has at a path within it. @throws {DeniedBlockError} */
  inside(saved: Saved, path: string): Promise<Packed | undefined> {
    return this.folders.at(saved.packed, namesBelow(saved.path, path), this.refuse)
  }

  /**
   * Chooses the version that was removed at `atMs`. The default is the newest one that differs from the present one.
   * `isSynced` says that the path is the destination of a sync.
   */
  async choose(path: string, atMs: number | undefined): Promise<{ saved: Saved; cid: CidString; isSynced: boolean }> {
    const all = await this.saved.above(path)
    const isSynced = all.some((one) => one.path === path && one.isResult)
    const candidates = all.filter(({ timeMs }) => timeMs === (atMs ?? timeMs))
    const present = atMs === undefined && all.length > 0 ? await this.present(path) : undefined
    for (const saved of candidates) {
      const cid = await this.inside(saved, path)
      if (cid === undefined || cid === present) continue
      // A synced folder that the tree still has was not removed, whatever has changed in it since.
      if (saved.isResult && (await this.folders.isFolder(present)) && (await this.folders.isFolder(cid))) continue
      return { saved, cid: textOf(cid), isSynced }
    }
    // What the list shows can always be restored.
    const own = candidates.find((one) => one.path === path && !one.isResult)
    if (own !== undefined) return { saved: own, cid: own.cid, isSynced }
    const when = atMs === undefined ? '' : ` of the time ${new Date(atMs).toJSON()}`
    const which = present === undefined ? when : ' that differs from the present one'
    throw new TreeEditError('not-found', `${path} has no removed version${which}`)
  }

  /** Finds the last sync up to a time whose destination contains a path. */
  async syncedAt(path: string, atMs: number): Promise<SyncedVersion> {
    const results = (await this.saved.above(path)).filter(({ isResult }) => isResult)
    const found = results.find(({ removedAtMs }) => removedAtMs <= atMs)
    if (found !== undefined) {
      const { cid, path: folder, removedAtMs: storedAtMs } = found
      return { folder, cid, storedAtMs, path: ['/ipfs', cid, ...namesBelow(folder, path)].join('/') }
    }
    const advice =
      results.length > 0
        ? `The earliest one is of ${new Date(results.at(-1)!.removedAtMs).toJSON()}`
        : 'A sync is kept only while the tree has a history (see `files status`). `files removed` lists other versions'
    throw new TreeEditError('not-found', `no sync of ${path} up to ${new Date(atMs).toJSON()} is kept. ${advice}`)
  }

  /** Implements `FilesApi.versions`. */
  async versions(top: string): Promise<FileVersion[]> {
    const found = new Map<Packed, FileVersion>()
    const refuseAbove = (folder: Packed): unknown => folder === this.root || this.refuse(folder)
    const present = await this.folders.at(this.root, namesBelow('/', top), refuseAbove)
    if (present !== undefined) found.set(present, { path: top, cid: textOf(present) })
    const timeOf = (version?: FileVersion): number => (version === undefined ? 0 : (version.removedAtMs ?? Infinity))
    for await (const saved of this.saved.around(top)) {
      const path = isWithin(saved.path, top) ? saved.path : top
      const cid = await this.inside(saved, path)
      if (cid === undefined || timeOf(found.get(cid)) >= saved.timeMs) continue
      found.set(cid, { path, cid: textOf(cid), removedAtMs: saved.timeMs, untilMs: Math.floor(saved.untilMs) })
      if (found.size > MAX_VERSIONS)
        throw new ApiError('too-large', `${top} has more than ${MAX_VERSIONS} versions. Name the files in it instead`)
    }
    using deadline = new Deadline(EMPTY_CHECK_MS, this.#signal)
    const versions: FileVersion[] = []
    for (const [cid, version] of found) if (!(await this.#isEmpty(cid, deadline.signal))) versions.push(version)
    this.#signal.throwIfAborted()
    return versions.sort((a, b) => a.path.length - b.path.length || timeOf(b) - timeOf(a))
  }

  /** An empty file or folder is no content, even with a mode and a time. Unrelated paths may have the same CID. */
  async #isEmpty(packed: Packed, signal: AbortSignal): Promise<boolean> {
    const cid = unpackCid(packed)
    if (isEmptyBlock(cid)) return true
    if (cid.code !== DAG_PB || signal.aborted) return false
    const bytes = await readBlock(this.#connector, textOf(packed), signal).catch(() => undefined)
    const block = bytes && orUndefined(() => new UnixFsBlock(cid, bytes))
    return block?.links.linkCount === 0 && !block.data?.length
  }
}
