/**
 * What the answers of `files removed`, `files purge` and `files rollback` must say about a state of the reference,
 * and which versions may give way.
 */

import type { PurgedFiles, TreeRollback } from '@quorate/client'
import { at, type File, filesOf, isFolder, isSame, isWithin, lacks, type Node, relative, textOf } from './nodes.ts'
import { inside, nameOf, type Purge, type PurgedFile, type Reference, type Saved } from './reference.ts'

export class Broken extends Error {
  readonly kind: string

  constructor(kind: string, message: string) {
    super(`${kind}: ${message}`)
    this.kind = kind
  }
}

export function demand(isMet: boolean, kind: string, message: () => string): asserts isMet {
  if (!isMet) throw new Broken(kind, message())
}

export interface Row {
  readonly path: string
  readonly node: Node
  readonly removedAtMs: number
  readonly untilMs: number
  readonly isCutOff?: boolean | undefined
}

/** Returns the saved entry from which a row comes. A row from the result of a sync is one millisecond later. */
export const sourceOf = ({ past }: Reference, { path, node, removedAtMs }: Row): Saved | undefined =>
  past.find((saved) => saved.atMs + Number(saved.isResult) === removedAtMs && isSame(inside(saved, path), node))

/** @param mayCutOff - whether the limits are so low that a list may be cut off */
export function checkList(reference: Reference, top: string, rows: readonly Row[], mayCutOff: boolean): void {
  const { tree, past } = reference
  const isVersion = (row: Row): boolean =>
    past.some(({ isResult, path, atMs }) => !isResult && path === row.path && atMs === row.removedAtMs)
  for (const row of rows) {
    const about = () => `${row.path} of ${row.removedAtMs} with ${textOf(row.node)}`
    demand(isWithin(row.path, top) && row.untilMs === sourceOf(reference, row)?.untilMs, 'false-row', about)
    demand(isVersion(row) || !isSame(row.node, at(tree, row.path)), 'row-of-present-file', about)
    demand(mayCutOff || !row.isCutOff, 'cut-off', about)
    const twins = rows.filter(({ path, removedAtMs }) => path === row.path && removedAtMs === row.removedAtMs)
    demand(twins.length === 1, 'repeated-row', about)
  }
  for (const saved of past) {
    const isListed = rows.some(({ path, removedAtMs }) => path === saved.path && removedAtMs === saved.atMs)
    demand(isListed || saved.isResult || !isWithin(saved.path, top), 'unlisted-version', () => nameOf(saved))
    for (const [path, file] of filesOf(saved.node, saved.path)) {
      if (!isWithin(path, top) || !lacks(tree, path, file)) continue
      // The row of a synced folder that still exists does not tell anybody which files it has lost.
      const isSynced = (row: Row): boolean =>
        isFolder(at(tree, row.path)) && (row.path === top || past.some((one) => one.isResult && one.path === row.path))
      const covers = (row: Row): boolean =>
        isWithin(path, row.path) &&
        isSame(at(row.node, relative(row.path, path)), file) &&
        (row.path === path || row.isCutOff === true || !isSynced(row))
      demand(rows.some(covers), 'unlisted-file', () => `${path} with ${textOf(file)} in ${nameOf(saved)}`)
    }
  }
}

