/**
 * Defines the stored record of a tree, which is the folder of mutable files that belongs to the operators or to one
 * owner. The record holds only CIDs and numbers. `tree-ops.ts` defines the commands that change it, and
 * `tree-writes.ts` applies them.
 */

import { createHash } from 'node:crypto'
import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import * as codec from '../codec.ts'
import { ownerName } from '../owners/stored-owner.ts'
import { binaryCid, optionalCid } from '../pins/pin-codec.ts'
import { checkFactors } from '../pins/replication-factors.ts'
import { PURGED_PREFIX, TREE_PREFIX } from '../store/state-store.ts'

/** The root of a tree that has no record. */
export const EMPTY_ROOT: CidString = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'

const zeroOrOne = codec.checked(codec.byte, (byte) => byte > 1 && `a flag has the value ${byte}`)
export const strictFlag = codec.converted<boolean, number>(zeroOrOne, Number, Boolean)

export const treeId = codec.converted(
  codec.optional(ownerName, strictFlag),
  (id: string) => id || undefined,
  (owner) => owner ?? ''
)

export const rootFields = {
  /** The folder that users see. */
  root: binaryCid,
  /** The folder that contains `root` and the removed files. It exists only while removed files are kept. */
  outer: optionalCid
}
const roots = codec.struct(rootFields)
export type TreeRoots = codec.Value<typeof roots>
export const faultOfRoots = ({ root, outer }: TreeRoots) => root === outer && `${root} cannot be both roots of a tree`

const factor = codec.converted(
  codec.varint,
  (value: number) => value + 1,
  (stored) => stored - 1
)
const rootsWithFactors = codec.parsed(
  codec.extended(codec.checked(roots, faultOfRoots), { replicationFactorMin: factor, replicationFactorMax: factor }),
  (version) => {
    codec.orMalformed(() => checkFactors(version.replicationFactorMin, version.replicationFactorMax))
    return version
  }
)

const treeVersion = codec.extended(rootsWithFactors, {
  /** When the version was staged. */
  timestampMs: codec.converted(codec.varint, Math.floor, (ms) => ms)
})
/** One version of a tree. The tree has a claim with these replication factors on each of the roots. */
export type TreeVersion = codec.Value<typeof treeVersion>

export const stagedVersion = codec.extended(treeVersion, {
  /** The peers that are to hold the roots. Empty with the replication factor -1. */
  allocations: codec.strings,
  /**
   * The allocations that the current root had when the leader chose `allocations`. If repair or draining moves the
   * current root before the switch, the new version follows it.
   */
  from: codec.strings
})
/** A version that is waiting for its copies. */
export type StagedVersion = codec.Value<typeof stagedVersion>

const storedTree = codec.struct({
  /** The name of the owner, or '' for the operators' tree. */
  id: treeId,
  /** The number of switches so far. */
  revision: codec.varint,
  /** The size of the distinct blocks of the current version, including its removed files, but without `softBytes`. */
  bytes: codec.varint,
  /** The earliest time at which removed files expire. */
  expiresAtMs: codec.optionalVarint,
  /** Undefined until the first switch. The tree is then the empty folder, and has no claim on it. */
  current: codec.optional(treeVersion, strictFlag),
  staged: codec.optional(stagedVersion, strictFlag),
  /** The most recent edits, oldest first. Use `wasApplied` to look one up. */
  edits: codec.copiedBytes
})

/** The size of the removed files of an owner's tree. */
export const pastSizes = codec.struct({
  /** The size of the blocks that only removed files need. */
  removedBytes: codec.varint,
  /** The part of that size which belongs to the default history. It gives way, so it is no usage of the quota. */
  softBytes: codec.varint
})
export type PastSizes = codec.Value<typeof pastSizes>

export interface StoredTree extends codec.Value<typeof storedTree> {
  /** How long removed files are kept. @default `cluster.keep_removed`, or else the default history */
  readonly keepMs?: number | undefined
  /** Whether strangers may get the tree and its past. */
  readonly isPublic?: true | undefined
  /** Undefined for the operators' tree, and if the last change was made below `DEFAULT_HISTORY_LEVEL`. */
  readonly past?: PastSizes | undefined
}

/** Returns the size of a version with all of its removed files. */
export const totalBytesOf = ({ bytes, past }: Pick<StoredTree, 'bytes' | 'past'>): number =>
  bytes + (past?.softBytes ?? 0)

export type StoredTrees = ReadonlyMap<string, StoredTree>

const RECORD_VERSION = 1
/** The version of a record that ends with `keepMs`. */
const WITH_RETENTION = 2
/** The version of the record of a public tree, which ends with an optional `keepMs`. */
const PUBLIC = 3
/** The version of a record that ends with an optional `keepMs`, `isPublic` and `past`. */
const WITH_PAST = 4
/** An entry of `edits` is the beginning of the hash of the edit's ID, followed by the revision that it produced. */
const HASH_BYTES = 10
const REVISION_BYTES = 6
const EDIT_BYTES = HASH_BYTES + REVISION_BYTES
const REMEMBERED_EDITS = 512

