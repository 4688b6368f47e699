/** Searches the removed files for a text. It also looks inside deleted folders, which are only one row of a list. */

import { errorCode } from '@quorate/base'
import { folded } from '@quorate/base/match-names'
import type { RemovedFile } from '@quorate/ports'
import { canName, childPath, type Packed, pack, textOf } from './folders.ts'
import type { History } from './history.ts'
import { costOf, historyLimits, memoryFor } from './history-limits.ts'
import { inTurn } from './tree-reader.ts'

const CUT_OFF = new RangeError('the search is cut off')

/**
 * Yields the rows whose path contains the text, and the entries in them that the tree lacks and whose own name
 * completes a match. A row that could not be searched to its end is yielded with `isCutOff`, even if it does not match.
 */
export async function* searchRemoved(
  history: History,
  tree: string,
  rows: AsyncIterable<RemovedFile>,
  text: string,
  signal: AbortSignal
): AsyncGenerator<RemovedFile> {
  const [{ folders }, wanted] = [history, folded(text)]
  const matches = (path: string): boolean => folded(path).includes(wanted)
  /** The entries that were searched or listed, each as its CID and its path. */
  const seen = new Set<string>()
  const inner = new Map<string, RemovedFile>()
  let [roomBytes, leftMs] = [memoryFor(tree), historyLimits.compareMs]

  async function search(row: RemovedFile, path: string, cid: Packed, present: Packed | undefined, endMs: number) {
    if (cid === present || seen.has(cid + path)) return
    if (roomBytes <= 0 || performance.now() > endMs) throw CUT_OFF
    if (!(await folders.isFolder(cid))) return
    history.refuse(cid)
    roomBytes -= costOf(path)
    seen.add(cid + path)
    for await (const { name, cid: child, others } of folders.entries(cid, [present])) {
      if (!canName(path, name)) continue
      const own = childPath(path, name)
      const isMatch = matches(name) || (matches(own) && !matches(path))
      if (isMatch && !inner.has(child + own) && !(await folders.isFolder(others[0]))) {
        roomBytes -= costOf(own)
        inner.set(child + own, { path: own, cid: textOf(child), removedAtMs: row.removedAtMs, untilMs: row.untilMs })
      }
      await search(row, own, child, others[0], endMs).catch(unlessDenied)
    }
  }

  const listed = new Set<string>()
  let hasNamedCut = false
  for await (const row of rows) {
    const startMs = performance.now()
    const isComplete = await inTurn(tree, async () => {
      await search(row, row.path, pack(row.cid), await history.present(row.path), startMs + leftMs).catch(unlessDenied)
      return true
    }).catch(() => signal.throwIfAborted())
    leftMs -= performance.now() - startMs
    // Beyond the limits, even a file is not known to be searched. One row is enough to say so.
    const isCutOff: boolean = row.isCutOff === true || (!isComplete && !hasNamedCut)
    hasNamedCut ||= !isComplete && (roomBytes <= 0 || leftMs <= 0)
    if (isCutOff || matches(row.path)) yield { ...row, ...(isCutOff && { isCutOff }) }
    if (matches(row.path) && listed.size < memoryFor(tree) / costOf('')) listed.add(pack(row.cid) + row.path)
  }
  for (const [key, row] of inner) if (!listed.has(key)) yield row
}

function unlessDenied(error: unknown): void {
  if (errorCode(error) !== 'denied') throw error
}
