/**
 * Defines the stored record of a tree, which is the folder of mutable files that belongs to the operators or to one
 * owner. The record holds only CIDs and numbers. `tree-ops.ts` defines the commands that change it, and
 * `tree-writes.ts` applies them. Trees require feature level 11.
 */

import { createHash } from 'node:crypto'
import { ByteReader, ByteWriter, errorMessage, MalformedError } from '@quorate/base'
import type { CidString, PeerIdString } from '@quorate/client/api'
import { readCid, writeCid } from '../owners/owned-content.ts'
import { readOptional, writeOptional } from '../owners/owner-ops.ts'
import { readOwnerName } from '../owners/stored-owner.ts'
import { cidFromBytes } from '../pins/pin-codec.ts'
import { checkFactors } from '../pins/replication-factors.ts'
import { PURGED_PREFIX, TREE_PREFIX } from '../store/state-store.ts'

/** The root of a tree that has no record. */
export const EMPTY_ROOT: CidString = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'

export interface TreeRoots {
  /** The folder that users see. */
  readonly root: CidString
  /** The folder that contains `root` and the removed files. It exists only while removed files are kept. */
  readonly outer?: CidString | undefined
}

/** One version of a tree. The tree has a claim with these replication factors on each of the roots. */
export interface TreeVersion extends TreeRoots {
  readonly replicationFactorMin: number
  readonly replicationFactorMax: number
  /** When the version was staged. */
  readonly timestampMs: number
}

/** A version that is waiting for its copies. */
export interface StagedVersion extends TreeVersion {
  /** The peers that are to hold the roots. Empty with the replication factor -1. */
  readonly allocations: readonly PeerIdString[]
  /**
   * The allocations that the current root had when the leader chose `allocations`. If repair or draining moves the
   * current root before the switch, the new version follows it.
   */
  readonly from: readonly PeerIdString[]
}

export interface StoredTree {
  /** The name of the owner, or '' for the operators' tree. */
  readonly id: string
  /** The number of switches so far. */
  readonly revision: number
  /** Undefined until the first switch. The tree is then the empty folder, and has no claim on it. */
  readonly current?: TreeVersion | undefined
  readonly staged?: StagedVersion | undefined
  /** The size of the distinct blocks of the current version, including its removed files. */
  readonly bytes: number
  /** The earliest time at which removed files expire. */
  readonly expiresAtMs?: number | undefined
  /** How long removed files are kept. @default `cluster.keep_removed` */
  readonly keepMs?: number | undefined
  /** The most recent edits, oldest first. Use `wasApplied` to look one up. */
  readonly edits: Uint8Array
}

export type StoredTrees = ReadonlyMap<string, StoredTree>

const RECORD_VERSION = 1
/** The version of a record that ends with `keepMs`. */
const WITH_RETENTION = 2
/** An entry of `edits` is the beginning of the hash of the edit's ID, followed by the revision that it produced. */
const HASH_BYTES = 10
const REVISION_BYTES = 6
const EDIT_BYTES = HASH_BYTES + REVISION_BYTES
const REMEMBERED_EDITS = 512

export const treeKey = (id: string): string => `${TREE_PREFIX}${id}/`

/** Returns the record of a tree, or that of an empty tree with the revision 0 if there is none. */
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
  for (let at = 0; at < edits.length; at += EDIT_BYTES) if (hash.compare(edits, at, at + HASH_BYTES) === 0) return true
  const isFull = edits.length >= REMEMBERED_EDITS * EDIT_BYTES
  return isFull && edits.readUIntBE(HASH_BYTES, REVISION_BYTES) > sinceRevision ? undefined : false
}

export function encodeTree({
  id,
  revision,
  current,
  staged,
  bytes,
  expiresAtMs,
  edits,
  keepMs
}: StoredTree): Uint8Array {
  const version = keepMs === undefined ? RECORD_VERSION : WITH_RETENTION
  const writer = writeTreeId(new ByteWriter().u8(version), id).varint(revision).varint(bytes)
  writeOptional(writer, expiresAtMs).u8(Number(current !== undefined))
  if (current !== undefined) writeVersion(writer, current)
  writeStaged(writer, staged).bytes(edits)
  return (keepMs === undefined ? writer : writer.varint(keepMs)).finish()
}

