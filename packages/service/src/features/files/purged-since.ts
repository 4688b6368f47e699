/**
 * Judges an older version of a tree by the list of purged files, for a rollback (decision 0096). A file is `purged`
 * only if an entry has both its path and its content. If an entry has only one of them, the file may have been moved or
 * changed before it was purged, or may be another file. It is then `doubtful`, and the admin decides.
 */

import { TreeEditError } from '@quorate/ipfs'
import { isEmptyBlock, unpackCid } from '@quorate/ipfs/dag'
import { canName, childPath, type Folders, type Packed } from './folders.ts'
import { costOf, historyLimits } from './history-limits.ts'
import { keys, type Marks, marksOf, type PurgedEntry, type PurgedFiles, versionMarks } from './purged-files.ts'
import { placeIn, type Saved } from './removed-files.ts'

export interface Finding {
  /** With `isRemoved`, it is a place in the folder of removed files. */
  readonly path: string
  readonly isRemoved: boolean
  readonly reason: 'purged' | 'doubtful'
}

export interface Judgement {
  /** A doubtful folder may be followed by purged entries in it. */
  readonly findings: readonly Finding[]
  /** Whether files may have been purged that no finding names. */
  readonly isUnrecorded: boolean
}

interface Visited {
  readonly findings: readonly Omit<Finding, 'isRemoved'>[]
  /** Whether the entry has a file that no finding covers. */
  readonly isOpen: boolean
}

const UNJUDGED: Visited = { findings: [], isOpen: true }
const OVERFLOW = new RangeError('there are too many findings')

/**
 * @param older - the root of the version, the time at which it was made, and its past
 * @param hasExpired - whether a time has passed. What expires anyway raises no doubt
 */
export async function purgedSince(
  folders: Folders,
  older: { readonly root: Packed; readonly timestampMs: number; readonly past: readonly Saved[] },
  purged: PurgedFiles,
  hasExpired: (untilMs: number) => boolean
): Promise<Judgement> {
  const timeMs = older.timestampMs + 1
  const judge = new Judge(folders, purged, timeMs)
  const findings: Finding[] = []
  let isUnrecorded = purged.forgottenMs >= timeMs
  // The first pass learns which content comes back.
  for (const isFirst of [true, false]) {
    judge.begin(historyLimits.leftOutBytes.files)
    const found = await judge.walk('/', older.root, timeMs, true)
    if (isFirst && found?.length !== 0) continue
    isUnrecorded ||= found === undefined || judge.hasUnlisted(timeMs)
    for (const finding of found ?? []) findings.push({ ...finding, isRemoved: false })
    break
  }

  judge.begin(historyLimits.leftOutBytes.removed)
  const ofPast: Finding[] = []
  // In this order, a folder without findings has none in a later version either.
  for (const saved of older.past.toSorted((a, b) => a.timeMs - b.timeMs)) {
    const found = await judge.walkSaved(saved)
    if (found === undefined)
      return { findings: [...findings, { path: '/', isRemoved: true, reason: 'doubtful' }], isUnrecorded }
    // The purge has not seen an entry that had left the past by then, and the entry may have the same files anywhere.
    isUnrecorded ||= found[0]?.path !== saved.path && !hasExpired(saved.untilMs) && judge.mayHaveUnlisted(saved)
    for (const { path, reason } of found)
      if (reason === 'purged' || saved.isResult || !hasExpired(saved.untilMs))
        ofPast.push({ path: placeIn(saved, path), isRemoved: true, reason })
  }
  return { findings: [...findings, ...ofPast], isUnrecorded }
}

