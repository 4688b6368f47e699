/**
 * Purges the past of a tree at or below a path. What is saved there is deleted as a whole, except for the result of a
 * sync that the tree still has. The saved folders above the path lose the entries that the tree lacks, and keep the
 * others. Before that, a survey finds what the purge takes, for the list of purged files and for the caller.
 */

import { BoundedMap, Deadline } from '@quorate/base'
import type { Share } from '@quorate/client'
import type { PurgedFiles } from '@quorate/client/api'
import { isEmptyBlock, unpackCid } from '@quorate/ipfs/dag'
import { clusterClock } from '@quorate/rules'
import type { Change } from './change.ts'
import { ContentSearch } from './content-search.ts'
import { cutInSteps } from './cut-in-steps.ts'
import { canName, childPath, type Folders, isWithin, namesBelow, type Packed } from './folders.ts'
import type { History } from './history.ts'
import { costOf, historyLimits } from './history-limits.ts'
import { keys, marksOf, type PurgedEntry, versionMarks } from './purged-files.ts'
import { newestFirst, placeIn, placeOf, type Saved } from './removed-files.ts'

export interface PurgeComponents {
  /** Opens the same version of the tree at each call. With `isBrief`, it neither stores blocks nor waits for long. */
  open(signal: AbortSignal, isBrief: boolean): History
  shares(signal: AbortSignal): AsyncIterable<Share>
  send(change: Change): Promise<unknown>
  readonly memoryBytes: number
}

interface Item {
  readonly path: string
  readonly cid: Packed
}

/** It names each version that it deletes, so files that are removed meanwhile are kept. */
export async function purge(
  parts: PurgeComponents,
  top: string,
  signal: AbortSignal
): Promise<Pick<PurgedFiles, 'purged' | 'elsewhere' | 'isCutOff'>> {
  using deadline = new Deadline(historyLimits.compareMs, signal)
  const brief = parts.open(deadline.signal, true)
  const survey = new Survey(brief, top, parts.memoryBytes)
  const { search } = survey
  await survey.run().catch(() => signal.throwIfAborted())
  await search.run(parts.shares(deadline.signal)).catch(() => signal.throwIfAborted())

  const history = parts.open(signal, false)
  const differences = new Differences(history.folders, parts.memoryBytes)
  let [count, hasCut] = [survey.innerCount, false]
  async function* places(): AsyncGenerator<string> {
    for await (const saved of history.saved.around(top))
      if (isWithin(saved.path, top)) {
        if (saved.isResult && saved.packed === (await history.present(saved.path))) continue
        count += Number(!saved.isResult)
        yield placeOf(saved)
      } else
        for await (const { path } of differences.of(saved, top, history.root)) {
          hasCut = true
          yield placeIn(saved, path)
        }
  }
  let purged = survey.entries()
  await cutInSteps(places(), async (removed) => {
    await parts.send({ removed, purged })
    purged = []
  })
  return {
    purged: Math.max(count, Number(hasCut)),
    elsewhere: search.places,
    ...(!(survey.isComplete && search.isComplete) && { isCutOff: true })
  }
}

/** Finds the entries of saved folders that the tree lacks. */
class Differences {
  readonly #folders: Folders
  /** Pairs of a saved and a present folder without such entries. A hostile tree may have billions of paths to them. */
  readonly #covered: BoundedMap<string, true>

  constructor(folders: Folders, memoryBytes: number) {
    this.#folders = folders
    this.#covered = new BoundedMap(Math.ceil(memoryBytes / 4 / costOf('')))
  }

  /**
   * Yields the outermost entries at or below `top` that a saved entry has, and that the tree lacks.
   *
   * @param isNew - returns false for an entry that need not be compared
   */
  async *of(saved: Saved, top: string, root: Packed, isNew = (_item: Item) => true): AsyncGenerator<Item> {
    const path = isWithin(saved.path, top) ? saved.path : top
    const cid = await this.#folders.at(saved.packed, namesBelow(saved.path, path))
    if (cid !== undefined) yield* this.#below({ path, cid }, await this.#folders.at(root, namesBelow('/', path)), isNew)
  }

