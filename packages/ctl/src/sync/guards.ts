/** Keeps `sync` from deleting files by accident. Each guard throws before anything is changed. */

import { CtlError, type Io, isYes } from '../io.ts'
import { counted, printable } from '../layout.ts'
import type { Counts } from './compare.ts'
import type { LocalFolder } from './local-folder.ts'
import type { Folder } from './scan.ts'

/** A folder that has only these entries counts as empty, because the system puts them on a blank disk by itself. */
const LEFT_BY_SYSTEM: ReadonlySet<string> = new Set(['lost+found', '.DS_Store'])

export const refusal = (reason: string): CtlError =>
  new CtlError(`${printable(reason)}. Nothing was changed. Use --force to replace it anyway`)

export const isBlank = (local: LocalFolder, folder: Folder | undefined): boolean =>
  folder === undefined || local.entriesOf(folder).every((at) => LEFT_BY_SYSTEM.has(folder.names[at]!))

/**
 * Checks that the last run's mounts still have content. Paths are relative to the source, and end with a slash.
 *
 * @returns in `gone` the mounts that are now empty or missing, and in `mounts` the list for the next run
 */
export function checkMounts(
  local: LocalFolder,
  before: readonly string[],
  excludes: ((path: string, isFolder: boolean) => boolean) | undefined
): { readonly gone: string[]; readonly mounts: string[] } {
  const { folders, mounts, skipped } = local.scan
  const pathOf = (folder: Folder): string => local.pathOf(folder, '')
  const isUnseen = (path: string) =>
    excludes?.(path.slice(0, -1), true) || skipped.keys().some((one) => path.startsWith(`${one}/`))
  return {
    gone: before.filter(
      (path) =>
        !isUnseen(path) &&
        isBlank(
          local,
          folders.find((one) => pathOf(one) === path)
        )
    ),
    mounts: [...before.filter(isUnseen), ...mounts.filter((one) => !isBlank(local, one)).map(pathOf)]
  }
}

export function checkMaxDelete(deleted: number, most = Number.POSITIVE_INFINITY): void {
  if (deleted > most)
    throw new CtlError(
      `the sync would delete ${counted(deleted, 'file')}, and --max-delete allows ${most}. Nothing was changed`
    )
}

/** In a terminal, asks before more than half of the destination is deleted. @param files - the source's file count */
export async function confirmDeletions(
  { ask }: Io,
  path: string,
  { added, deleted }: Counts,
  files: number
): Promise<void> {
  const staying = files - added
  if (ask === undefined || deleted <= staying) return
  const answer = await ask(
    `This deletes ${deleted} of ${counted(deleted + staying, 'file')} in ${printable(path)}. Continue? [y/N] `
  )
  if (!isYes(answer)) throw new CtlError('nothing was changed')
}