class Judge {
  readonly #folders: Folders
  readonly #forgottenMs: number
  readonly #newestMs: number
  readonly #byKey: ReadonlyMap<number, readonly PurgedEntry[]>
  readonly #byMark: ReadonlyMap<number, readonly PurgedEntry[]>
  /** The entries of unlisted folders that the version has as they were purged. No other file was moved into them. */
  readonly #explained = new Set<PurgedEntry>()
  /** The entries of the unlisted folders that were purged after the version was made. */
  readonly #unlistedSince: readonly PurgedEntry[]
  /** The marks `copy` of the content that comes back, as far as the list has them. */
  readonly #returning = new Set<number>()
  /** The first path of each folder, and the result of judging it there if that had no findings. */
  readonly #visited = new Map<Packed, { readonly path: string; clean?: Visited }>()
  #repeats = 0
  #roomBytes = 0

  constructor(folders: Folders, { forgottenMs, entries }: PurgedFiles, sinceMs: number) {
    this.#folders = folders
    this.#forgottenMs = forgottenMs
    this.#newestMs = Math.max(0, ...entries.map(([, , timeMs]) => timeMs))
    this.#byKey = Map.groupBy(entries, ([key]) => key)
    this.#byMark = Map.groupBy(entries, ([, mark]) => mark)
    // An unlisted folder has the time of its removal. Its entry `cut` has the same mark, and the time of the purge.
    const isSince = ([, mark]: PurgedEntry): boolean => this.#byMark.get(mark)!.some((entry) => entry[2] >= sinceMs)
    this.#unlistedSince = this.#withKey(keys.unlisted, 0).filter(isSince)
  }

  /** Begins a pass, whose findings may take this many bytes. */
  begin(roomBytes: number): void {
    this.#visited.clear()
    this.#repeats = 0
    this.#roomBytes = roomBytes
  }

  /** Whether a folder was purged whose files have no entries, and that the version does not have as it was then. */
  hasUnlisted(timeMs: number): boolean {
    return this.#withKey(keys.unlisted, timeMs).some((entry) => !this.#explained.has(entry))
  }

  /** Whether a saved entry is old enough to have files of a folder that was purged since, without entries for them. */
  mayHaveUnlisted({ removedAtMs }: Saved): boolean {
    return this.#unlistedSince.some((entry) => entry[2] >= removedAtMs)
  }

  /** Whether such a folder was at this path, at this time or later. */
  #wasUnlistedAt(path: string, timeMs: number): boolean {
    const cuts = this.#withKey(keys.cut(path), timeMs)
    return cuts.some(([, mark]) => this.#unlistedSince.some((entry) => entry[1] === mark && entry[2] >= timeMs))
  }

