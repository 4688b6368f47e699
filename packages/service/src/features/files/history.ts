/**
 * Finds the earlier versions of any path of a tree. A version is saved under its own path, or lies inside the saved
 * version of a folder above it, as after a sync.
 */

import { errorCode } from '@quorate/base'
import type { CidString, SyncedVersion } from '@quorate/client/api'
import { EMPTY_FOLDER, TreeEditError } from '@quorate/ipfs'
import { splitPath, type ThreadEditor } from '@quorate/ipfs/edit'
import type { RemovedFile } from '@quorate/ports'
import { refuseDenied } from '../../pins/requests/refuse-denied.ts'
import type { PeerParts } from '../feature.ts'
import type { TreeRecord } from './calls.ts'
import { isOfResults, placeOf, RemovedFiles } from './removed-files.ts'
import { inTurn, openEditor } from './tree-reader.ts'

type HistoryComponents = Pick<PeerParts, 'connector' | 'denyList'>

/** A saved version of a path or of a folder above it. `rest` leads from that folder to the path. */
export type Enclosing = RemovedFile & { readonly rest: string }

/** This many look-ups share an editor, and so the folders that it has read. */
const LOOK_UPS = 200

const isResult = ({ untilMs }: RemovedFile): boolean => isOfResults(untilMs)

function unlessDenied(error: unknown): undefined {
  if (errorCode(error) !== 'denied') throw error
}

function unlessBadPath(error: unknown): undefined {
  if (!(error instanceof TreeEditError)) throw error
}

/** All paths must be clean. */
export class History {
  readonly #parts: HistoryComponents
  readonly #record: TreeRecord
  readonly #signal: AbortSignal
  readonly #saved: RemovedFiles
  /** Reading a lost block takes seconds, so a listing tries that only once. */
  #isPresentReadable = true

  constructor(components: HistoryComponents, record: TreeRecord, signal: AbortSignal) {
    this.#parts = components
    this.#record = record
    this.#signal = signal
    this.#saved = new RemovedFiles(components.connector, record.outerRoot, signal)
  }

  /** Yields the removed files at or below a path. */
  async *list(top: string): AsyncGenerator<RemovedFile> {
    const folders = new Set([top])
    for await (const versions of this.#saved.below(top))
      for (const version of versions)
        if (isResult(version)) folders.add(version.path)
        else yield version
    for (const path of folders) yield* this.#listInside(path, path === top)
  }

  /**
   * Yields the files that each version of a folder has lost to the next one. Like a purge, it leaves out those that the
   * tree has again.
   *
   * @param isAsked - also looks above the folder
   */
  async *#listInside(path: string, isAsked: boolean): AsyncGenerator<RemovedFile> {
    const all = (await this.#enclosing(path)).filter(({ rest }) => isAsked || rest === '')
    const results = new Map(all.filter(isResult).map((one) => [`${one.removedAtMs}${one.path}`, one]))
    const present = all.length === 0 ? undefined : await this.#present(path)
    let next = present
    for (const version of all.filter((one) => !isResult(one))) {
      const { removedAtMs, untilMs, rest } = version
      const cid = await this.#inside(version).catch(unlessDenied)
      let newer = next
      next = cid
      if (cid === undefined || cid === newer || cid === present) continue
      if (rest !== '') yield { path, cid, removedAtMs, untilMs }
      // Other changes may have followed a sync, and their files are saved under their own paths.
      const result = results.get(`${removedAtMs}${version.path}`)
      if (result !== undefined) newer = await this.#inside(result).catch(unlessDenied)
      if (newer === undefined) continue
      const { entries } = await this.#withEditor(false, (editor) => editor.replaced([cid, newer]))
      for await (const entry of present === undefined || present === newer ? entries : this.#notIn(present, entries))
        if (entry.path !== '')
          yield { path: (path === '/' ? '' : path) + entry.path, cid: entry.cid, removedAtMs, untilMs }
    }
  }

  /** Yields the entries that a folder lacks, has with other content, or cannot show because it has lost blocks. */
  async *#notIn<T extends Pick<RemovedFile, 'path' | 'cid'>>(
    folder: CidString,
    entries: readonly T[]
  ): AsyncGenerator<T> {
    let at = 0
    const nextAbsent = async (editor: ThreadEditor): Promise<T[]> => {
      const [files, absent] = [editor.fork(folder), [] as T[]]
      for (const entry of entries.slice(at, at + LOOK_UPS))
        if ((await files.linkAt(entry.path || '/').catch(unlessBadPath))?.cid !== entry.cid) absent.push(entry)
      return absent
    }
    for (; at < entries.length && this.#isPresentReadable; at += LOOK_UPS)
      yield* await this.#withEditor(true, nextAbsent).catch(() => {
        this.#signal.throwIfAborted()
        this.#isPresentReadable = false
        return entries.slice(at, at + LOOK_UPS)
      })
    yield* entries.slice(at)
  }

