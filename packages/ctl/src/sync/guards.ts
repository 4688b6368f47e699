/** Keeps `sync` from deleting or overwriting files by accident. Each guard throws before anything is changed. */

import { readFileSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { orUndefined } from '@quorate/base'
import { unescapeMountPath } from '../content/mounts.ts'
import { CtlError } from '../io.ts'
import { printable } from '../layout.ts'
import { listPaths } from '../skipped-files.ts'
import type { LocalFolder } from './local-folder.ts'
import type { FileChange } from './match-files.ts'
import type { Folder } from './scan.ts'

/** A folder that has only these entries counts as empty, because the system puts them on a blank disk by itself. */
const LEFT_BY_SYSTEM: ReadonlySet<string> = new Set(['lost+found', '.DS_Store'])

export const refusal = (reason: string, option: string): CtlError =>
  new CtlError(`${printable(reason)}. Nothing was changed. Add ${option} to replace it anyway`)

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

/** Returns the paths of the selected subfolders that are empty, and below which the changes delete a file. */
export function emptiedFolders(
  local: LocalFolder,
  files: readonly FileChange[],
  selects: (folder: Folder) => boolean
): string[] {
  const shrinking = new Set<string>()
  for (const { path, entry } of files)
    if (entry === undefined) for (const { index } of path.matchAll(/\//g)) shrinking.add(path.slice(0, index + 1))
  return local.scan.folders
    .filter((one) => one !== local.root && selects(one) && isBlank(local, one))
    .map((one) => local.pathOf(one, ''))
    .filter((folder) => shrinking.has(folder))
}

/**
 * Refuses to delete the files of a subfolder that is empty, and that is a mount or should be one according to
 * `/etc/fstab`. Unlike `checkMounts`, this needs no cache.
 */
export function checkEmptyMounts(local: LocalFolder, files: readonly FileChange[]): void {
  if (files.every(({ entry }) => entry !== undefined)) return
  const table = orUndefined(() => readFileSync('/etc/fstab', 'utf8')) ?? ''
  const points = new Set(
    table.matchAll(/^[ \t]*[^#\s]\S*[ \t]+(\/\S*)/gm).map(([, path]) => join(unescapeMountPath(path!), '/'))
  )
  const mounts = new Set(local.scan.mounts)
  const emptied = emptiedFolders(local, files, (one) => mounts.has(one) || points.has(one.path))
  if (emptied.length > 0)
    throw refusal(
      `a mount point in the source is empty, but the destination has files there: ${listPaths(emptied)}`,
      '--allow-empty'
    )
}

export function checkBlocked(blocked: readonly string[]): void {
  if (blocked.length > 0)
    throw new CtlError(
      `a file and a folder have changed places in the source, so these excluded paths cannot stay in the destination: ${listPaths(blocked)}. Nothing was changed. Move them away with quorate-ctl files mv, or add --delete-excluded`
    )
}