/** Call it with the state after the purge. `shares` has the path and the content of each share. */
export function checkPurge(
  { tree, past }: Reference,
  { files }: Purge,
  shares: readonly (readonly [string, Node])[],
  { purged, elsewhere = [], isCutOff }: Pick<PurgedFiles, 'purged' | 'elsewhere' | 'isCutOff'>,
  mayCutOff: boolean
): void {
  demand(purged > 0 || files.length === 0 || isCutOff === true, 'uncounted', () => `${files[0]!.path} was purged`)
  demand(mayCutOff || !isCutOff, 'cut-off', () => 'the search of the purge')
  const isPurged = ([, { content }]: [string, File]) => content !== '' && files.some((file) => file.content === content)
  const staying = {
    tree: filesOf(tree, '/'),
    past: past.flatMap(({ node, path }) => filesOf(node, path)).filter(([path, file]) => lacks(tree, path, file)),
    share: shares.flatMap(([path, node]) => filesOf(node, path))
  }
  for (const [where, all] of Object.entries(staying))
    for (const [path] of isCutOff ? [] : all.filter(isPurged)) {
      const isNamed = elsewhere.some((place) => place.where === where && isWithin(path, place.path))
      demand(isNamed, 'unnamed-copy', () => `the ${where} has purged content at ${path}`)
    }
  for (const { where, path } of elsewhere) {
    const nodes = { tree: [at(tree, path)], past: past.map((saved) => inside(saved, path)), share: [] }[where]
    const isTrue = nodes.some(isFolder) || staying[where].filter(isPurged).some(([inner]) => isWithin(inner, path))
    demand(isTrue || where === 'share', 'false-copy', () => `the ${where} has no purged content at ${path}`)
  }
}

/**
 * Judges the versions that have given way for a size and a number of versions. Call it with the state afterwards.
 *
 * @param sortedVersions - in a bucket with more entries than this, any order is allowed
 */
export function checkGivingWay(
  { tree, past }: Reference,
  gone: readonly Saved[],
  { bytes, count }: { readonly bytes: number; readonly count: number },
  sizeOf: (saved: Saved) => number,
  sortedVersions: number
): void {
  const left = past.filter(({ isSoft }) => isSoft)
  const sum = (list: readonly Saved[]): number => list.reduce((total, saved) => total + sizeOf(saved), 0)
  const isEnough = sum(gone) >= bytes && gone.length >= count
  demand(isEnough || left.length === 0, 'frees-too-little', () => `${sum(gone)} of ${bytes} bytes`)

  /** The result of a sync that the tree still has takes no room, so it goes last. */
  const isPresent = ({ isResult, path, node }: Saved): boolean => isResult && isSame(node, at(tree, path))
  const isSorted = ({ untilMs }: Saved): boolean =>
    [...gone, ...left].filter((one) => one.untilMs === untilMs).length <= sortedVersions
  const isOlder = (a: Saved, b: Saved): boolean => {
    if (isPresent(a) || isPresent(b)) return !isPresent(a)
    if (a.untilMs === b.untilMs) return isSorted(a) && a.atMs + Number(a.isResult) < b.atMs + Number(b.isResult)
    // A result is as old as its bucket, because it moves on for as long as the tree has it.
    return a.isResult || b.isResult ? a.untilMs < b.untilMs : a.atMs < b.atMs
  }
  for (const saved of gone) {
    const older = left.find((one) => isOlder(one, saved))
    demand(older === undefined, 'not-oldest-first', () => `${nameOf(saved)} has gone before ${nameOf(older!)}`)
  }

  const removed = gone.filter((saved) => !isPresent(saved))
  const newest = gone.filter((saved) => !gone.some((one) => isOlder(saved, one)))
  const withoutLast = sum(removed) - Math.max(0, ...newest.filter((saved) => !isPresent(saved)).map(sizeOf))
  const countWithoutLast = removed.length - Number(removed.length === gone.length)
  demand(
    withoutLast < bytes || countWithoutLast < count,
    'frees-too-much',
    () => `[${gone.map(nameOf)}] have gone for ${bytes} bytes`
  )
}

/** The version of a holder that was stopped, without the files that were erased since. */
export interface Older {
  readonly atMs: number
  readonly tree: Node
  readonly past: readonly Saved[]
}

/**
 * Judges a rollback in which the admin has kept, or has dropped, all doubtful files.
 *
 * @param after - the tree and its past as they have come back
 * @param isExact - whether the limits are so high that every purged file is recorded
 */
