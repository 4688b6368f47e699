/** Puts removed files back into a tree: one version of a path, or everything that was removed from a folder. */

import { batchesOf, errorMessage } from '@quorate/base'
import { ApiError, BadRequestError, type RestoredFile } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import { EMPTY_FOLDER, type TreeEdit, TreeEditError } from '@quorate/ipfs'
import type { ThreadEditor } from '@quorate/ipfs/edit'
import type { RestoreFileOptions, TreeVersion } from '@quorate/ports'
import type { Change } from './change.ts'
import { isWithin, namesBelow, pack, textOf } from './folders.ts'
import type { History } from './history.ts'
import { historyLimits, memoryFor } from './history-limits.ts'
import { cleanPath, forkRemoved, placeIn, placeOf, removedRootOf, type Saved } from './removed-files.ts'
import { type Placement, RestorePlan } from './restore-plan.ts'
import { inTurn } from './tree-reader.ts'

/** The response names this many of the restored paths, and of the skipped ones. */
const NAMED_PATHS = 1000

export interface RestoreComponents {
  readonly tree: string
  readonly history: History
  keepMs(): Promise<number>
  openEditor(root: string): ThreadEditor
  send(change: Change): Promise<TreeVersion>
}

type Restored = Omit<RestoredFile, keyof TreeVersion>
type Chosen = Awaited<ReturnType<History['choose']>>

/** Implements `FilesApi.restore`. The path must be clean. */
export async function restoreRemoved(
  parts: RestoreComponents,
  path: string,
  options: RestoreFileOptions
): Promise<Restored> {
  const { history } = parts
  const { removedAtMs, sinceMs, overwrite = false } = options
  const to = cleanPath(options.to ?? path)
  if (sinceMs !== undefined) {
    if (to !== path || (removedAtMs ?? sinceMs) !== sinceMs)
      throw new BadRequestError('a restore with "since" can have neither "to" nor another time as "removed-at"')
    return await restoreFolder(parts, path, options)
  }
  const mayMerge = to === path && removedAtMs === undefined
  const chosen = await history.choose(path, removedAtMs).catch((error: unknown) => {
    if (!mayMerge || !(error instanceof TreeEditError) || error.code !== 'not-found') throw error
  })
  if (chosen === undefined || (mayMerge && (await isIncomplete(history, path, chosen, overwrite))))
    return await restoreFolder(parts, path, options)
  const { saved, cid, isSynced } = chosen
  const put: TreeEdit = { op: 'put', path: to, cid, parents: true, overwrite: overwrite ? 'any' : undefined }
  // A saved folder stays if it has the history of other files.
  await parts.send({ removed: [saved.path === path && !isSynced ? take(saved) : check(saved)], edits: [put] })
  return { restored: { path, cid, removedAtMs: saved.timeMs, untilMs: Math.floor(saved.untilMs) } }
}

const take = (saved: Saved): TreeEdit => ({ op: 'rm', path: placeOf(saved), ifCid: saved.cid, force: true })

/** Putting a version in its own place fails if it was purged or erased meanwhile. */
const check = (saved: Saved, dagBytes?: number): TreeEdit => ({
  op: 'put',
  path: placeOf(saved),
  ifCid: saved.cid,
  cid: saved.cid,
  dagBytes,
  overwrite: 'any'
})

/** Whether the newest version of a folder is not what its user has lost, because its files were removed one by one. */
async function isIncomplete(history: History, path: string, chosen: Chosen, overwrite: boolean): Promise<boolean> {
  const [{ folders }, cid] = [history, pack(chosen.cid)]
  if (!overwrite && (await folders.isFolder(await history.present(path)))) return true
  // A version that is damaged or denied is left to the change, which names the cause.
  if (!(await folders.isFolder(cid).catch(() => false))) return false
  let isEmpty = true
  for await (const _entry of folders.entries(cid)) {
    isEmpty = false
    break
  }
  if (overwrite && !isEmpty) return false
  for await (const { path: inner, isResult, timeMs } of history.saved.around(path))
    if (!isResult && !isWithin(path, inner) && (isEmpty || timeMs > chosen.saved.timeMs)) return true
  return false
}

