/**
 * Lets the versions of a file follow it when it is renamed (decision 0096). Many programs save a document by renaming
 * it, putting a new file in its place, and deleting the renamed one. So the leader remembers each rename of a file for
 * a minute, and returns the versions to the old name if that has a file again. The stored layout knows no renames.
 */

import { posix } from 'node:path'
import { BoundedMap } from '@quorate/base'
import { unescapeName } from '@quorate/base/byte-names'
import type { CidString } from '@quorate/client/api'
import { EMPTY_FOLDER, type IpfsConnector, type RemovedEntry, type TreeEdit } from '@quorate/ipfs'
import type { ThreadEditor } from '@quorate/ipfs/edit'
import { canName, childPath, isWithin, namesBelow } from './folders.ts'
import { historyLimits } from './history-limits.ts'
import { cleanPath, isOfResults, placeIn, placeOf, versionsOf } from './removed-files.ts'
import { latestOf, pruneAfter, type SaveTimes, saveVersion, timesIn } from './save-versions.ts'

const REMEMBERED = { trees: 256, renames: 32, pathLength: 1024, versions: 400 }

export interface Move {
  readonly from: string
  readonly to: string
}

interface Version {
  readonly path: string
  readonly untilMs: number
  readonly removedAtMs: number
}

/** A version that a rename has put under the new name. A copy comes from a saved folder, which keeps it too. */
type Carried = Omit<Version, 'path'> & { readonly isCopy: boolean }

interface Rename extends Move {
  readonly cid: CidString
  readonly atMs: number
  readonly carried: readonly Carried[]
}

/** The change that has noted a rename may have failed, so each use of it first checks the tree. */
class RecentRenames {
  readonly #byTree = new BoundedMap<string, readonly Rename[]>(REMEMBERED.trees)

  note(tree: string, rename: Rename): void {
    if (Math.max(rename.from.length, rename.to.length) > REMEMBERED.pathLength) return
    const others = this.#byTree.get(tree)?.filter(({ from }) => from !== rename.from) ?? []
    const carried = rename.carried.slice(0, REMEMBERED.versions)
    this.#byTree.set(tree, [...others, { ...rename, carried }].slice(-REMEMBERED.renames))
  }

  /** Returns the recent renames from or to one of these paths. */
  of(tree: string, paths: readonly string[], nowMs: number): Rename[] {
    const recent = this.#byTree.get(tree)?.filter(({ atMs }) => nowMs - atMs <= historyLimits.renameMs) ?? []
    if (recent.length === 0) this.#byTree.delete(tree)
    const clean = new Set(recent.length === 0 ? [] : paths.map(cleanPath))
    return recent.filter(({ from, to }) => clean.has(from) || clean.has(to))
  }
}

const ofPeers = new WeakMap<IpfsConnector, RecentRenames>()

/** Returns the renames that the peer with this connector remembers. They outlast each draft. */
export const recentRenames = (connector: IpfsConnector): RecentRenames =>
  ofPeers.getOrInsertComputed(connector, () => new RecentRenames())

interface Editors {
  readonly files: ThreadEditor
  readonly removed: ThreadEditor
}

/** An editor refuses to look into anything else. */
const isFolder = (editor: ThreadEditor, path: string): Promise<boolean> =>
  editor.linkAt(childPath(path, '_')).then(
    () => true,
    () => false
  )

const foldersAbove = (path: string): string[] =>
  namesBelow('/', path).map((_name, count, names) => `/${names.slice(0, count).join('/')}`)

