/** Keeps `sync` from deleting or overwriting files by accident. Each guard throws before anything is changed. */

import { isAbsolute } from 'node:path'
import { CtlError, type Io, isYes } from '../io.ts'
import { counted, printable } from '../layout.ts'
import { listPaths } from '../skipped-files.ts'
import type { Counts } from './compare.ts'
import type { LocalFolder } from './local-folder.ts'
import type { FileChange } from './match-files.ts'
import type { Folder } from './scan.ts'

/** A folder that has only these entries counts as empty, because the system puts them on a blank disk by itself. */
const LEFT_BY_SYSTEM: ReadonlySet<string> = new Set(['lost+found', '.DS_Store'])

export const refusal = (reason: string): CtlError =>
  new CtlError(`${printable(reason)}. Nothing was changed. Use --force to replace it anyway`)

export const isBlank = (local: LocalFolder, folder: Folder | undefined): boolean =>
  folder === undefined || local.entriesOf(folder).every((at) => LEFT_BY_SYSTEM.has(folder.names[at]!))

/**
 * Checks that the last run's mounts are still mounts, and have content. The path of the mount that has the source is
 * absolute. The others are relative to the source, and end with a slash.
 *
 * @returns in `gone` the mounts that are now empty or missing, and in `mounts` the list for the next run
 */
export function checkMounts(
  local: LocalFolder,
  before: readonly string[],
  excludes: ((path: string, isFolder: boolean) => boolean) | undefined
): { readonly gone: string[]; readonly mounts: string[] } {
  const { mountPoint, mounts, skipped } = local.scan
  const inner = mounts.filter((one) => !isBlank(local, one)).map((one) => local.pathOf(one, ''))
  const isUnseen = (path: string) =>
    !isAbsolute(path) &&
    (excludes?.(path.slice(0, -1), true) || skipped.keys().some((one) => path.startsWith(`${one}/`)))
  // Both mount points are the source or folders above it, so the shorter one is further up.
  const isGone = (path: string) => (isAbsolute(path) ? mountPoint.length < path.length : !inner.includes(path))
  return {
    gone: before.filter((path) => !isUnseen(path) && isGone(path)),
    mounts: [mountPoint, ...before.filter(isUnseen), ...inner]
  }
}

export function checkMaxDelete(
  { deleted, moved }: Pick<Counts, 'deleted' | 'moved'>,
  most = Number.POSITIVE_INFINITY
): void {
  if (deleted - moved > most)
    throw new CtlError(
      `the sync would delete ${counted(deleted - moved, 'file')}, and --max-delete allows ${most}. Nothing was changed`
    )
}

export function checkBlocked(blocked: readonly string[]): void {
  if (blocked.length > 0)
    throw new CtlError(
      `a file and a folder have changed places in the source, so these excluded paths cannot stay in the destination: ${listPaths(blocked)}. Nothing was changed. Move them away with quorate-ctl files mv, or add --delete-excluded`
    )
}

/**
 * Returns the paths at which a run undoes somebody else's change.
 *
 * @param lastCidOf - looks into the version that this machine has stored last. Without it, every file that is
 *   overwritten or deleted may be somebody else's
 */
export const conflictsIn = (
  files: readonly FileChange[],
  lastCidOf: ((path: string) => string | undefined) | undefined
): string[] =>
  files.filter(({ path, old, onlyTime }) => !onlyTime && old?.cid !== lastCidOf?.(path)).map(({ path }) => path)

export function describeConflicts(path: string, conflicts: readonly string[], isKnown: boolean): string {
  const [where, files] = [printable(path), `${counted(conflicts.length, 'file')}: ${listPaths(conflicts)}`]
  return isKnown
    ? `somebody else has changed ${where} since the last sync from this machine, and this sync would undo that for ${files}`
    : `this machine has no record of a sync to ${where}, so somebody else may have stored what is there. This sync would overwrite or delete ${files}`
}

/** @param isOnce - whether the next run will go ahead */
export const conflictRefusal = (description: string, isOnce: boolean): CtlError =>
  new CtlError(
    `${description}. Nothing was changed. ${
      isOnce
        ? 'In case this machine has only lost its cache, THE NEXT RUN WILL REPLACE THESE FILES, unless the destination changes again. If they are not yours, copy them with quorate-ctl get, or choose another destination'
        : 'Make these files equal in the source, for example with quorate-ctl get, or run once without --fail-on-conflict'
    }`
  )

export async function confirm({ ask }: Io, question: string): Promise<void> {
  if (ask !== undefined && !isYes(await ask(`${question} [y/N] `))) throw new CtlError('nothing was changed')
}

/** In a terminal, asks before more than half of the destination is deleted. @param files - the source's file count */
export async function confirmDeletions(io: Io, path: string, counts: Counts, files: number): Promise<void> {
  const [deleted, staying] = [counts.deleted - counts.moved, files - counts.added + counts.moved]
  if (deleted > staying)
    await confirm(
      io,
      `This deletes ${deleted} of ${counted(deleted + staying, 'file')} in ${printable(path)}. Continue?`
    )
}
