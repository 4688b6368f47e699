/**
 * What a sync does only with consent: it undoes somebody else's changes, or it deletes many files. A terminal is asked.
 * A script is refused until it has the option for each risk.
 */

import type { SyncBase } from '@quorate/client'
import { CtlError, isYes } from '../io.ts'
import { counted, printable } from '../layout.ts'
import { listPaths } from '../skipped-files.ts'
import type { Counts } from './compare.ts'
import { emptiedFolders } from './guards.ts'
import type { LastRuns } from './last-runs.ts'
import type { LocalFolder } from './local-folder.ts'
import type { FileChange } from './match-files.ts'
import type { SyncContext } from './requests.ts'

export interface Consent {
  readonly overwriteConflicts?: boolean
  readonly failOnConflict?: boolean
  /** Takes the place of the rule of one half. */
  readonly maxDelete?: number | undefined
  /** Answers every question with yes. */
  readonly force?: boolean
}

export interface Risk {
  readonly description: string
  readonly advice: string
  readonly answer: 'allow' | 'ask' | 'refuse'
}

interface Run {
  readonly path: string
  readonly source: string
  readonly job: string
}

/** Returns the paths at which a run undoes somebody else's change. */
export function findConflicts(
  { path, source, job, ...consent }: Run & Consent,
  { cid, lastSync }: SyncBase,
  runs: LastRuns,
  files: readonly FileChange[]
): { readonly conflicts: readonly string[]; readonly risk?: Risk } {
  const isOwn = lastSync?.job === job && lastSync.isUnchanged
  if (files.length === 0 || cid === undefined || isOwn || runs.hasStored(cid, source)) return { conflicts: [] }
  // Without the list of this job's last version, every file that is overwritten or deleted may be somebody else's.
  const lastCidOf = runs.readVersion(source)
  const conflicts = files
    .filter((file) => !file.onlyTime && !file.gainsMode && file.old?.cid !== lastCidOf?.(file.path))
    .map((file) => file.path)
  if (conflicts.length === 0) return { conflicts }
  const isOfOther = lastSync !== undefined && lastSync.job !== job
  const cause =
    (lastCidOf ?? lastSync) === undefined
      ? `there is no record that this job has synced to ${path}, so somebody else may have stored what is there`
      : `somebody else has changed ${path}${isOfOther ? `: its last sync came from ${lastSync.job}, and this is ${job}` : " since this job's last sync"}`
  const effect = lastCidOf === undefined ? 'overwrite or delete' : 'undo that for'
  const { failOnConflict, overwriteConflicts, force } = consent
  const risk: Risk = {
    description: `${printable(cause)}. This sync would ${effect} ${counted(conflicts.length, 'file')}: ${listPaths(conflicts)}`,
    advice: `To keep these files, choose another destination, or copy them into the source with quorate-ctl get. To replace them, run once with --overwrite-conflicts${failOnConflict ? ' in place of --fail-on-conflict' : ''}`,
    answer: failOnConflict ? 'refuse' : overwriteConflicts || force ? 'allow' : 'ask'
  }
  return { conflicts, risk }
}

/** @param files - the number of files in the source */
export function findMassDeletion(
  { path, maxDelete, force }: Pick<Run, 'path'> & Consent,
  counts: Counts,
  files: number
): Risk | undefined {
  const [deleted, staying] = [counts.deleted - counts.moved, files - counts.added + counts.moved]
  if (deleted <= (maxDelete ?? staying) || (force && maxDelete === undefined)) return undefined
  const description =
    maxDelete === undefined
      ? `the sync would delete ${deleted} of ${counted(deleted + staying, 'file')} in ${printable(path)}, which is more than half`
      : `the sync would delete ${counted(deleted, 'file')}, and --max-delete allows ${maxDelete}`
  const advice = `To delete ${counted(deleted, 'file')}, run with --max-delete ${deleted}`
  return { description, advice, answer: maxDelete === undefined ? 'ask' : 'refuse' }
}

/**
 * Call it if the mounts of the last run are unknown. Any subfolder that has become empty may then be a disk that is not
 * mounted.
 */
export function findEmptiedFolders(local: LocalFolder, files: readonly FileChange[]): Risk | undefined {
  const deleted = files.filter(({ twin }) => twin === undefined)
  const emptied = emptiedFolders(local, deleted, () => true)
  if (emptied.length === 0) return undefined
  return {
    description: `there is no record of the source's mounts, and the destination has files in these folders, which are empty as if a disk were not mounted: ${listPaths(emptied)}`,
    advice: 'To delete these files, run once with --allow-empty',
    answer: 'ask'
  }
}

/** Returns the error with which the run must end, unless it may take all the risks. A dry run asks nothing. */
export async function refusalOf(
  { io: { ask }, warn }: SyncContext,
  risks: readonly Risk[],
  dryRun: boolean
): Promise<CtlError | undefined> {
  const open = risks.filter(({ answer }) => answer !== 'allow')
  if (open.some(({ answer }) => answer === 'refuse' || ask === undefined)) {
    const reasons = open.map(({ description }) => description).join('. Also, ')
    return new CtlError([reasons, 'Nothing was changed', ...open.map(({ advice }) => advice)].join('. '))
  }
  for (const { description, answer } of risks) {
    if (answer === 'allow' || dryRun) await warn(description)
    else if (!isYes(await ask!(`${description.replace(/^./, (first) => first.toUpperCase())}. Continue? [y/N] `)))
      return new CtlError('nothing was changed')
  }
  return undefined
}