export const treeKey = (id: string): string => `${TREE_PREFIX}${id}/`

/** Returns the record of a tree. A tree without a record is returned as empty, with revision 0. */
export const treeIn = (trees: StoredTrees, id: string): StoredTree =>
  trees.get(id) ?? { id, revision: 0, bytes: 0, edits: new Uint8Array(0) }

/** Returns the CIDs on which a version has claims. */
export const rootsOf = (version: TreeRoots | undefined): CidString[] =>
  version === undefined ? [] : version.outer === undefined ? [version.root] : [version.root, version.outer]

/** Whether a version has neither files nor removed files. */
export const isEmptyVersion = (version: TreeRoots | undefined): boolean =>
  rootsOf(version).every((cid) => cid === EMPTY_ROOT)

const hashOf = (editId: string): Buffer => createHash('sha256').update(editId).digest().subarray(0, HASH_BYTES)

/** Returns the list of the most recent edits after a switch to `revision`. */
export function withEdits(edits: Uint8Array, editIds: readonly string[], revision: number): Uint8Array {
  const suffix = Buffer.alloc(REVISION_BYTES)
  suffix.writeUIntBE(revision, 0, REVISION_BYTES)
  const all = Buffer.concat([edits, ...editIds.flatMap((id) => [hashOf(id), suffix])])
  return new Uint8Array(all.subarray(-REMEMBERED_EDITS * EDIT_BYTES))
}

/**
 * Tells whether an edit has been applied to a tree.
 *
 * @param sinceRevision - a revision that the tree had before the edit was first sent
 * @returns undefined if that is unknown, because too many edits have been applied since
 */
export function wasApplied(tree: StoredTree, editId: string, sinceRevision: number): boolean | undefined {
  const [edits, hash] = [Buffer.from(tree.edits), hashOf(editId)]
  for (let at = edits.indexOf(hash); at >= 0; at = edits.indexOf(hash, at + 1)) if (at % EDIT_BYTES === 0) return true
  const isFull = edits.length >= REMEMBERED_EDITS * EDIT_BYTES
  return isFull && edits.readUIntBE(HASH_BYTES, REVISION_BYTES) > sinceRevision ? undefined : false
}

const publicRetention = codec.optional(codec.varint, strictFlag)
const withPast = codec.struct({ keepMs: publicRetention, isPublic: strictFlag, past: pastSizes })

export function encodeTree(tree: StoredTree): Uint8Array {
  if (tree.past !== undefined) {
    const writer = new ByteWriter().u8(WITH_PAST)
    storedTree.write(writer, tree)
    withPast.write(writer, { keepMs: tree.keepMs, isPublic: tree.isPublic === true, past: tree.past })
    return writer.finish()
  }
  if (tree.isPublic === true) {
    const writer = new ByteWriter().u8(PUBLIC)
    storedTree.write(writer, tree)
    publicRetention.write(writer, tree.keepMs)
    return writer.finish()
  }
  const writer = new ByteWriter().u8(tree.keepMs === undefined ? RECORD_VERSION : WITH_RETENTION)
  storedTree.write(writer, tree)
  return (tree.keepMs === undefined ? writer : writer.varint(tree.keepMs)).finish()
}

/** @throws {MalformedError} if the bytes are not exactly one record */
export function decodeTree(record: Uint8Array): StoredTree {
  const reader = new ByteReader(record)
  const version = codec.readVersion(reader, 'a tree', WITH_PAST)
  const { edits, ...head } = storedTree.read(reader)
  const { keepMs, isPublic, past } = readSettings(reader, version)
  reader.end()
  if (edits.length % EDIT_BYTES !== 0) throw new MalformedError(`the edits of a tree have ${edits.length} bytes`)
  return { ...head, edits, keepMs, ...(isPublic && { isPublic }), ...(past && { past }) }
}

function readSettings(reader: ByteReader, version: number): Partial<codec.Value<typeof withPast>> {
  if (version === WITH_PAST) return withPast.read(reader)
  if (version === PUBLIC) return { keepMs: publicRetention.read(reader), isPublic: true }
  return version === WITH_RETENTION ? { keepMs: reader.varint() } : {}
}

/**
 * Maximum size of the list of a tree's purged files, which the state stores without reading it
 * (`features/files/purged-files.ts`). The list has a key of its own, so that ordinary changes do not write it again.
 */
export const MAX_PURGED_BYTES = 128 * 1024

export const purgedKey = (id: string): string => `${PURGED_PREFIX}${id}/`

export const purgedFiles = codec.checked(
  codec.bytes,
  ({ length }) => length > MAX_PURGED_BYTES && `a list of purged files has ${length} bytes`
)
const purgedRecord = codec.struct({ id: treeId, purged: purgedFiles })

export const encodePurged = (id: string, purged: Uint8Array): Uint8Array => codec.encode(purgedRecord, { id, purged })

/** @throws {MalformedError} */
export const decodePurged = (record: Uint8Array) => codec.decode(purgedRecord, new ByteReader(record))
