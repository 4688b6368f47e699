/**
 * Brings a tree from a backup into the cluster's tree of the same owner. Nothing that the cluster's tree has is
 * replaced, and what it already has is not added again, so a restore can be repeated.
 */

import { errorMessage } from '@quorate/base'
import type { CidString, RestoredPin } from '@quorate/client/api'
import { EMPTY_FOLDER, type TreeEdit } from '@quorate/ipfs'
import type { ThreadEditor } from '@quorate/ipfs/edit'
import type { SavedTree } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import type { PeerParts } from '../feature.ts'
import type { TreeRecord } from './calls.ts'
import type { Change } from './change.ts'
import { awaitMinimum } from './copies.ts'
import { textOf } from './folders.ts'
import type { TreeLink } from './link.ts'
import { placeOf, RemovedFiles } from './removed-files.ts'
import { openEditor, readFolders } from './tree-reader.ts'

/** How long the saved content is claimed while the holders fetch it, in case the restore is interrupted. */
const CLAIM_MS = 24 * 60 * 60_000
/** The number of edits in one change. Even with the longest paths, they stay below its size limit. */
const EDITS_AT_ONCE = 64
/** Begins the name of the folder in which a saved tree is added to a tree that has other files. */
const RESTORED = 'restored-'

interface RestoreTreeComponents extends Pick<PeerParts, 'connector' | 'copies'> {
  readonly link: TreeLink
  readonly send: (change: Change) => Promise<unknown>
  /** Checks and repairs the copies of the tree, and returns the problems that remain. */
  readonly repair: () => Promise<readonly string[]>
}

/**
 * Returns whether a saved tree is public after its restore. A restore changes the privacy of no file that the cluster's
 * tree has, so it makes only an empty tree public.
 *
 * @throws {Error} if the saved tree is private, and the cluster's tree would publish it
 */
export function restoresPublicly(present: TreeRecord, { tree, cid, isPublic = false }: SavedTree): boolean {
  if (present.isPublic !== true) return isPublic && present.root === EMPTY_FOLDER && present.outerRoot === undefined
  if (isPublic || cid === present.root || cid === present.outerRoot) return true
  const command = `quorate-ctl files public off${tree && ` --owner ${tree}`}`
  throw new Error(`the saved tree is private, and the cluster's tree is public. Run "${command}", and restore again`)
}

export async function restoreTree(
  parts: RestoreTreeComponents,
  saved: SavedTree,
  signal: AbortSignal
): Promise<RestoredPin> {
  const { tree, cid, isOuter, copies, keepMs } = saved
  const { connector, link, send } = parts
  using editor = openEditor(connector, cid, signal)
  const root = isOuter ? (await editor.linkAt('/files'))?.cid : cid
  if (root === undefined) throw new Error(`${cid} is not the outer root of a tree, because it has no folder "files"`)
  const present = await link.read(tree, true, { signal })
  const isPublic = restoresPublicly(present, saved)
  const files = await filesToAdd(editor.fork(present.root), present.root, root, signal)
  const removedIn = (outer: CidString | undefined) => new RemovedFiles(readFolders(connector, signal), outer)
  const removed = isOuter ? await removedToAdd(removedIn(present.outerRoot), removedIn(cid)) : []
  const notes: string[] = []
  const name = tree === '' ? 'the tree of files' : `the tree of the owner ${tree}`
  if (files !== undefined && files.path !== '/')
    notes.push(`${name} is not empty, so the saved one is in ${files.path}`)
  if (saved.isPublic && !isPublic) notes.push(`${name} stays private, although the saved one was public`)
  if (isPublic && present.isPublic !== true) {
    await link.setPublic(tree, true, { signal })
    notes.push(`${name} is public, as it was`)
  }
  const isNew = present.revision === 0
  const hasSameCopies =
    present.replicationFactorMin === copies.replicationFactorMin &&
    present.replicationFactorMax === copies.replicationFactorMax
  if (!hasSameCopies && (isNew || files?.path === '/'))
    await send({ copies, isRewrite: true }).catch((error: unknown) => {
      signal.throwIfAborted()
      notes.push(`${name} does not get the copies that it had: ${errorMessage(error)}`)
    })
  if (keepMs !== undefined && (isNew || files?.path === '/'))
    await link.keep(tree, keepMs, { signal }).catch((error: unknown) => {
      signal.throwIfAborted()
      notes.push(`${name} does not get the retention period that it had: ${errorMessage(error)}`)
    })
  if (files === undefined && removed.length === 0) {
    // The holders may have lost blocks of the tree. They can fetch them now, while the restore protects its blocks.
    const [problem] = await parts.repair()
    if (problem !== undefined) notes.push(`${name} is present, but not all of its copies are whole: ${problem}`)
    return { outcome: 'present', note: notes.join('. ') }
  }

  // The holders fetch the content first, so that other changes of the tree do not have to wait for it. The claim counts
  // no bytes, because a restore ignores the quota. A repeated restore finds the content there.
  const placement = await link.claim({ tree, cid, bytes: 0, durationMs: CLAIM_MS, placed: [] }, { signal })
  await awaitMinimum(parts, cid, placement, { signal })
  const change = { isRewrite: true, placed: placement.holders }
  while (removed.length > EDITS_AT_ONCE) await send({ ...change, removed: removed.splice(0, EDITS_AT_ONCE) })
  await send({ ...change, removed, edits: files && [files], releases: [cid] })
  return { outcome: 'restored', note: notes.join('. ') }
}