export function checkRollback(
  { purges, nowMs }: Reference,
  older: Older,
  after: Omit<Older, 'atMs'>,
  { leftOut, doubtful = [], isUnrecorded }: TreeRollback,
  isDropping: boolean,
  isExact: boolean
): void {
  const later = purges.filter(({ atMs }) => atMs > older.atMs)
  const purged = later.flatMap(({ files }) => files)
  const isDoubted = (path: string, isRemoved: boolean): boolean =>
    doubtful.some((doubt) => doubt.isRemoved === isRemoved && isWithin(path, doubt.path))
  demand(!isExact || !isUnrecorded, 'needless-doubt', () => 'purged files are said to be unrecorded')

  /** Whether this file was purged, at its path or after a move or an append, and the tree kept no copy of it. */
  const wasPurged = (path: string, file: File, one: PurgedFile): boolean =>
    one.path === path
      ? one.content === file.content || (one.id === file.id && !one.wasAlive && !one.from.isResult)
      : one.content === file.content && one.id === file.id && file.content !== '' && !one.hadCopy && isRemoved(one)
  /** Whether a removal has saved the file. The newest saved folder with a file that was moved away is a result. */
  const isRemoved = ({ path, content, from }: PurgedFile): boolean =>
    !from.isResult &&
    !purged.some(
      (one) => one.path === path && one.content === content && one.from.isResult && one.from.atMs >= from.atMs
    )

  for (const [path, file] of filesOf(older.tree, '/')) {
    const about = () => `${path} with ${textOf(file)}`
    const [isBack, isInDoubt] = [isSame(at(after.tree, path), file), isDoubted(path, false)]
    const isLeftOut = leftOut.some((one) => isWithin(path, one.path))
    demand(isBack === !(isLeftOut || (isInDoubt && isDropping)), 'plan-differs', about)
    const exact = purged.filter((one) => one.path === path && one.content === file.content)
    if (isLeftOut) {
      demand(exact.length > 0, 'lost-unpurged', about)
      const isReturning = filesOf(after.tree, '/').some(([, { content }]) => content === file.content)
      const mayGo = ({ hadCopy }: PurgedFile): boolean => !hadCopy || isReturning || isDropping || file.content === ''
      demand(exact.some(mayGo), 'lost-last-copy', about)
      continue
    }
    const since = purged.filter((one) => one.from.atMs > older.atMs && (exact.includes(one) || isRemoved(one)))
    const isMissed = since.some((one) => wasPurged(path, file, one))
    demand(!isMissed || isInDoubt || isUnrecorded === true, 'purged-file-returns', about)
    if (!isExact || !isInDoubt) continue
    const isCertain = since.some((one) => exact.includes(one) && isRemoved(one) && !one.hadCopy)
    const isRelated = (one: PurgedFile): boolean =>
      isWithin(one.path, path) || isWithin(path, one.path) || (one.content === file.content && !one.hadCopy)
    demand(!isCertain && purged.some(isRelated), 'needless-doubt', about)
  }

  for (const saved of older.past) {
    const back = after.past.find((one) => nameOf(one) === nameOf(saved))
    const isIn = (list: readonly Saved[]): boolean => list.some((one) => nameOf(one) === nameOf(saved))
    const isWhole = later.some(({ whole }) => isIn(whole))
    const isExcused = (path: string): boolean =>
      isDoubted(path, true) || isUnrecorded === true || saved.untilMs <= nowMs
    demand(!isWhole || back === undefined || isExcused(saved.path), 'purged-version-returns', () => nameOf(saved))
    for (const [path, file] of isWhole ? [] : filesOf(saved.node, saved.path)) {
      const about = () => `${path} with ${textOf(file)} in ${nameOf(saved)}`
      const isBack = back !== undefined && isSame(inside(back, path), file)
      const isSameFile = (one: PurgedFile): boolean => one.path === path && one.content === file.content
      const mayGo = purges.some(
        ({ atMs, files, whole }) => atMs > saved.atMs && (files.some(isSameFile) || isIn(whole))
      )
      demand(isBack || mayGo || (isDropping && isDoubted(path, true)), 'lost-from-past', about)
      // A purge leaves a moved file in the saved folders that have it at its earlier path, and says so.
      const mustGo = later.some(({ files, left }) =>
        files.some((one) => one.from.atMs >= saved.atMs && (isIn(left) ? isSameFile(one) : wasPurged(path, file, one)))
      )
      demand(!isBack || !mustGo || isExcused(path), 'purged-file-returns-to-past', about)
    }
  }
}