/** Applies edits, and finds where their moves have put the entries. */
export async function applyWithMoves(
  files: ThreadEditor,
  edits: readonly TreeEdit[]
): Promise<{ replaced: RemovedEntry[]; moves: Move[] }> {
  const [replaced, moves] = [[] as RemovedEntry[][], [] as Move[]]
  let start = 0
  for (const [at, edit] of edits.entries()) {
    if (edit.op !== 'mv') continue
    if (at > start) replaced.push(await files.apply(edits.slice(start, at)))
    start = at
    const [from, path] = [cleanPath(edit.from), cleanPath(edit.path)]
    const into = (folder: string): string => childPath(folder, posix.basename(from))
    const named = edit.path.endsWith('/') || path === '/' ? into(path) : path
    const exists = (await files.linkAt(named).catch(() => undefined)) !== undefined
    const to = exists && (await isFolder(files, named)) ? into(named) : named
    if (to !== from) moves.push({ from, to })
  }
  replaced.push(await files.apply(edits.slice(start)))
  return { replaced: replaced.flat(), moves }
}

/**
 * Moves the versions at and below the old path to the new path, all or none. The results of syncs stay.
 *
 * @returns what must be remembered if a file was renamed
 */
export async function carryVersions(
  { files, removed }: Editors,
  { from, to }: Move,
  atMs: number
): Promise<Rename | undefined> {
  const link = await files.linkAt(to)
  if (link === undefined) return undefined
  const hasEntries = await isFolder(files, to)
  const buckets = (await timesIn(removed, '/')).filter((untilMs) => !isOfResults(untilMs))
  const relocation = new Relocation(removed)
  for (const untilMs of buckets) {
    const paths = new Set(hasEntries ? (await removed.namesAt(`/${untilMs}`)).map(unescapeName) : [from])
    if (hasEntries && removed.isFull) return undefined
    for (const path of paths.values().filter((one) => isWithin(one, from))) {
      const next = to + path.slice(from.length)
      if (!canName(posix.dirname(next), posix.basename(next))) continue
      const [source, target] = [versionsOf({ untilMs, path }), versionsOf({ untilMs, path: next })]
      // This reads no block of the versions.
      if (path !== from && !paths.has(next)) relocation.edits.push({ op: 'mv', from: source, path: target })
      // Renaming many files onto one name must not pile up versions without a limit.
      else if ((await timesIn(removed, target)).length < REMEMBERED.versions)
        for (const removedAtMs of await timesIn(removed, source))
          await relocation.move({ path, untilMs, removedAtMs }, next)
    }
  }
  // A saved folder that cannot be read has no version to offer.
  await copyFromFolders(relocation, removed, buckets, { from, to }, link.cid).catch(() => undefined)
  await relocation.apply()
  return hasEntries ? undefined : { from, to, cid: link.cid, atMs, carried: relocation.carried }
}

/** Copies the versions that the saved folders above a path have, back to the first folder that lacks the path. */
async function copyFromFolders(
  relocation: Relocation,
  removed: ThreadEditor,
  buckets: readonly number[],
  { from, to }: Move,
  present: CidString
): Promise<void> {
  const above: Version[] = []
  for (const untilMs of buckets)
    for (const path of foldersAbove(from))
      for (const removedAtMs of await timesIn(removed, versionsOf({ untilMs, path })))
        above.push({ path, untilMs, removedAtMs })
  let newer = present
  for (const saved of above.sort((a, b) => b.removedAtMs - a.removedAtMs || a.path.length - b.path.length)) {
    const link = removed.isFull ? undefined : await removed.linkAt(placeIn(saved, from))
    if (link === undefined) return
    // A path and a time identify one content, and the saved folder may have other content at the new path.
    if (link.cid !== newer && link.cid !== EMPTY_FOLDER)
      await relocation.put({ ...saved, path: to, removedAtMs: saved.removedAtMs - 1 }, link, {
        place: placeIn(saved, from),
        copyOf: from
      })
    newer = link.cid
  }
}

/**
 * Returns the versions to the old name if that has a file again, unless the renamed file was changed. If the renamed
 * file was deleted, it becomes a version of the old name too.
 *
 * @returns the versions that the limit has dropped
 */
