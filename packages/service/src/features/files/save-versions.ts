/** Saves removed files and the results of syncs in the draft of a tree, in the layout of `removed-files.ts`. */

import { unescapeName } from '@quorate/base/byte-names'
import type { CidString } from '@quorate/client/api'
import { EMPTY_FOLDER, type RemovedEntry, type TreeEdit } from '@quorate/ipfs'
import { splitPath, type ThreadEditor } from '@quorate/ipfs/edit'
import { isWithin } from './folders.ts'
import { historyLimits } from './history-limits.ts'
import { BUCKETS, isOfResults, MAX_PATH_BYTES, RESULTS_MARK, SOFT_MARK_MS, versionsOf } from './removed-files.ts'

const MIN_BUCKET_MS = 1000

export interface SaveTimes {
  readonly nowMs: number
  /** The earliest time at which a version may be deleted. */
  readonly untilMs: number
  readonly keepMs: number
  readonly givesWay?: boolean | undefined
}

function bucketOf({ untilMs, keepMs, givesWay }: SaveTimes): number {
  const bucketMs = Math.max(MIN_BUCKET_MS, Math.ceil(keepMs / BUCKETS))
  return Math.ceil(untilMs / bucketMs) * bucketMs + (givesWay ? SOFT_MARK_MS : 0)
}

const resultsOf = (path: string, times: SaveTimes): string =>
  versionsOf({ untilMs: bucketOf(times) + RESULTS_MARK, path })

export async function timesIn(removed: ThreadEditor, folder: string): Promise<number[]> {
  const names = (await removed.linkAt(folder)) === undefined ? [] : await removed.namesAt(folder)
  return names.map(Number).sort((a, b) => a - b)
}

/**
 * Saves a version of a path, and drops an older one if it is beyond the limit.
 *
 * @returns the dropped versions
 */
export async function saveVersion(
  removed: ThreadEditor,
  { path, cid, dagBytes }: RemovedEntry,
  times: SaveTimes
): Promise<RemovedEntry[]> {
  const folder = versionsOf({ untilMs: bucketOf(times), path })
  const all = await timesIn(removed, folder)
  all.push(Math.max(Math.floor(times.nowMs), (all.at(-1) ?? 0) + 1))
  await removed.apply([{ op: 'put', path: `${folder}/${all.at(-1)}`, cid, dagBytes, parents: true }])
  if (all.length < historyLimits.newestVersions + 2) return []
  const recent = all.slice(-historyLimits.newestVersions - 2)
  const places = recent.map((time) => `${folder}/${time}`)
  if (!(await isSurplus(removed, places).catch(() => false))) return []
  const dropped = await removed.apply([{ op: 'rm', path: places[1]!, force: true }])
  // The result of the sync that has stored this version would keep its blocks.
  const results = resultsOf(path, times)
  const result = `${results}/${(await timesIn(removed, results)).findLast((time) => time < recent[1]!)}`
  if ((await removed.linkAt(result))?.cid === dropped[0]!.cid) await drop(removed, result)
  return dropped
}

/**
 * Whether the second of these consecutive versions can go. The limit applies to each file. So the version of a folder
 * can go only if every file that the next one replaces has changed between all of these versions.
 */
async function isSurplus(removed: ThreadEditor, places: readonly string[]): Promise<boolean> {
  const cidAt = async (place: string): Promise<CidString | undefined> => (await removed.linkAt(place))?.cid
  const pair = [(await cidAt(places[1]!))!, (await cidAt(places[2]!))!] as const
  if (pair[0] === pair[1]) return true
  const { entries, isComplete } = await removed.replaced(pair)
  if (!isComplete || entries.length === 0 || entries.length > historyLimits.judgedFiles) return false
  for (const { path, isOverwritten } of entries) {
    if (!isOverwritten || path === '') return isOverwritten
    let before: CidString | undefined
    for (const place of places) {
      const cid = await cidAt(place + path)
      if (cid === undefined || cid === before || removed.isFull) return false
      before = cid
    }
  }
  return true
}

interface Result extends RemovedEntry {
  readonly place: string
  readonly atMs: number
}

