/**
 * Defines the commands that change trees (`stored-tree.ts`), and encodes the bytes that follow the kind byte
 * (`ops.ts`). These commands require feature level 11, `tree-purged` level 12, and `tree-keep` level 13.
 *
 * A change takes two commands. `tree-stage` claims the new roots, so that the holders fetch them. Once they have their
 * copies, `tree-switch` makes them current. Both are refused unless the tree still has the given `revision`.
 */

import { type ByteReader, type ByteWriter, MalformedError } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import { writeCid } from '../owners/owned-content.ts'
import { readOptional, writeOptional } from '../owners/owner-ops.ts'
import { cidFromBytes } from '../pins/pin-codec.ts'
import {
  readFlag,
  readPurged,
  readRoots,
  readStaged,
  readTreeId,
  type StagedVersion,
  type TreeRoots,
  writeRoots,
  writeStaged,
  writeTreeId
} from './stored-tree.ts'

/** Limits of one `tree-switch`: the number of edits, and the number of upload claims that it ends. */
export const switchLimits = { edits: 256, releases: 4096 } as const

/** `tree` is the name of an owner, or '' for the operators' tree. */
export type TreeOperation = { readonly tree: string } & (
  | {
      /** Claims the roots of a new version in place of any that were staged before. Without `staged`, it cancels. */
      readonly kind: 'tree-stage'
      readonly revision: number
      readonly staged?: StagedVersion | undefined
    }
  | (TreeRoots & {
      /** Makes the staged version current, provided that it has these roots. A refusal leaves it staged. */
      readonly kind: 'tree-switch'
      readonly revision: number
      /** The size of the distinct blocks of `outer`, or of `root` if there is no outer root. */
      readonly bytes: number
      /**
       * The size of the file content that the edits have permanently deleted or overwritten, as far as the leader
       * knows it. The state assumes at least the amount by which the tree has shrunk.
       */
      readonly freedBytes?: number | undefined
      /** The earliest time at which removed files of the new version expire. */
      readonly expiresAtMs?: number | undefined
      readonly editIds: readonly string[]
      /** The CIDs whose temporary upload claims end. For the tree of an owner, these are that owner's claims. */
      readonly releases: readonly CidString[]
      /** Ignores the owner's quota. It is set if the edits only remove files, or if they restore a backup. */
      readonly isUnlimited: boolean
    })
  /** Deletes a tree with its removed files. Used when its owner is removed. */
  | { readonly kind: 'tree-remove'; readonly revision: number }
  /** Replaces the list of the files that were purged from a tree. It precedes the switch that purges them. */
  | { readonly kind: 'tree-purged'; readonly revision: number; readonly purged: Uint8Array }
  /** Sets the retention period. It does not depend on the revision. */
  | { readonly kind: 'tree-keep'; readonly revision: number; readonly keepMs: number | undefined }
)

export const TREE_KINDS = ['tree-stage', 'tree-switch', 'tree-remove', 'tree-purged', 'tree-keep'] as const

export function writeTreeOperation(writer: ByteWriter, operation: TreeOperation): ByteWriter {
  writeTreeId(writer, operation.tree).varint(operation.revision)
  if (operation.kind === 'tree-remove') return writer
  if (operation.kind === 'tree-purged') return writer.bytes(operation.purged)
  if (operation.kind === 'tree-keep') return writeOptional(writer, operation.keepMs)
  if (operation.kind === 'tree-stage') return writeStaged(writer, operation.staged)
  const { bytes, freedBytes = 0, expiresAtMs, editIds, releases, isUnlimited } = operation
  writeOptional(writeRoots(writer, operation).varint(bytes).varint(freedBytes), expiresAtMs).u8(Number(isUnlimited))
  writer.varint(editIds.length)
  for (const id of editIds) writer.string(id)
  writer.varint(releases.length)
  for (const cid of releases) writeCid(writer, cid)
  return writer
}

/** @throws {MalformedError} */
export function readTreeOperation(kind: TreeOperation['kind'], reader: ByteReader): TreeOperation {
  const [tree, revision] = [readTreeId(reader), reader.varint()]
  if (kind === 'tree-remove') return { kind, tree, revision }
  if (kind === 'tree-purged') return { kind, tree, revision, purged: readPurged(reader) }
  if (kind === 'tree-keep') return { kind, tree, revision, keepMs: readOptional(reader) }
  if (kind === 'tree-stage') return { kind, tree, revision, staged: readStaged(reader) }
  const readList = <T>(what: keyof typeof switchLimits, read: () => T): T[] => {
    const length = reader.count(1)
    if (length > switchLimits[what])
      throw new MalformedError(`it has ${length} ${what}, and the limit is ${switchLimits[what]}`)
    return Array.from({ length }, read)
  }
  return {
    kind,
    tree,
    revision,
    ...readRoots(reader),
    bytes: reader.varint(),
    freedBytes: reader.varint(),
    expiresAtMs: readOptional(reader),
    isUnlimited: readFlag(reader),
    editIds: readList('edits', () => reader.string()),
    releases: readList('releases', () => cidFromBytes(reader.bytes()))
  }
}
