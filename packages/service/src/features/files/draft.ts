/** Builds the next version of a tree in memory, from the changes of one batch (`queue.ts`). */

import { errorCode } from '@quorate/base'
import { ApiError, type CidString } from '@quorate/client/api'
import { EMPTY_FOLDER, type IpfsBlock, type IpfsConnector, type RemovedEntry, type TreeEdit } from '@quorate/ipfs'
import { importWriteData, type ThreadEditor } from '@quorate/ipfs/edit'
import type { FileLock } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { refuseDenied } from '../../pins/requests/refuse-denied.ts'
import type { StoredTree } from '../../state/trees/stored-tree.ts'
import type { Change } from './change.ts'
import { dropOldest, type Retention, surveyPast } from './default-history.ts'
import { locksInTheWay, watchLocked } from './lock-check.ts'
import type { Peer } from './needs.ts'
import type { PurgedEntry } from './purged-files.ts'
import type { BatchMemory, Built, Draft } from './queue.ts'
import { forkRemoved, isOfResults, removedRootOf } from './removed-files.ts'
import { applyWithMoves, carryVersions, type Move, recentRenames, returnVersions } from './renames.ts'
import { dropResults, pruneAfter, renewResults, type SaveTimes, saveResult, saveVersion } from './save-versions.ts'
import { openEditor, readBlock } from './tree-reader.ts'

export interface DraftComponents extends Pick<Peer, 'connector' | 'denyList'>, Retention {
  /** Returns the locks that the tree has now. @default none */
  readonly locks?: () => readonly FileLock[]
}