/** Finds the newest result of a path. @param isResult - with false, it finds the newest removed version */
export async function latestOf(removed: ThreadEditor, path: string, isResult = true): Promise<Result | undefined> {
  let latest: Pick<Result, 'place' | 'atMs'> | undefined
  for (const untilMs of await timesIn(removed, '/')) {
    const folder = versionsOf({ untilMs, path })
    const atMs = isOfResults(untilMs) === isResult ? ((await timesIn(removed, folder)).at(-1) ?? 0) : 0
    if (atMs > (latest?.atMs ?? 0)) latest = { place: `${folder}/${atMs}`, atMs }
  }
  return latest && { ...latest, ...(await removed.linkAt(latest.place))!, path }
}

/** Puts a result into the current bucket. If it has a place already, its retention period begins again. */
async function putResult(
  removed: ThreadEditor,
  { path, cid, dagBytes, atMs, place }: Omit<Result, 'place'> & Partial<Result>,
  times: SaveTimes
): Promise<void> {
  const to = `${resultsOf(path, times)}/${atMs}`
  if (to === place) return
  await removed.apply([{ op: 'put', path: to, cid, dagBytes, parents: true, overwrite: 'any' }])
  if (place !== undefined) await drop(removed, place)
}

/** Records what a sync has stored. @param replaced - what the destination had before */
export async function saveResult(
  removed: ThreadEditor,
  stored: RemovedEntry,
  replaced: CidString | undefined,
  times: SaveTimes
): Promise<void> {
  const latest = await latestOf(removed, stored.path)
  if (latest?.cid === stored.cid) return
  if (latest !== undefined && latest.cid === replaced) await putResult(removed, latest, times)
  await putResult(removed, { ...stored, atMs: Math.max(Math.floor(times.nowMs), (latest?.atMs ?? 0) + 1) }, times)
}

/** Takes the results that the tree still has out of a bucket that expires, because they have not been replaced yet. */
export async function renewResults(
  removed: ThreadEditor,
  files: ThreadEditor,
  bucket: string,
  times: SaveTimes
): Promise<void> {
  for (const path of (await removed.namesAt(bucket)).map(unescapeName)) {
    if (removed.isFull) return
    const [latest, live] = [await latestOf(removed, path), await files.linkAt(path).catch(() => undefined)]
    if (latest?.place.startsWith(`${bucket}/`) && latest.cid === live?.cid) await putResult(removed, latest, times)
  }
}

/**
 * Drops the results that a tree without a retention period has had until it replaced these entries. They would keep the
 * entries. A result that another sync has replaced earlier stays for the retention period of that time.
 */
export async function dropResults(removed: ThreadEditor, replaced: readonly RemovedEntry[]): Promise<void> {
  const folders = new Set<string>()
  for (const untilMs of (await timesIn(removed, '/')).filter(isOfResults))
    for (const folder of (await removed.namesAt(`/${untilMs}`)).map(unescapeName))
      if (replaced.some(({ path }) => isWithin(path, folder) || isWithin(folder, path))) folders.add(folder)
  for (const folder of folders) {
    const [result, version] = [await latestOf(removed, folder), await latestOf(removed, folder, false)]
    if (result !== undefined && result.atMs >= (version?.atMs ?? 0)) await drop(removed, result.place)
  }
}

async function drop(removed: ThreadEditor, path: string): Promise<void> {
  const edits: TreeEdit[] = [{ op: 'rm', path, force: true }]
  await removed.apply(edits)
  await pruneAfter(removed, edits)
}

/** Deletes the folders of versions and the buckets that these edits have left empty. */
export async function pruneAfter(removed: ThreadEditor, edits: readonly TreeEdit[]): Promise<void> {
  const paths = edits.map(({ path }) => splitPath(path, MAX_PATH_BYTES))
  for (const depth of [2, 1])
    for (const path of new Set(paths.map((names) => `/${names.slice(0, depth).join('/')}`)))
      if (path !== '/' && (await removed.linkAt(path))?.cid === EMPTY_FOLDER)
        await removed.apply([{ op: 'rm', path, force: true }])
}