/** @throws {MalformedError} if the bytes are not exactly one record */
export function decodeTree(record: Uint8Array): StoredTree {
  const reader = new ByteReader(record)
  const version = reader.u8()
  if (version !== RECORD_VERSION && version !== WITH_RETENTION)
    throw new MalformedError(`the record of a tree has the unknown version ${version}`)
  const head = { id: readTreeId(reader), revision: reader.varint(), bytes: reader.varint() }
  const [expiresAtMs, current] = [readOptional(reader), readFlag(reader) ? readVersion(reader) : undefined]
  const [staged, edits] = [readStaged(reader), new Uint8Array(reader.bytes())]
  const keepMs = version === WITH_RETENTION ? reader.varint() : undefined
  reader.end()
  if (edits.length % EDIT_BYTES !== 0) throw new MalformedError(`the edits of a tree have ${edits.length} bytes`)
  return { ...head, expiresAtMs, current, staged, edits, keepMs }
}

/**
 * Maximum size of the list of a tree's purged files, which the state stores without reading it
 * (`features/files/purged-files.ts`). The list has a key of its own, so that ordinary changes do not write it again.
 */
export const MAX_PURGED_BYTES = 128 * 1024

export const purgedKey = (id: string): string => `${PURGED_PREFIX}${id}/`

export const encodePurged = (id: string, purged: Uint8Array): Uint8Array =>
  writeTreeId(new ByteWriter(), id).bytes(purged).finish()

/** @throws {MalformedError} */
export function decodePurged(record: Uint8Array): { readonly id: string; readonly purged: Uint8Array } {
  const reader = new ByteReader(record)
  const decoded = { id: readTreeId(reader), purged: readPurged(reader) }
  reader.end()
  return decoded
}

export function readPurged(reader: ByteReader): Uint8Array {
  const bytes = reader.bytes()
  if (bytes.length > MAX_PURGED_BYTES) throw new MalformedError(`a list of purged files has ${bytes.length} bytes`)
  return bytes
}

export function readFlag(reader: ByteReader): boolean {
  const byte = reader.u8()
  if (byte > 1) throw new MalformedError(`a flag has the value ${byte}`)
  return byte === 1
}

export const writeTreeId = (writer: ByteWriter, id: string): ByteWriter =>
  id === '' ? writer.u8(0) : writer.u8(1).string(id)
export const readTreeId = (reader: ByteReader): string => (readFlag(reader) ? readOwnerName(reader) : '')

export const writeRoots = (writer: ByteWriter, { root, outer }: TreeRoots): ByteWriter =>
  writeCid(writeCid(writer, root), outer)

export function readRoots(reader: ByteReader): TreeRoots {
  const [root, outer] = [cidFromBytes(reader.bytes()), readCid(reader)]
  if (root === outer) throw new MalformedError(`${root} cannot be both roots of a tree`)
  return { root, outer }
}

const writeVersion = (writer: ByteWriter, version: TreeVersion): ByteWriter =>
  writeRoots(writer, version)
    .varint(version.replicationFactorMin + 1)
    .varint(version.replicationFactorMax + 1)
    .varint(Math.floor(version.timestampMs))

function readVersion(reader: ByteReader): TreeVersion {
  const roots = readRoots(reader)
  const [replicationFactorMin, replicationFactorMax] = [reader.varint() - 1, reader.varint() - 1]
  try {
    checkFactors(replicationFactorMin, replicationFactorMax)
  } catch (cause) {
    throw new MalformedError(errorMessage(cause), { cause })
  }
  return { ...roots, replicationFactorMin, replicationFactorMax, timestampMs: reader.varint() }
}

export function writeStaged(writer: ByteWriter, staged: StagedVersion | undefined): ByteWriter {
  if (staged === undefined) return writer.u8(0)
  writeVersion(writer.u8(1), staged)
  for (const peers of [staged.allocations, staged.from]) {
    writer.varint(peers.length)
    for (const peer of peers) writer.string(peer)
  }
  return writer
}

export function readStaged(reader: ByteReader): StagedVersion | undefined {
  if (!readFlag(reader)) return undefined
  const readPeers = (): PeerIdString[] => Array.from({ length: reader.count(1) }, () => reader.string())
  return { ...readVersion(reader), allocations: readPeers(), from: readPeers() }
}
