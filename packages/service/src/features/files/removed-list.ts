/**
 * Lists the removed files at or below a path. Every removed version is a row. The folders that syncs have saved are
 * also compared with the tree, and each entry that the tree lacks is a row too, with the newest time at which a saved
 * folder has it. So the rows cover everything that only the past keeps, however it has left the tree.
 */

import { errorCode } from '@quorate/base'
import type { RemovedFile } from '@quorate/ports'
import { canName, childPath, isWithin, namesBelow, type Packed, textOf } from './folders.ts'
import type { History } from './history.ts'
import { costOf, historyLimits, memoryFor } from './history-limits.ts'
import { newestFirst, type Saved } from './removed-files.ts'
import { inTurn } from './tree-reader.ts'

const CUT_OFF = new RangeError('the list is cut off')

const rowOf = ({ timeMs, untilMs }: Saved, path: string, cid: Packed): RemovedFile => ({
  path,
  cid: textOf(cid),
  removedAtMs: timeMs,
  untilMs: Math.floor(untilMs)
})

export class RemovedList {
  readonly #history: History
  readonly #tree: string
  readonly #top: string
  readonly #signal: AbortSignal
  /** For each path, the CID that was compared last. The rows so far and the tree together have all of its content. */
  readonly #newer = new Map<string, Packed>()
  /** The CIDs that were compared, each followed by its path. */
  readonly #seen = new Set<string>()
  #roomBytes: number
  #endMs = Number.POSITIVE_INFINITY

  constructor(history: History, tree: string, top: string, signal: AbortSignal) {
    this.#history = history
    this.#tree = tree
    this.#top = top
    this.#signal = signal
    this.#roomBytes = memoryFor(tree)
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<RemovedFile> {
    const [history, top] = [this.#history, this.#top]
    const opened = new Set([top])
    const pending: Saved[] = []
    /** Versions that are rows already. They only keep the saved folders from listing the same files again. */
    const listed = new Set<Saved>()
    let listedBytes = memoryFor(this.#tree) / 4
    for await (const saved of history.saved.around(top)) {
      const { path, packed, isResult } = saved
      const isOpened = isResult || opened.has(path) || !isWithin(path, top) || this.#roomBytes <= 0
      if (!isOpened) {
        yield rowOf(saved, path, packed)
        listedBytes -= costOf(path)
        if (listedBytes > 0) listed.add(saved)
      } else if (this.#roomBytes <= 0) yield* await this.#rowsOf(saved)
      else {
        this.#roomBytes -= costOf(path)
        if (isResult) opened.add(path)
        pending.push(saved)
      }
    }
    if (pending.length === 0) return
    // The rows are collected first, so that a slow caller does not use up the turns of other owners.
    yield* await inTurn(this.#tree, async () => {
      this.#endMs = performance.now() + historyLimits.compareMs
      const rows: RemovedFile[][] = []
      for (const saved of [...pending, ...listed].sort(newestFirst))
        if (listed.has(saved)) this.#note(saved.path, saved.packed)
        else rows.push(await this.#rowsOf(saved))
      return rows.flat()
    })
  }

  /** Returns the rows of one saved entry. If it cannot be compared to its end, its own row says so. */
  async #rowsOf(saved: Saved): Promise<RemovedFile[]> {
    const path = isWithin(saved.path, this.#top) ? saved.path : this.#top
    const cid = await this.#history.inside(saved, path).catch((error: unknown) => {
      if (errorCode(error) !== 'denied') throw error
    })
    if (cid === undefined) return []
    const [own, inner] = [rowOf(saved, path, cid), [] as RemovedFile[]]
    const isVersion = !saved.isResult && path === saved.path
    try {
      const present = await this.#history.present(path)
      const newer = cid === present ? undefined : await this.#newerAt(path)
      const outcome = await this.#compare(saved, path, cid, [present, newer], inner)
      const isRow = isVersion || outcome === 'gone' || (outcome === 'compared' && !saved.isResult)
      return isRow ? [own, ...inner] : inner
    } catch (error) {
      this.#signal.throwIfAborted()
      // Waiting for further lost blocks would take minutes.
      if (error !== CUT_OFF && errorCode(error) !== 'denied') this.#endMs = 0
      return [{ ...own, isCutOff: true }, ...inner]
    }
  }

  /** Returns what the folders that were compared before have at a path. */
  async #newerAt(path: string): Promise<Packed | undefined> {
    for (let folder = path; ; folder = folder.slice(0, folder.lastIndexOf('/')) || '/') {
      const cid = this.#newer.get(folder)
      if (cid !== undefined) return await this.#history.folders.at(cid, namesBelow(folder, path))
      if (folder === '/') return undefined
    }
  }

  /** Adds the rows for the entries of a folder. The caller adds the row for a file or folder that is `gone`. */
  async #compare(
    saved: Saved,
    path: string,
    cid: Packed,
    [present, ofParent]: readonly (Packed | undefined)[],
    rows: RemovedFile[]
  ): Promise<'known' | 'gone' | 'compared'> {
    const { folders, refuse } = this.#history
    if (cid === present || cid === ofParent || this.#seen.has(cid + path)) return 'known'
    const others = [present, this.#newer.get(path) ?? ofParent]
    if (others.every((other) => other === undefined)) return this.#gone(path, cid)
    if (performance.now() > this.#endMs) throw CUT_OFF
    const hasOther = async () => (await folders.isFolder(others[0])) || (await folders.isFolder(others[1]))
    if (!(await folders.isFolder(cid)) || !(await hasOther())) return this.#gone(path, cid)
    refuse(cid)
    for await (const entry of folders.entries(cid, others)) {
      if (this.#roomBytes <= 0 || !canName(path, entry.name)) throw CUT_OFF
      const inner = childPath(path, entry.name)
      if ((await this.#compare(saved, inner, entry.cid, entry.others, rows)) === 'gone')
        rows.push(rowOf(saved, inner, entry.cid))
    }
    this.#gone(path, cid)
    return 'compared'
  }

  #gone(path: string, cid: Packed): 'gone' {
    if (this.#roomBytes > 0) this.#note(path, cid)
    this.#roomBytes -= costOf(path)
    return 'gone'
  }

  #note(path: string, cid: Packed): void {
    this.#newer.set(path, cid)
    this.#seen.add(cid + path)
  }
}