/** Returns the edit that adds the saved files to the tree, or undefined if the tree has them already. */
async function filesToAdd(
  editor: ThreadEditor,
  present: CidString,
  cid: CidString,
  signal: AbortSignal
): Promise<TreeEdit | undefined> {
  if (cid === present || cid === EMPTY_FOLDER) return undefined
  if (present === EMPTY_FOLDER) return { op: 'put', path: '/', cid, overwrite: 'any', ifCid: EMPTY_FOLDER }
  for (let number = 1; ; number++) {
    const path = `/${RESTORED}${cid.slice(-8)}${number === 1 ? '' : `-${number}`}`
    const found = await editor.linkAt(path)
    if (found?.cid === cid) return undefined
    if (found === undefined) return (await hasRestored(editor, cid, signal)) ? undefined : { op: 'put', path, cid }
  }
}

/**
 * Returns whether the folder of an earlier restore has this CID. The folder may be named after another CID, because an
 * erasure changes both that folder and what the next restore sends.
 */
async function hasRestored(editor: ThreadEditor, cid: CidString, signal: AbortSignal): Promise<boolean> {
  try {
    for (const name of await editor.namesAt('/'))
      if (name.startsWith(RESTORED) && (await editor.linkAt(`/${name}`))?.cid === cid) return true
  } catch {
    // A root that is too large to list, or that has lost a shard, must not prevent the restore.
    signal.throwIfAborted()
  }
  return false
}

/** Returns the edits that add those of the saved removed files that have not expired, and that the tree lacks. */
async function removedToAdd(present: RemovedFiles, saved: RemovedFiles): Promise<TreeEdit[]> {
  const known = new Map((await present.buckets()).map(({ untilMs, cid }) => [untilMs, cid]))
  const edits: TreeEdit[] = []
  /** The buckets that both have, with different content. */
  const shared = new Set<number>()
  for (const { untilMs, cid } of await saved.buckets()) {
    if (clusterClock.hasPassed(untilMs) || known.get(untilMs) === cid) continue
    if (known.has(untilMs)) shared.add(untilMs)
    else edits.push({ op: 'put', path: `/${untilMs}`, cid: textOf(cid) })
  }
  if (shared.size === 0) return edits
  const lacking = new Map<string, CidString>()
  for await (const file of saved.around('/')) if (shared.has(file.untilMs)) lacking.set(placeOf(file), file.cid)
  for await (const file of present.around('/')) lacking.delete(placeOf(file))
  for (const [path, cid] of lacking) edits.push({ op: 'put', path, cid, parents: true })
  return edits
}
