/** Lists what must not come back from this peer's older version of a tree, and what cannot. Used by `rollback.ts`. */

import type { CidString, TreeRollback } from '@quorate/client/api'
import { localBlock, parseCid } from '@quorate/ipfs/dag'
import { clusterClock } from '@quorate/rules'
import type { CID } from 'multiformats/cid'
import type { PeerParts } from '../feature.ts'
import { type LeftOutRequest, MAX_LOST_FILES } from './calls.ts'
import { Folders, isWithin, pack } from './folders.ts'
import { memoryFor } from './history-limits.ts'
import { listIncomplete } from './lost-files.ts'
import { decodePurgedFiles } from './purged-files.ts'
import { purgedSince } from './purged-since.ts'
import { parsePlace, RemovedFiles } from './removed-files.ts'

export interface LeftOut {
  /** With `isRemoved`, it is a place in the folder of removed files. */
  readonly path: string
  readonly isRemoved: boolean
  readonly reason: TreeRollback['leftOut'][number]['reason'] | 'doubtful'
}

/** @returns the outermost paths, and whether files may have been purged that none of them names */
export async function leftOutHere(
  { connector, denyList }: Pick<PeerParts, 'connector' | 'denyList'>,
  { root, outer, timestampMs, purged }: LeftOutRequest,
  signal: AbortSignal
): Promise<{ files: LeftOut[]; isUnrecorded: boolean }> {
  const isErased = (cid: CID): boolean => denyList.get().block(cid) === 'erased'
  const incomplete = async (top: CidString | undefined): Promise<LeftOut[]> => {
    const lost = await listIncomplete(connector, { root, outer: top }, { signal, isErased })
    if (lost.length >= MAX_LOST_FILES) throw new Error(`${root} has more than ${MAX_LOST_FILES} damaged files`)
    return lost
      .filter(({ isRemoved }) => isRemoved === (top !== undefined))
      .map(({ path, isRemoved, block }) => ({
        path,
        isRemoved,
        reason: isErased(parseCid(block)) ? 'erased' : 'damaged'
      }))
  }
  const [ofFiles, ofRemoved] = [await incomplete(undefined), outer === undefined ? [] : await incomplete(outer)]
  // The removed files can be listed only if the folders above their versions are whole.
  const hasPast = !ofRemoved.some(({ path }) => Number.isNaN(parsePlace(path).removedAtMs))
  if (!hasPast) ofRemoved.push({ path: '/', isRemoved: true, reason: 'damaged' })

  // An entry without its block is left out already, so it may count as a file.
  const read = async (cid: CidString) => (await localBlock(connector, cid, { signal })) ?? new Uint8Array()
  const folders = new Folders(read, signal, memoryFor(''))
  const past = hasPast && purged ? await Array.fromAsync(new RemovedFiles(folders, outer).around('/')) : []
  const older = { root: pack(root), timestampMs, past }
  const hasExpired = (untilMs: number): boolean => clusterClock.hasPassed(untilMs)
  const { findings, isUnrecorded } = await purgedSince(folders, older, decodePurgedFiles(purged), hasExpired)
  return { files: outermost([...ofFiles, ...ofRemoved, ...findings]), isUnrecorded }
}

/** Drops the paths within a folder that is certainly left out. Of equal paths, the first one counts. */
function outermost(files: readonly LeftOut[]): LeftOut[] {
  // In this order, the paths inside a folder follow it directly.
  const keyed = files.map((file) => ({ file, key: `${file.isRemoved}${file.path.replaceAll('/', '\0')}` }))
  const found: LeftOut[] = []
  let last: LeftOut | undefined
  for (const { file } of keyed.sort((a, b) => Number(a.key > b.key) - Number(a.key < b.key))) {
    if (last?.isRemoved === file.isRemoved && isWithin(file.path, last.path)) continue
    if (file.reason !== 'doubtful') last = file
    found.push(file)
  }
  return found
}
