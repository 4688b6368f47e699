/** Builds the next version of a tree in memory, from the changes of one batch (`queue.ts`). */

import type { CidString } from '@quorate/client/api'
import { EMPTY_FOLDER, type IpfsConnector, type RemovedEntry } from '@quorate/ipfs'
import type { DenyListSource } from '@quorate/ipfs/dag'
import type { TreeEditor } from '@quorate/ipfs/edit'
import { clusterClock } from '@quorate/ports'
import { refuseDenied } from '../../pins/requests/refuse-denied.ts'
import type { StoredTree } from '../../state/stored-tree.ts'
import type { Change } from './change.ts'
import type { BatchMemory, Built, Draft } from './queue.ts'
import { forkRemoved, pruneAfter, removedRootOf, saveVersion } from './removed-files.ts'
import { openEditor } from './tree-reader.ts'

export interface DraftComponents {
  readonly connector: IpfsConnector
  readonly denyList: DenyListSource
  /** How long deleted and overwritten files are kept, from `cluster.keep_removed`. */
  readonly keepMs: number
}

export async function openDraft(parts: DraftComponents, { current }: StoredTree, signal: AbortSignal): Promise<Draft> {
  const { connector, denyList, keepMs } = parts
  let mayReadDenied = true
  /** The roots after the last change that has succeeded. */
  let roots = { files: current?.root ?? EMPTY_FOLDER, removed: EMPTY_FOLDER }
  let files = openEditor(connector, roots.files, signal, (cid) => mayReadDenied || refuseDenied(denyList, cid))
  roots.removed = await removedRootOf(files, current?.outer)
  let removed = forkRemoved(files, roots.removed)
  let freedBytes = 0
  const rootOf = async (editor: TreeEditor): Promise<CidString> => (await editor.linkAt('/'))!.cid

  /** @returns the entries that are permanently gone */
  async function edit(
    { edits = [], removed: ofRemoved = [], isRewrite = false }: Change,
    batch: BatchMemory
  ): Promise<RemovedEntry[]> {
    const gone = await removed.apply(ofRemoved)
    await pruneAfter(removed, ofRemoved)
    mayReadDenied = isRewrite
    const replaced = await files.apply(edits).finally(() => {
      mayReadDenied = true
    })
    if (keepMs === 0 || isRewrite || replaced.length === 0) return [...gone, ...replaced]
    await clusterClock.whenKnown(signal)
    batch.times ??= { nowMs: clusterClock.now(), untilMs: clusterClock.after(keepMs) }
    const times = { ...batch.times, keepMs }
    for (const entry of replaced)
      if (entry.cid !== EMPTY_FOLDER) gone.push(...(await saveVersion(removed, entry, times)))
    return gone
  }

  const draft: Draft = {
    get isFull() {
      return files.isFull
    },

    async apply(change, batch) {
      const before = roots
      try {
        const gone = await edit(change, batch)
        roots = { files: await rootOf(files), removed: await rootOf(removed) }
        const bytes = gone.reduce((sum, { dagBytes }) => sum + dagBytes, 0)
        freedBytes = Math.min(freedBytes + Math.min(bytes, change.maxFreedBytes ?? bytes), Number.MAX_SAFE_INTEGER)
      } catch (error) {
        // Each editor undoes its own list of edits, but the other editor may have applied a list already.
        files = files.fork(before.files)
        removed = forkRemoved(files, before.removed)
        throw error
      }
      return roots.files !== before.files || roots.removed !== before.removed
    },

    async finish(batch): Promise<Built> {
      // An edit fails if its path has other content in this attempt. The next search then finds the right path.
      for (const lost of batch.lost) await draft.apply({ removed: [lost] }, batch).catch(() => undefined)
      const root = (await files.linkAt('/'))!
      if (roots.removed === EMPTY_FOLDER)
        return { root: root.cid, blocks: files.finish().blocks, expiresAtMs: undefined, freedBytes }
      const outer = files.fork(EMPTY_FOLDER)
      await outer.apply([
        { op: 'put', path: '/files', ...root },
        { op: 'put', path: '/removed', ...(await removed.linkAt('/'))! }
      ])
      const expiries = (await removed.namesAt('/')).map(Number).filter(Number.isSafeInteger)
      const expiresAtMs = expiries.length === 0 ? undefined : Math.min(...expiries)
      const { root: top, blocks } = outer.finish()
      return { root: root.cid, outer: top.cid, blocks, expiresAtMs, freedBytes }
    }
  }
  return draft
}