  /**
   * Chooses the version that was removed at `atMs`. The default is the newest one that differs from the present one.
   * `isSynced` says that it is a version of a synced folder.
   */
  async choose(
    path: string,
    atMs: number | undefined
  ): Promise<{ version: Enclosing; cid: CidString; isSynced: boolean }> {
    const all = await this.#enclosing(path)
    const isSynced = all.some((one) => one.rest === '' && isResult(one))
    const versions = all.filter((one) => !isResult(one) && one.removedAtMs === (atMs ?? one.removedAtMs))
    const present = atMs === undefined && versions.length > 0 ? await this.#present(path) : undefined
    for (const version of versions) {
      const cid = await this.#inside(version)
      if (cid !== undefined && cid !== present) return { version, cid, isSynced }
    }
    // What `list` shows can always be restored.
    const own = versions.find(({ rest }) => rest === '')
    if (own !== undefined) return { version: own, cid: own.cid, isSynced }
    const when = atMs === undefined ? '' : ` of the time ${new Date(atMs).toJSON()}`
    const which = present === undefined ? when : ' that differs from the present one'
    throw new TreeEditError('not-found', `${path} has no removed version${which}`)
  }

  /** Finds the last sync up to a time whose destination contains a path. */
  async syncedAt(path: string, atMs: number): Promise<SyncedVersion> {
    const results = (await this.#enclosing(path)).filter(isResult)
    const found = results.find(({ removedAtMs }) => removedAtMs <= atMs)
    if (found !== undefined) {
      const { cid, rest, removedAtMs: storedAtMs } = found
      return { folder: found.path, cid, storedAtMs, path: `/ipfs/${cid}${rest}` }
    }
    const advice =
      results.length > 0
        ? `The earliest one is of ${new Date(results.at(-1)!.removedAtMs).toJSON()}`
        : 'Syncs are recorded while the tree has a retention period (`files keep`). `files removed` lists other versions'
    throw new TreeEditError('not-found', `no sync of ${path} up to ${new Date(atMs).toJSON()} is kept. ${advice}`)
  }

  /**
   * Yields the places that a purge must delete from the folder of removed files. A file that the tree still has is not
   * a removed file, so it stays in the saved folders and in the results of syncs.
   */
  async *placesOf(top: string): AsyncGenerator<{ place: string; isInner: boolean; isCounted: boolean }> {
    const counted = new Set<CidString>()
    for await (const versions of this.#saved.below(top)) {
      const [first] = versions
      const present = first && isResult(first) ? await this.#present(first.path) : undefined
      for (const version of versions.filter(({ cid }) => cid !== present)) {
        if (version.path === top) counted.add(version.cid)
        yield { place: placeOf(version), isInner: false, isCounted: !isResult(version) }
      }
    }
    const above = (await this.#enclosing(top)).filter(({ rest }) => rest !== '')
    const present = above.length === 0 ? undefined : await this.#present(top)
    for (const version of above) {
      const cid = await this.#inside(version, true)
      if (cid !== undefined && cid !== present)
        yield { place: placeOf(version) + version.rest, isInner: true, isCounted: counted.size < counted.add(cid).size }
    }
  }

  /** Returns the versions and results of a path and of the folders above it, newest first. */
  async #enclosing(path: string): Promise<Enclosing[]> {
    const names = splitPath(path)
    const found: Enclosing[] = []
    await inTurn(this.#record.tree, async () => {
      for (let depth = names.length; depth >= 0; depth--) {
        const rest = ['', ...names.slice(depth)].join('/')
        for (const version of await this.#saved.of(`/${names.slice(0, depth).join('/')}`))
          found.push({ ...version, rest })
      }
    })
    return found.sort((a, b) => b.removedAtMs - a.removedAtMs)
  }

  /** The removed files stay usable if the present version has lost blocks. */
  async #present(path: string): Promise<CidString | undefined> {
    return await this.#inside({ cid: this.#record.root, rest: path }, true).catch(
      () => void this.#signal.throwIfAborted()
    )
  }

  async #inside({ cid, rest }: Pick<Enclosing, 'cid' | 'rest'>, readsDenied = false): Promise<CidString | undefined> {
    if (rest === '') return cid
    return (await this.#withEditor(readsDenied, (editor) => editor.fork(cid).linkAt(rest)).catch(unlessBadPath))?.cid
  }

  #withEditor<T>(readsDenied: boolean, use: (editor: ThreadEditor) => Promise<T>): Promise<T> {
    const [{ connector, denyList }, { tree }] = [this.#parts, this.#record]
    const refuse = (cid: CidString): unknown => readsDenied || refuseDenied(denyList, cid)
    return inTurn(tree, async () => {
      using editor = openEditor(connector, EMPTY_FOLDER, this.#signal, refuse, tree)
      return await use(editor)
    })
  }
}