  /** Returns undefined if a limit is reached. */
  async walk(path: string, cid: Packed, timeMs: number, isLive: boolean): Promise<Visited['findings'] | undefined> {
    if (timeMs > this.#newestMs) return []
    try {
      return (await this.#visit(path, cid, timeMs, isLive, false)).findings
    } catch (error) {
      if (error === OVERFLOW) return undefined
      throw error
    }
  }

  async walkSaved(saved: Saved): Promise<Visited['findings'] | undefined> {
    const { path, packed, timeMs, removedAtMs, isResult } = saved
    const marks = this.#withKey(keys.version(saved), 0).map(([, mark]) => mark)
    const isPurged = marks.includes(versionMarks[isResult ? 'result' : 'version'])
    const inner = isPurged ? [] : await this.walk(path, packed, timeMs, false)
    if (inner === undefined) return undefined
    const isCertain = inner.filter(({ reason }) => reason === 'purged')
    const isDoubtful =
      (marks.includes(versionMarks.unsure) || removedAtMs <= this.#forgottenMs) && inner[0]?.path !== path
    const own = { path, reason: isPurged ? 'purged' : 'doubtful' } as const
    const findings = isPurged || isDoubtful ? [own, ...isCertain] : inner
    // A place is longer than its path.
    this.#roomBytes -= findings.length * path.length + (findings === inner ? 0 : costOf(path))
    return this.#roomBytes < 0 ? undefined : findings
  }

  #withKey(key: number, timeMs: number): PurgedEntry[] {
    return this.#byKey.get(key)?.filter((entry) => entry[2] >= timeMs) ?? []
  }

  /** @param isLive - whether the entry is among the version's files, and not in its past */
  async #visit(path: string, cid: Packed, timeMs: number, isLive: boolean, isRepeat: boolean): Promise<Visited> {
    const first = this.#visited.get(cid)
    if (first?.path === path && first.clean !== undefined) return first.clean
    if (isRepeat && ++this.#repeats > historyLimits.repeatedEntries) throw OVERFLOW
    const marks = marksOf(cid)
    // The result of a sync is a millisecond later than the version that it has replaced, and shares files with it.
    const sharedMs = isLive ? timeMs : timeMs - 1
    const exact = this.#withKey(keys.removal(path), sharedMs).filter(
      ([, mark]) => mark === marks.last || mark === marks.copy || mark === marks.unsure
    )
    const isCut = this.#withKey(keys.cut(path), timeMs).some(([, mark]) => mark === marks.cut)
    if (isLive && (isCut || exact.length > 0))
      for (const entry of this.#withKey(keys.unlisted, timeMs)) if (entry[1] === marks.cut) this.#explained.add(entry)
    // If the purge has left the content in the tree, a rollback must not delete its last copy.
    const mayDropCopy = !isLive || this.#returning.has(marks.copy)
    if ((isCut && !isLive) || exact.some(([, mark]) => mark === marks.last || (mark === marks.copy && mayDropCopy)))
      return this.#found(path, 'purged')

    const isSuspect =
      this.#withKey(keys.removal(path), timeMs).length > 0 ||
      this.#mayHaveMoved(cid, marks, timeMs) ||
      (!isLive && this.#wasUnlistedAt(path, sharedMs))
    const inner = await this.#visitEntries(path, cid, timeMs, isLive, isRepeat || (first?.path ?? path) !== path)
    const certain = inner.findings.filter(({ reason }) => reason === 'purged')
    if (isCut && !inner.isOpen && certain.length === inner.findings.length) return this.#found(path, 'purged')
    if ((isCut && certain.length === 0) || ((isCut || isSuspect) && inner.isOpen))
      return this.#found(path, 'doubtful', certain)
    if (inner.findings.length > 0) return inner
    if (isLive && this.#byMark.has(marks.copy)) this.#returning.add(marks.copy)
    const visited = this.#visited.get(cid)
    if (visited?.path === path) visited.clean = inner
    return inner
  }

  async #visitEntries(path: string, cid: Packed, timeMs: number, isLive: boolean, isRepeat: boolean): Promise<Visited> {
    if (!(await this.#folders.isFolder(cid))) return UNJUDGED
    if (!this.#visited.has(cid)) this.#visited.set(cid, { path })
    const findings: Visited['findings'][] = []
    let isOpen = false
    try {
      for await (const { name, cid: inner } of this.#folders.entries(cid)) {
        const found = canName(path, name)
          ? await this.#visit(childPath(path, name), inner, timeMs, isLive, isRepeat)
          : UNJUDGED
        if (found.findings.length > 0) findings.push(found.findings)
        isOpen ||= found.isOpen
      }
    } catch (error) {
      if (!(error instanceof TreeEditError)) throw error
      // The folder is hostile, or has lost a shard. In the second case, the rollback leaves it out as damaged.
      return this.#found(path, 'doubtful')
    }
    return { findings: findings.flat(), isOpen }
  }

  /** Whether the same content was purged at another path, and has not stayed in the tree. */
  #mayHaveMoved(cid: Packed, { last, unsure }: Marks, timeMs: number): boolean {
    const entries = [...(this.#byMark.get(last) ?? []), ...(this.#byMark.get(unsure) ?? [])]
    return entries.some((entry) => entry[2] >= timeMs) && !isEmptyBlock(unpackCid(cid))
  }

  #found(path: string, reason: Finding['reason'], inner: Visited['findings'] = []): Visited {
    this.#roomBytes -= costOf(path) / 2
    if (this.#roomBytes < 0) throw OVERFLOW
    return { findings: [{ path, reason }, ...inner], isOpen: false }
  }
}
