/** Finds the files that were only moved, and the files that differ only in their time or were stored without one. */

import { type Outline, unpackCid } from '@quorate/backup/blocks'
import type { Link, LocalFolder } from './local-folder.ts'
import type { PreviousVersion } from './previous-version.ts'
import type { Folder } from './scan.ts'

/** A file that the run adds, changes or deletes. */
export interface FileChange {
  readonly path: string
  /** The entry in the source. A deleted file has none. */
  readonly entry?: readonly [Folder, number]
  /** What the destination has. An added file has nothing there. */
  readonly old?: Link
  /** The other half of a move. */
  twin?: FileChange
  onlyTime?: boolean
  /** Whether the destination has the same content without a mode, which the file needs. */
  gainsMode?: boolean
}

const nameOf = ({ path }: FileChange): string => path.slice(path.lastIndexOf('/') + 1)
const cidOf = ({ entry }: FileChange): string => entry![0].cids[entry![1]]!

/** Equal for two files that differ at most in their times. Other options give other CIDs for the same content. */
function contentOf(cid: string, outline: Outline | undefined): string | undefined {
  if (outline === undefined) return undefined
  const { version, multihash } = unpackCid(cid)
  return [outline.digest, outline.mode, version, multihash.code].join()
}

/** Pairs the files that have the same key. Of several equal files, those with the same name are paired first. */
function pairUp(files: readonly FileChange[], keyOf: (file: FileChange) => string | undefined): void {
  for (const usesName of [true, false]) {
    const groups = Map.groupBy(
      files.filter(({ twin }) => twin === undefined),
      (file) => {
        const key = keyOf(file)
        return key && usesName ? `${nameOf(file)}/${key}` : key
      }
    )
    groups.delete(undefined)
    for (const group of groups.values()) {
      const { added = [], deleted = [] } = Object.groupBy(group, ({ entry }) => (entry ? 'added' : 'deleted'))
      for (const [at, file] of added.slice(0, deleted.length).entries()) {
        file.twin = deleted[at]!
        file.twin.twin = file
      }
    }
  }
}

/** Sizes that differ by a mode and a time, or by the headers of leaves, are in the same class or in adjacent ones. */
const sizeClassOf = (size: number): number => Math.floor(32 * Math.log(size + 2048))

/** Finds the files that the destination has without a mode and a time, so that they are not sent again for that. */
async function matchPlain(local: LocalFolder, previous: PreviousVersion, files: readonly FileChange[]): Promise<void> {
  const isPlain = ({ old }: FileChange): boolean => old !== undefined && !previous.outlines.has(old.cid)
  const classes = new Set(files.filter((file) => !file.entry && isPlain(file)).map(({ old }) => sizeClassOf(old!.size)))
  const cids = new Map<FileChange, string | undefined>()
  for (const file of files) {
    const { entry, old } = file
    if (entry === undefined) continue
    const own = sizeClassOf(entry[0].sizes[entry[1]]!)
    const mayMatch = old
      ? isPlain(file) && Math.abs(sizeClassOf(old.size) - own) <= 1
      : [-1, 0, 1].some((by) => classes.has(own + by))
    if (mayMatch) cids.set(file, await local.plainCidOf(...entry))
  }
  const oneSided = files.filter(({ entry, old }) => entry === undefined || old === undefined)
  pairUp(oneSided, (file) => file.old?.cid ?? cids.get(file))
  for (const [file, cid] of cids) {
    const stored = file.old ?? file.twin?.old
    if (cid !== undefined && cid === stored?.cid) file.gainsMode = !local.keepPlain(...file.entry!, stored)
  }
}

/**
 * Sets `twin`, `onlyTime` and `gainsMode`. A file that is what `get` makes of a stored file takes the CID of
 * that file, which changes the CID of the source.
 */
export async function matchFiles(
  local: LocalFolder,
  previous: PreviousVersion,
  files: readonly FileChange[]
): Promise<void> {
  const oneSided = files.filter(({ entry, old }) => entry === undefined || old === undefined)
  pairUp(oneSided, (file) => file.old?.cid ?? cidOf(file))
  if (!local.storesTimes) return
  const outlineOf = ({ old }: FileChange): Outline | undefined => old && previous.outlines.get(old.cid)
  const unmatched = files.filter(({ twin }) => twin === undefined)
  // Only a file of about the size of a stored one is read again. A time takes up to 18 bytes, in steps of one.
  const sizes = new Set(unmatched.flatMap((file) => (!file.entry && outlineOf(file) ? [file.old!.size >> 5] : [])))
  const contents = new Map<FileChange, string | undefined>()
  for (const file of unmatched) {
    const { entry, old } = file
    const stored = old && contentOf(old.cid, outlineOf(file))
    if (entry === undefined) {
      contents.set(file, stored)
      continue
    }
    const size = entry[0].sizes[entry[1]]!
    const mayMatch = old
      ? stored && Math.abs(old.size - size) < 32
      : [-32, 0, 32].some((by) => sizes.has((size + by) >> 5))
    const outline = mayMatch ? await local.outlineOf(...entry) : undefined
    contents.set(file, contentOf(cidOf(file), outline))
    if (outline !== undefined && old !== undefined) file.onlyTime = contents.get(file) === stored
  }
  // Equal files may have different times, and each should find the stored file with its own.
  const secondOf = (file: FileChange) => (file.entry ? local.secondOf(...file.entry) : outlineOf(file)?.mtime)
  pairUp(oneSided, (file) => contents.get(file) && `${contents.get(file)} ${secondOf(file)}`)
  pairUp(oneSided, (file) => contents.get(file))
  for (const file of unmatched) {
    const stored = file.onlyTime ? file : file.twin
    if (file.entry && stored) local.keepTime(...file.entry, outlineOf(stored)!, stored.old)
  }
  await matchPlain(
    local,
    previous,
    unmatched.filter(({ twin }) => twin === undefined)
  )
}