export async function openDraft(
  parts: DraftComponents,
  { id, current }: StoredTree,
  signal: AbortSignal
): Promise<Draft> {
  const { connector, denyList, keepMs, givesWay } = parts
  const renames = recentRenames(connector)
  let mayReadDenied = true
  /** The roots after the last change that has succeeded. Undefined before the first one. */
  let roots: { readonly files: CidString; readonly removed: CidString } | undefined
  /** Whether files have been created since `roots` was computed. */
  let hasCreated = false
  /** The change that was imported last, if it does nothing but create a file. */
  let creation: Change | undefined
  let wasReopened = false
  const storedRoot = current?.root ?? EMPTY_FOLDER
  const imported = new Map<CidString, Uint8Array>()
  let files = openEditor(
    connector,
    storedRoot,
    signal,
    (cid) => mayReadDenied || refuseDenied(denyList, cid),
    id,
    imported
  )
  let removed = forkRemoved(files, EMPTY_FOLDER)
  let storedRemoved: Promise<CidString> | undefined
  const hasPast = current?.outer !== undefined
  let freedBytes = 0
  let droppedCount = 0
  const purged: PurgedEntry[] = []
  const rootOf = async (editor: ThreadEditor): Promise<CidString> => (await editor.linkAt('/'))!.cid

  /** Returns the roots from which a change starts. The outer root is not read earlier, because it may be lost. */
  async function startOf(lostRoots: readonly CidString[]): Promise<NonNullable<typeof roots>> {
    await Promise.all(lostRoots.map((cid) => confirmLost(connector, cid, signal)))
    const unlessLost = (cid: CidString): CidString => (lostRoots.includes(cid) ? EMPTY_FOLDER : cid)
    if (hasCreated) roots = { ...roots!, files: await rootOf(files) }
    hasCreated = false
    const isOuterLost = lostRoots.some((cid) => cid === current?.outer)
    if (roots === undefined && !isOuterLost) storedRemoved ??= removedRootOf(files, current?.outer)
    const start = roots ?? { files: storedRoot, removed: isOuterLost ? EMPTY_FOLDER : await storedRemoved! }
    return { files: unlessLost(start.files), removed: unlessLost(start.removed) }
  }

  /** Returns the roots from which a rollback starts. */
  async function startAt({ root, outer, replaces }: NonNullable<Change['from']>): Promise<NonNullable<typeof roots>> {
    if (roots !== undefined || storedRoot !== replaces)
      throw new ApiError('file-changed', 'nothing was rolled back, because the tree was changed meanwhile')
    return { files: root, removed: await removedRootOf(files, outer) }
  }

  function reopen(at: NonNullable<typeof roots>): void {
    // The first editor is kept if possible, because an import may have decoded the folders in it already.
    if (wasReopened || at.files !== storedRoot) files = files.fork(at.files)
    wasReopened = true
    removed = forkRemoved(files, at.removed)
  }

  async function timesOf(batch: BatchMemory): Promise<SaveTimes> {
    await clusterClock.whenKnown(signal)
    batch.times ??= { nowMs: clusterClock.now(), untilMs: clusterClock.after(keepMs) }
    return { ...batch.times, keepMs, givesWay }
  }

  /** @returns the entries that are permanently gone */
  async function edit(
    { edits = [], removed: ofRemoved = [], isRewrite = false, isExpiry, synced }: Change,
    batch: BatchMemory
  ): Promise<RemovedEntry[]> {
    // A bucket must expire even if it is too large to be listed.
    for (const { path } of isExpiry && keepMs > 0 ? ofRemoved : [])
      if (isOfResults(Number(path.slice(1))))
        await renewResults(removed, files, path, await timesOf(batch)).catch(() => {})
    const gone = await removed.apply(ofRemoved)
    await pruneAfter(removed, ofRemoved)
    mayReadDenied = isRewrite
    const applying =
      keepMs > 0 && !isRewrite
        ? applyWithMoves(files, edits)
        : files.apply(edits).then((entries) => ({ replaced: entries, moves: [] }))
    const { replaced, moves } = await applying.finally(() => {
      mayReadDenied = true
    })
    // A past that is damaged or too large to list must not prevent a change. `files removed` lists what then stays.
    if (keepMs === 0 && !isRewrite && hasPast && replaced.length > 0)
      await dropResults(removed, replaced).catch(() => signal.throwIfAborted())
    if (keepMs === 0 || isRewrite) return [...gone, ...replaced]
    const stored = synced && (await files.linkAt(synced))
    if (stored) await saveResult(removed, { ...stored, path: synced }, replaced[0]?.cid, await timesOf(batch))
    for (const entry of replaced)
      if (entry.cid !== EMPTY_FOLDER) gone.push(...(await saveVersion(removed, entry, await timesOf(batch))))
    // A restore or a sync is no step of a save.
    if (ofRemoved.length === 0 && synced === undefined) gone.push(...(await followRenames(edits, moves, batch)))
    return gone
  }

  const renamesOf = (edits: readonly TreeEdit[] = [], moves: readonly Move[] = []) =>
    renames.of(id, [...edits.map(({ path }) => path), ...moves.map(({ to }) => to)], clusterClock.now())

  /** A past that is damaged, denied or too large must not prevent a change. Its versions then stay where they are. */
  async function followRenames(edits: readonly TreeEdit[], moves: readonly Move[], batch: BatchMemory) {
    const dropped: RemovedEntry[] = []
    mayReadDenied = false
    try {
      for (const move of moves) {
        const rename = await carryVersions({ files, removed }, move, (await timesOf(batch)).nowMs)
        if (rename !== undefined) renames.note(id, rename)
      }
      for (const rename of renamesOf(edits, moves))
        dropped.push(...(await returnVersions({ files, removed }, rename, await timesOf(batch))))
    } catch {
      signal.throwIfAborted()
    } finally {
      mayReadDenied = true
    }
    return dropped
  }

  const draft: Draft = {
    [Symbol.dispose]: files[Symbol.dispose],

    get isFull() {
      return files.isFull
    },

    async importSmall({ small, ...change }) {
      const content: IpfsBlock[] = []
      if (small === undefined) return { change, content }
      const { base64, ...options } = small
      mayReadDenied = false
      const { isNew, ...format } = await files.writeFormat(options).finally(() => {
        mayReadDenied = true
      })
      const source = ReadableStream.from([Buffer.from(base64, 'base64')])
      const data = await importWriteData(source, format, async ({ cid, bytes }) => {
        refuseDenied(denyList, cid)
        imported.set(cid, bytes)
        content.push({ cid, bytes, isHashed: true })
      })
      const edits: TreeEdit[] = [{ ...options, op: 'write', data }, ...(change.edits ?? [])]
      const whole = { ...change, edits, arrivedBytes: data.dagBytes }
      const isAlone = edits.length === 1 && (change.removed ?? change.from ?? change.synced) === undefined
      creation = isNew && isAlone && renamesOf(edits).length === 0 ? whole : undefined
      return { change: whole, content }
    },

    async apply(whole, batch) {
      const locks = locksInTheWay(whole, parts.locks?.() ?? [])
      // A new file always alters the tree and replaces nothing, so its folders need not be encoded to find that out.
      if (whole === creation && roots !== undefined && locks.length === 0) {
        await edit(whole, batch)
        hasCreated = true
        return true
      }
      const { change, lostRoots } = splitLostRoots(whole)
      const before = await (change.from === undefined ? startOf(lostRoots) : startAt(change.from))
      const hasLost = lostRoots.length > 0 || change.from !== undefined
      if (roots === undefined || hasLost) reopen(before)
      try {
        const checkLocks = await watchLocked(files, locks)
        const gone = await edit(change, batch)
        await checkLocks()
        const { freeBytes: bytes = 0, freeCount: count = 0 } = change
        if (bytes + count > 0) droppedCount = await dropOldest(removed, files, { bytes, count })
        const isUntouched = before.removed === EMPTY_FOLDER && keepMs === 0 && !change.removed?.length
        roots = { files: await rootOf(files), removed: isUntouched ? EMPTY_FOLDER : await rootOf(removed) }
        const goneBytes = gone.reduce((sum, { dagBytes }) => sum + dagBytes, 0)
        freedBytes = Math.min(
          freedBytes + Math.min(goneBytes, change.maxFreedBytes ?? Infinity),
          Number.MAX_SAFE_INTEGER
        )
        for (const entry of change.purged ?? []) purged.push(entry)
      } catch (error) {
        // Each editor undoes its own list of edits, but the other editor may have applied a list already.
        reopen(roots ?? before)
        throw error
      }
      return hasLost || roots.files !== before.files || roots.removed !== before.removed
    },

    async finish(batch): Promise<Built> {
      // An edit fails if its path has other content in this attempt. The next search then finds the right path.
      for (const lost of batch.lost)
        await draft.apply({ removed: [lost], isRewrite: true }, batch).catch(() => undefined)
      droppedCount = 0
      const { shortage } = batch
      if (shortage) await draft.apply({ freeBytes: shortage.bytes, freeCount: shortage.count, isRewrite: true }, batch)
      const counts = { freedBytes, droppedCount, purged }
      if (roots?.removed === EMPTY_FOLDER) {
        const { root, blocks } = await files.finish()
        return { root: root.cid, blocks, expiresAtMs: undefined, hasSoft: false, firmBytes: 0, ...counts }
      }
      const root = (await files.linkAt('/'))!
      const outer = files.fork(EMPTY_FOLDER)
      await outer.apply([
        { op: 'put', path: '/files', ...root },
        { op: 'put', path: '/removed', ...(await removed.linkAt('/'))! }
      ])
      const buckets = (await removed.namesAt('/')).map(Number)
      const past = await surveyPast(removed, buckets)
      const expiries = buckets.map(Math.ceil).filter(Number.isSafeInteger)
      const expiresAtMs = expiries.length === 0 ? undefined : Math.min(...expiries)
      const { root: top, blocks } = await outer.finish()
      return { root: root.cid, outer: top.cid, blocks, expiresAtMs, ...past, ...counts }
    }
  }
  return draft
}