export async function returnVersions(
  { files, removed }: Editors,
  { from, to, cid, atMs, carried }: Rename,
  times: SaveTimes
): Promise<RemovedEntry[]> {
  if ((await files.linkAt(from)) === undefined || (await isFolder(files, from))) return []
  const renamed = await files.linkAt(to)
  const deleted = renamed === undefined ? await latestOf(removed, to, false) : undefined
  if ((renamed ?? deleted)?.cid !== cid || (deleted !== undefined && deleted.atMs < Math.floor(atMs))) return []
  const relocation = new Relocation(removed)
  for (const { isCopy, ...version } of carried)
    if (isCopy) relocation.edits.push({ op: 'rm', path: placeOf({ ...version, path: to }), force: true })
    else await relocation.move({ ...version, path: to }, from)
  await relocation.apply()
  if (deleted === undefined) return []
  const dropped = await saveVersion(removed, { ...deleted, path: from }, times)
  relocation.edits.push({ op: 'rm', path: deleted.place, force: true })
  await relocation.apply()
  return dropped
}

type Link = Omit<RemovedEntry, 'path'>

interface Source {
  readonly place: string
  /** Set for a copy: the old path, whose versions move with it. */
  readonly copyOf?: string
}

/** Collects the edits that give versions another path. Each keeps its expiry, and its time unless that is taken. */
class Relocation {
  readonly edits: TreeEdit[] = []
  readonly carried: Carried[] = []
  readonly #removed: ThreadEditor
  readonly #placed = new Map<string, Link>()
  readonly #pathsByBucket = new Map<number, readonly string[]>()

  constructor(removed: ThreadEditor) {
    this.#removed = removed
  }

  async move(version: Version, path: string): Promise<void> {
    const link = await this.#removed.linkAt(placeOf(version))
    if (link === undefined) return
    await this.put({ ...version, path }, link, { place: placeOf(version) })
    this.edits.push({ op: 'rm', path: placeOf(version), force: true })
  }

  async put(version: Version, link: Link, source: Source): Promise<void> {
    const isCopy = source.copyOf !== undefined
    const [place, { untilMs, removedAtMs }] = [placeOf(version), version]
    const other = this.#placed.get(place) ?? (await this.#removed.linkAt(place))
    if (other?.cid === link.cid) return
    if (other !== undefined || (await this.#isInFolder(version)) || (await this.#containsVersion(version, source)))
      return await this.put({ ...version, removedAtMs: removedAtMs + (isCopy ? -1 : 1) }, link, source)
    this.#placed.set(place, link)
    this.edits.push({ op: 'put', path: place, ...link, parents: true })
    this.carried.push({ untilMs, removedAtMs, isCopy })
  }

  /** Whether a folder above has a version of the same time with this path. A path and a time identify one content. */
  async #isInFolder(version: Version): Promise<boolean> {
    for (const path of foldersAbove(version.path))
      if (await this.#removed.linkAt(placeIn({ ...version, path }, version.path)).catch(() => undefined)) return true
    return false
  }

  /** Whether the version is a folder with a path that has a version of the same time. */
  async #containsVersion(version: Version, { place, copyOf }: Source): Promise<boolean> {
    const [removed, { untilMs }] = [this.#removed, version]
    if (!(await isFolder(removed, place))) return false
    if (!this.#pathsByBucket.has(untilMs))
      this.#pathsByBucket.set(untilMs, (await removed.namesAt(`/${untilMs}`)).map(unescapeName))
    const has = (at: string): Promise<unknown> => removed.linkAt(at).catch(() => undefined)
    for (const top of copyOf === undefined ? [version.path] : [version.path, copyOf])
      for (const path of this.#pathsByBucket.get(untilMs)!.filter((one) => one !== top && isWithin(one, top)))
        if ((await has(placeOf({ ...version, path }))) && (await has(place + path.slice(top.length)))) return true
    return false
  }

  async apply(): Promise<void> {
    const edits = this.edits.splice(0)
    if (edits.length === 0) return
    await this.#removed.apply(edits)
    const removals = edits.filter(({ op }) => op === 'rm')
    await pruneAfter(this.#removed, removals)
  }
}
