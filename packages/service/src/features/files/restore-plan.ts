/**
 * Decides what the restore of a folder puts into a tree. The removed versions in and around the folder are laid over
 * each other, and the first one that has a path decides what is there. The result is then compared with the tree. The
 * results of syncs take no part, because a file that only they have was moved and not removed.
 */

import { errorCode } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { canName, childPath, isWithin, namesBelow, type Packed } from './folders.ts'
import type { History } from './history.ts'
import { costOf, historyLimits } from './history-limits.ts'
import { newestFirst, type Saved } from './removed-files.ts'

/** A file or folder of a saved version. */
interface Source {
  readonly saved: Saved
  readonly cid: Packed
}

/** One path of the overlaid versions. */
interface Wanted {
  /** Undefined for a folder that has only `children`. */
  readonly source?: Source
  /** The entries that further versions have added or reached. */
  children?: Map<string, Wanted>
  /** The folder that was merged into this one last. */
  last?: Packed
  /** Whether a further version has something else at or below this path. */
  isContested?: boolean
}

export interface Placement {
  readonly path: string
  /** Undefined if a file only has to make room for a folder. */
  readonly source: Source | undefined
  /** What the tree has at the path. */
  readonly replaces: Packed | undefined
  /** Whether the version leaves the past. */
  readonly isTaken: boolean
}

export interface PlanInit {
  readonly top: string
  readonly sinceMs: number
  /** Whether each path gets the version that it had at `sinceMs`. Otherwise, a missing path gets its newest version. */
  readonly isRewind: boolean
  readonly memoryBytes: number
}

export class RestorePlan {
  /** A folder comes before the entries that are added to it. */
  readonly placements: Placement[] = []
  /** The paths at which the tree has something else, that are denied, or that have entries with invalid names. */
  readonly skipped = new Set<string>()
  readonly #history: History
  readonly #init: PlanInit
  readonly #versions: Saved[] = []
  /** The destinations of syncs. Their versions stay, because they have the history of other files. */
  readonly #synced = new Set<string>()
  #roomBytes: number
  #endMs = Number.POSITIVE_INFINITY

  constructor(history: History, init: PlanInit) {
    this.#history = history
    this.#init = init
    this.#roomBytes = init.memoryBytes
  }

  /** Finds the versions. @throws {ApiError} `too-large` */
  async collect(): Promise<void> {
    for await (const saved of this.#history.saved.around(this.#init.top)) {
      if (saved.timeMs < this.#init.sinceMs && !saved.isResult) continue
      this.#spend(saved.path)
      if (saved.isResult) this.#synced.add(saved.path)
      else this.#versions.push(saved)
    }
  }

  /** Fills `placements` and `skipped`. @throws {ApiError} `too-large` */
  async compare(): Promise<void> {
    const [history, { top, isRewind }] = [this.#history, this.#init]
    this.#endMs = performance.now() + historyLimits.compareMs
    const order = (a: Saved, b: Saved): number =>
      (isRewind ? -1 : 1) * newestFirst(a, b) || a.path.length - b.path.length
    // The top is its only child, with the empty name.
    const above: Wanted = {}
    for (const saved of this.#versions.sort(order)) {
      const path = isWithin(saved.path, top) ? saved.path : top
      const cid = await history.inside(saved, path).catch((error: unknown) => this.#skipDenied(path, error))
      if (cid !== undefined) await this.#add(above, ['', ...namesBelow(top, path)], path, { saved, cid })
    }
    const wanted = above.children?.get('')
    if (wanted !== undefined)
      await this.#place(wanted, top, await history.folders.at(history.root, namesBelow('/', top)))
  }

  /** Adds an entry that is reached from a folder by these names, unless an earlier version has a file in its way. */
  async #add(folder: Wanted, [name = '', ...rest]: readonly string[], path: string, source: Source): Promise<void> {
    const { folders } = this.#history
    const base = folder.source
    folder.children ??= new Map()
    let wanted = folder.children.get(name)
    if (wanted === undefined) {
      const cid = base && (await folders.at(base.cid, [name]))
      wanted = cid !== undefined ? { source: { saved: base!.saved, cid } } : rest.length === 0 ? { source } : {}
      folder.children.set(name, wanted)
      if (rest.length > 0) this.#spend(name)
    }
    if (rest.length === 0 && wanted.source?.cid === source.cid) return
    wanted.isContested = true
    if (wanted.source !== undefined && !(await this.#mayOpen(path, wanted.source.cid))) return
    if (rest.length > 0) return await this.#add(wanted, rest, path, source)
    if (!(await this.#mayOpen(path, source.cid))) return
    for await (const entry of this.#entries(path, source.cid, [wanted.source?.cid, wanted.last]))
      await this.#add(wanted, [entry.name], childPath(path, entry.name), { saved: source.saved, cid: entry.cid })
    wanted.last = source.cid
  }

  /** @param present - what the tree has at the path once the earlier placements are made */
  async #place({ source, children, isContested }: Wanted, path: string, present: Packed | undefined): Promise<void> {
    const [{ folders }, { isRewind }] = [this.#history, this.#init]
    if (source?.cid !== present) {
      const areFolders =
        (await folders.isFolder(present)) && (source === undefined || (await folders.isFolder(source.cid)))
      if (source !== undefined && this.#isDenied(path, source.cid)) return
      if (areFolders) {
        for await (const { name, cid, others } of source === undefined
          ? []
          : this.#entries(path, source.cid, [present]))
          if (!children?.has(name))
            await this.#place({ source: { saved: source!.saved, cid } }, childPath(path, name), others[0])
      } else if (present !== undefined && !isRewind) return void this.skipped.add(path)
      else {
        // A rewind must find the same versions if it is repeated, or else it would go on to later ones.
        const isNeeded = this.#synced.has(path) || (isRewind && (isContested === true || present !== undefined))
        this.placements.push({ path, source, replaces: present, isTaken: source?.saved.path === path && !isNeeded })
        present = source?.cid
      }
    }
    for (const [name, child] of children ?? [])
      await this.#place(child, childPath(path, name), present && (await folders.at(present, [name])))
  }

  async *#entries(path: string, folder: Packed, others: readonly (Packed | undefined)[]) {
    for await (const entry of this.#history.folders.entries(folder, others))
      if (canName(path, entry.name)) {
        this.#spend(childPath(path, entry.name))
        yield entry
      } else this.skipped.add(path)
  }

  async #mayOpen(path: string, cid: Packed): Promise<boolean> {
    return (await this.#history.folders.isFolder(cid)) && !this.#isDenied(path, cid)
  }

  #isDenied(path: string, cid: Packed): boolean {
    try {
      this.#history.refuse(cid)
      return false
    } catch (error) {
      this.#skipDenied(path, error)
      return true
    }
  }

  #skipDenied(path: string, error: unknown): undefined {
    if (errorCode(error) !== 'denied') throw error
    this.skipped.add(path)
  }

  #spend(path: string): void {
    const { top, memoryBytes } = this.#init
    this.#roomBytes -= costOf(path)
    if (this.#roomBytes >= 0 && performance.now() <= this.#endMs) return
    const limit =
      this.#roomBytes < 0
        ? `about ${Math.floor(memoryBytes / costOf(path))} paths`
        : `${historyLimits.compareMs / 1000} seconds`
    throw new ApiError(
      'too-large',
      `nothing was restored, because the past of ${top} is too large to compare: the limit is ${limit}. Restore its subfolders, or give a later time with --since`
    )
  }
}