/**
 * Takes the removals of lost roots out of a change. `repair` removes a lost root like any other entry, but an editor
 * must read its root. So the draft starts from the empty folder instead.
 */
function splitLostRoots(change: Change): { readonly change: Change; readonly lostRoots: readonly CidString[] } {
  if (change.isRewrite !== true) return { change, lostRoots: [] }
  const { edits = [], removed = [] } = change
  const isOfRoot = ({ op, path, ifCid }: TreeEdit): boolean => op === 'rm' && path === '/' && Boolean(ifCid)
  const others = (list: readonly TreeEdit[]): TreeEdit[] => list.filter((edit) => !isOfRoot(edit))
  return {
    change: { ...change, edits: others(edits), removed: others(removed) },
    lostRoots: [...edits, ...removed].filter(isOfRoot).map(({ ifCid }) => ifCid!)
  }
}

/** Throws if any peer can supply a block. Giving up a root loses everything below it, so the leader checks too. */
async function confirmLost(connector: IpfsConnector, cid: CidString, signal: AbortSignal): Promise<void> {
  try {
    await readBlock(connector, cid, signal)
  } catch (error) {
    if (errorCode(error) === 'ipfs-timeout' || errorCode(error) === 'not-found') return
    throw error
  }
  throw new ApiError(
    'not-ready',
    `nothing was removed, because a peer still has the block ${cid}. Repair the tree again`
  )
}
