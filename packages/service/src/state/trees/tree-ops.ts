/**
 * Defines the commands that change trees (`stored-tree.ts`), and encodes the bytes that follow the kind byte
 * (`ops.ts`).
 *
 * A version whose holders have leased it takes one command, `tree-commit`. Any other takes two: `tree-stage` claims the
 * new roots, so that the holders fetch them, and `tree-switch` makes them current once they have their copies. All
 * three are refused unless the tree still has the given `revision`.
 */

import * as codec from '../codec.ts'
import { binaryCid } from '../pins/pin-codec.ts'
import { lastSync } from './last-syncs.ts'
import { faultOfRoots, pastSizes, purgedFiles, rootFields, stagedVersion, strictFlag, treeId } from './stored-tree.ts'

/** Limits of one `tree-switch`: the number of edits, and the number of upload claims that it ends. */
export const switchLimits = { edits: 256, releases: 4096 } as const

function limitedList<T>(what: keyof typeof switchLimits, item: codec.Codec<T>) {
  const limit = switchLimits[what]
  return codec.list(item, 1, (length) => length > limit && `it has ${length} ${what}, and the limit is ${limit}`)
}

/** `tree` is the name of an owner, or '' for the operators' tree. */
const head = { tree: treeId, revision: codec.varint }

/** What a command that makes a version current says about it. */
const result = {
  /** The size of the distinct blocks of `outer`, or of `root` if there is no outer root, without `past.softBytes`. */
  bytes: codec.varint,
  /**
   * The size of the file content that the edits have permanently deleted or overwritten, as far as the leader knows it.
   * The state assumes at least the amount by which the tree has shrunk.
   */
  freedBytes: codec.converted<number | undefined, number>(codec.varint, (bytes) => bytes ?? 0, Number),
  /** The earliest time at which removed files of the new version expire. */
  expiresAtMs: codec.optionalVarint,
  /** Ignores the owner's quota. It is set if the edits only remove files, or if they restore a backup. */
  isUnlimited: strictFlag,
  editIds: limitedList('edits', codec.string),
  /** The CIDs whose temporary upload claims end. For the tree of an owner, these are that owner's claims. */
  releases: limitedList('releases', binaryCid),
  /** The syncs among the edits. The field needs `SAFE_DEFAULTS_LEVEL`, and is empty only if `past` follows. */
  syncs: codec.trailing(limitedList('edits', lastSync)),
  /** The field needs `syncs` and `DEFAULT_HISTORY_LEVEL`. */
  past: codec.trailing(pastSizes)
}

const faultOfResult = ({ syncs, past }: { readonly syncs?: readonly unknown[] | undefined; readonly past?: unknown }) =>
  syncs?.length === 0 && past === undefined && 'it has no syncs'

export const treeCommands = {
  /** Claims the roots of a new version in place of any that were staged before. Without `staged`, it cancels. */
  'tree-stage': codec.struct({ ...head, staged: codec.optional(stagedVersion, strictFlag) }),
  /** Makes the staged version current, provided that it has these roots. A refusal leaves it staged. */
  'tree-switch': codec.checked(
    codec.extended(codec.checked(codec.struct({ ...head, ...rootFields }), faultOfRoots), result),
    faultOfResult
  ),
  /** Makes a version current. It is refused if a version is staged, or if the fence has reached `fence`. */
  'tree-commit': codec.checked(
    codec.struct({ ...head, fence: codec.varint, staged: stagedVersion, ...result }),
    faultOfResult
  ),
  /** Deletes a tree with its removed files. Used when its owner is removed. */
  'tree-remove': codec.struct(head),
  /** Replaces the list of the files that were purged from a tree. It precedes the switch that purges them. */
  'tree-purged': codec.struct({ ...head, purged: purgedFiles }),
  /** Sets the retention period. It does not depend on the revision. */
  'tree-keep': codec.struct({ ...head, keepMs: codec.optionalVarint }),
  /** Makes a tree public or private, with its past. It does not depend on the revision, and needs `privacy-begin`. */
  'tree-public': codec.struct({ ...head, isPublic: strictFlag })
}
export type TreeOperation = codec.Commands<typeof treeCommands>