  /** @returns whether the tree has all of the item */
  async *#below(
    item: Item,
    present: Packed | undefined,
    isNew: (item: Item) => boolean
  ): AsyncGenerator<Item, boolean> {
    const [folders, { path, cid }] = [this.#folders, item]
    if (cid === present || (present !== undefined && this.#covered.has(cid + present))) return true
    if (!isNew(item)) return false
    let isWhole = present === undefined || !(await folders.isFolder(cid)) || !(await folders.isFolder(present))
    let isCovered = true
    for await (const { name, cid: inner, others } of isWhole ? [] : folders.entries(cid, [present])) {
      isWhole = !canName(path, name)
      if (isWhole) break
      if (!(yield* this.#below({ path: childPath(path, name), cid: inner }, others[0], isNew))) isCovered = false
    }
    if (isWhole) yield item
    else if (isCovered) this.#covered.set(cid + present, true)
    return isCovered && !isWhole
  }
}

/** A purged file, or a folder whose files are too many to record, with the time at which it was removed. */
interface Removal extends Item {
  readonly timeMs: number
  /** The CIDs of its files. Undefined if they are not all known. */
  readonly files: readonly Packed[] | undefined
}

/** Finds what a purge takes. Its memory and time are limited, and it must not fail the purge. */
class Survey {
  readonly search: ContentSearch
  /** The number of purged entries that are no removed versions of their own. */
  innerCount = 0
  isComplete = true
  readonly #history: History
  readonly #top: string
  readonly #differences: Differences
  readonly #nowMs = Math.floor(clusterClock.now())
  readonly #seen = new Set<string>()
  readonly #entries: PurgedEntry[] = []
  readonly #removals: Removal[] = []
  readonly #unlisted: Removal[] = []
  #roomBytes: number
  #recordable = historyLimits.recordedFiles
  /** Whether the entries tell of everything that is purged. */
  #isRecorded = false

  constructor(history: History, top: string, memoryBytes: number) {
    this.#history = history
    this.#top = top
    this.#roomBytes = memoryBytes
    this.#differences = new Differences(history.folders, memoryBytes)
    this.search = new ContentSearch(history, top, memoryBytes)
  }

  async run(): Promise<void> {
    const [history, top] = [this.#history, this.#top]
    const all: Saved[] = []
    try {
      for await (const saved of history.saved.around(top)) {
        if (saved.isResult && saved.packed === (await history.present(saved.path))) continue
        this.#spend(saved.path)
        all.push(saved)
        const mark = versionMarks[saved.isResult ? 'result' : 'version']
        if (isWithin(saved.path, top)) this.#entries.push([keys.version(saved), mark, saved.timeMs])
      }
      // The newest saved entry that contains a file shows how the file left the tree. If that entry is the result of a
      // sync, the file was not removed, but moved or changed in place.
      for (const saved of all.sort(newestFirst))
        for await (const item of this.#differences.of(saved, top, history.root, this.#isNew))
          await this.#take(saved, item)
      this.#isRecorded = true
    } finally {
      this.isComplete &&= this.#isRecorded
    }
  }

  /** Returns the entries for the list of purged files. Call it after the search. */
  entries(): PurgedEntry[] {
    const removals = this.#removals.map(({ path, cid, timeMs, files }): PurgedEntry => {
      const marks = marksOf(cid)
      const isCopy = (files ?? [cid]).some((file) => this.search.isInTree(file))
      const isLast = files !== undefined && this.search.hasSearchedTree
      return [keys.removal(path), isCopy ? marks.copy : isLast ? marks.last : marks.unsure, timeMs]
    })
    // No file was lost with a folder whose content the tree still has.
    const unlisted = this.#unlisted
      .filter(({ files }) => files?.every((file) => this.search.isInTree(file)) !== true)
      .map(({ cid, timeMs }): PurgedEntry => [keys.unlisted, marksOf(cid).cut, timeMs])
    const all = [...this.#entries, ...removals, ...unlisted].sort((a, b) => b[2] - a[2])
    if (this.#isRecorded && all.length <= historyLimits.purgedEntries) return all
    return [[keys.unlisted, 0, this.#nowMs], ...all.slice(0, historyLimits.purgedEntries - 1)]
  }

  async #take(saved: Saved, item: Item): Promise<void> {
    const { path, cid } = item
    const { timeMs } = saved
    const isVersion = !saved.isResult && path === saved.path
    const isFolder = await this.#history.folders.isFolder(cid)
    if (saved.isResult || !isWithin(saved.path, this.#top)) this.innerCount++
    if (isFolder || !isVersion) this.#noteCut(item)
    const files = await this.#filesOf(item)
    const isListed = files !== undefined && (!isFolder || files.length <= this.#recordable)
    if (!isListed) {
      const whole = { ...item, timeMs: saved.isResult ? this.#nowMs : timeMs, files: files?.map((file) => file.cid) }
      this.#unlisted.push(whole)
      if (!saved.isResult) this.#removals.push(whole)
      return
    }
    if (isFolder) this.#recordable -= files.length
    for (const file of files)
      if (!saved.isResult) this.#removals.push({ ...file, timeMs, files: [file.cid] })
      else if (isFolder) this.#noteCut(file)
  }

  #noteCut({ path, cid }: Item): void {
    this.#entries.push([keys.cut(path), marksOf(cid).cut, this.#nowMs])
  }

  /** Returns the files of an entry that were not seen before, or undefined if they would take half the room left. */
  async #filesOf(top: Item): Promise<Item[] | undefined> {
    const { folders } = this.#history
    const [files, leastBytes] = [[] as Item[], this.#roomBytes / 2]
    const visit = async (item: Item): Promise<boolean> => {
      if (!isEmptyBlock(unpackCid(item.cid))) this.search.add(item.cid)
      if (!(await folders.isFolder(item.cid))) files.push(item)
      for await (const { name, cid } of folders.entries(item.cid)) {
        const inner = { path: childPath(item.path, name), cid }
        if (this.#roomBytes < leastBytes || (this.#isNew(inner) && !(await visit(inner)))) return false
      }
      return true
    }
    if (await visit(top)) return files
    this.isComplete = false
    return undefined
  }

  readonly #isNew = ({ path, cid }: Item): boolean => {
    if (this.#seen.has(cid + path)) return false
    this.#spend(path)
    this.#seen.add(cid + path)
    return true
  }

  #spend(path: string): void {
    this.#roomBytes -= costOf(path)
    if (this.#roomBytes < 0) throw new RangeError('the purge is too large for its survey')
  }
}
