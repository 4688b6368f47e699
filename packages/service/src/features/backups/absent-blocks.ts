/**
 * During a restore, finds out which of the blocks that a backup marks as erased are absent from all members. Only those
 * are restored as erased. `features/takedown/deny/saved-denials.ts` explains why.
 */

import { orUndefined } from '@quorate/base'
import { isDenialsLine, linesOfDenials } from '@quorate/client/api'
import { parseCid } from '@quorate/ipfs/dag'
import type { BackupState, BlockReader } from '@quorate/ports'
import { readSavedDenials } from '../takedown/index.ts'

/**
 * Restores one line of `/backup/series`. If the line contains denials, the list of absent blocks is added to it first.
 */
export async function restoreLine(
  { backupState, blocks }: { readonly backupState: BackupState; readonly blocks: BlockReader },
  ...[json, isPartial, { signal }]: Parameters<BackupState['restoreSeries']>
): Promise<readonly string[]> {
  const line: unknown = orUndefined(() => JSON.parse(json))
  if (!isDenialsLine(line)) return await backupState.restoreSeries(json, isPartial, { signal })
  const denials = readSavedDenials(line)
  const erased = denials.flatMap(({ cid, erased }) => (erased ? parseCid(cid) : []))
  const absent = new Set<string>()
  for await (const { cid, bytes } of blocks.read('restore', erased, signal))
    if (bytes === undefined) absent.add(cid.toString())
  const notes: string[] = []
  for (const part of linesOfDenials(denials)) {
    const cids = readSavedDenials(part).flatMap(({ cid }) => (absent.has(cid) ? cid : []))
    notes.push(...(await backupState.restoreSeries(JSON.stringify({ ...part, absent: cids }), isPartial, { signal })))
  }
  return notes
}