async function restoreFolder(
  parts: RestoreComponents,
  top: string,
  { sinceMs, overwrite = false }: RestoreFileOptions
): Promise<Restored> {
  const { tree, history } = parts
  const isRewind = overwrite && sinceMs !== undefined
  const plan = new RestorePlan(history, { top, sinceMs: sinceMs ?? 0, isRewind, memoryBytes: memoryFor(tree) })
  await plan.collect()
  await inTurn(tree, () => plan.compare())
  const { placements } = plan
  const skipped = [...plan.skipped]
  const restored = placements.flatMap(({ path, source, replaces }) => (source ? { path, ...source, replaces } : []))
  if (skipped.length > 0 && (restored.length === 0 || (overwrite && !isRewind))) {
    const paths = JSON.stringify(skipped[0]) + (skipped.length > 1 ? ` and ${skipped.length - 1} more` : '')
    const advice = isRewind ? '' : '. To undo overwrites, give a time with --since, and --force'
    const cause = isRewind ? 'is denied or has invalid names' : 'already exists with other content, or is denied'
    throw new TreeEditError('exists', `nothing was restored: ${paths} ${cause}${advice}`)
  }
  const replaced = restored.find(({ replaces }) => replaces !== undefined)
  if (replaced !== undefined && (await parts.keepMs()) === 0)
    throw new TreeEditError(
      'exists',
      `nothing was restored: the tree has no retention period, so the present content of files such as ${JSON.stringify(replaced.path)} would be lost. Set a period with quorate-ctl files keep, or leave out --force`
    )
  if (restored.length === 0) {
    const when = sinceMs === undefined ? '' : ` since ${new Date(sinceMs).toJSON()}`
    throw new TreeEditError('not-found', `${top} has no removed version${when} that differs from the present one`)
  }

  let doneCount = 0
  try {
    let root = EMPTY_FOLDER
    for await (const some of batchesOf(placements, { count: Infinity, bytes: historyLimits.restoreBytes }, sizeOf)) {
      root = (await parts.send(await inTurn(tree, () => changeFor(parts, some)))).root
      doneCount += some.filter(({ source }) => source !== undefined).length
    }
    const cid = await history.folders.at(pack(root), namesBelow('/', top))
    const named = (paths: readonly string[]) => paths.slice(0, NAMED_PATHS).map((path) => path.toWellFormed())
    return {
      restored: {
        path: top,
        cid: cid === undefined ? EMPTY_FOLDER : textOf(cid),
        removedAtMs: restored.reduce((most, { saved }) => Math.max(most, saved.timeMs), 0),
        untilMs: restored.reduce((least, { saved }) => Math.min(least, Math.floor(saved.untilMs)), Infinity)
      },
      entries: {
        restoredCount: restored.length,
        replacedCount: placements.filter(({ replaces }) => replaces !== undefined).length,
        skippedCount: skipped.length,
        restored: named(restored.map(({ path }) => path)),
        skipped: named(skipped)
      }
    }
  } catch (cause) {
    if (doneCount === 0) throw cause
    const problem = `${doneCount} of ${restored.length} entries were restored before this error: ${errorMessage(cause)}`
    throw new ApiError(codeOf(cause), `${problem}. Repeat the restore for the rest`, { cause })
  }
}

/** Returns an upper bound of the length that a placement adds to a change. */
function sizeOf({ path, source, replaces }: Placement): number {
  const [put, ofPast] = [{ path, ifCid: replaces && textOf(replaces) }, source && check(source.saved)]
  return 100 + JSON.stringify([put, source && textOf(source.cid), ofPast]).length
}

async function changeFor(parts: RestoreComponents, placements: readonly Placement[]): Promise<Change> {
  using editor = parts.openEditor(EMPTY_FOLDER)
  const past = forkRemoved(editor, await removedRootOf(editor, parts.history.outer))
  const [edits, removed, checked] = [[] as TreeEdit[], [] as TreeEdit[], new Set<Saved>()]
  // With its size, the leader need not read the first block of each file.
  const sizeAt = async (place: string): Promise<number> => (await past.linkAt(place))!.dagBytes
  for (const { path, source, replaces, isTaken } of placements) {
    const condition = replaces && { ifCid: textOf(replaces) }
    if (source === undefined) {
      edits.push({ op: 'rm', path, force: true, ...condition })
      continue
    }
    const { saved, cid } = source
    const dagBytes = await sizeAt(placeIn(saved, path))
    const replacing = condition && { ...condition, overwrite: 'any' as const }
    edits.push({ op: 'put', path, cid: textOf(cid), dagBytes, parents: true, ...replacing })
    if (checked.has(saved)) continue
    checked.add(saved)
    removed.push(isTaken ? take(saved) : check(saved, saved.path === path ? dagBytes : await sizeAt(placeOf(saved))))
  }
  return { removed, edits }
}
