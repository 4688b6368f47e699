/**
 * Defines the stored record of a denial (an entry in the list of content that the cluster refuses), and the commands
 * that change this list (decision 0069). `denial-writes.ts` applies the commands. They require feature level 9.
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import { type CidString, type Denial, denialLimits } from '@quorate/client/api'
import type { DenialRequest, DeniedBlock } from '@quorate/ports'
import { cidFromBytes, cidToBytes } from '../pins/pin-codec.ts'
import { MAX_BY_LENGTH } from '../pins/removed-pin.ts'

const RECORD_VERSION = 1

export type NewDenial = Omit<Denial, 'erased'>
export interface StoredDenial extends NewDenial, DeniedBlock {
  /** The number of chunks in the stored list of the blocks below the denied block (`erase-ops.ts`). */
  readonly chunkCount: number
  /** Whether the stored list contains all blocks below the denied block. */
  readonly isComplete: boolean
}
export const NOT_ERASED = { erasedIndex: 0, chunkCount: 0, isComplete: false } as const
/** All denials, keyed by the result of `hashOfCid`. */
export type StoredDenials = ReadonlyMap<string, StoredDenial>

export type DenialOperation =
  /** Adds a denial. If the block is already denied, the denial keeps its CID, its time and its `erasedIndex`. */
  | { readonly kind: 'deny-add'; readonly denial: NewDenial }
  | { readonly kind: 'deny-remove'; readonly cid: CidString }
  /**
   * Restores the denials of a backup. An existing denial is not changed, except that it is marked as erased if the
   * backup says so.
   */
  | { readonly kind: 'deny-restore'; readonly denials: readonly Denial[] }

export type DenialErrorCode = 'DENIAL_NOT_FOUND' | 'TOO_MANY_DENIALS'

/**
 * Returns the multihash of a CID in hex. It is the same for all CID versions and codecs of a block.
 *
 * @throws {TypeError} if `cid` is not a CID
 */
export function hashOfCid(cid: CidString): string {
  const bytes = cidToBytes(cid)
  let start = 0
  // A CIDv0 is just a multihash. In a CIDv1, the multihash follows the version byte and the varint of the codec.
  if (bytes[0] === 1) for (start = 2; bytes[start - 1]! >= 0x80; ) start++
  return Buffer.from(bytes.subarray(start)).toString('hex')
}

export const shownDenial = ({ erasedIndex, chunkCount: _count, isComplete: _is, ...denial }: StoredDenial): Denial => ({
  ...denial,
  erased: erasedIndex > 0
})

/** Builds the denial for a request. The reason and the path must have been validated already. */
export const newDenial = ({ cid, path, reason, by }: DenialRequest, deniedAtMs: number): NewDenial => ({
  cid,
  path,
  reason,
  by: by.slice(0, MAX_BY_LENGTH).toWellFormed(),
  deniedAtMs
})

export const writeDenial = (writer: ByteWriter, { cid, path, reason, by, deniedAtMs }: NewDenial): ByteWriter =>
  writer.bytes(cidToBytes(cid)).string(path).string(reason).string(by).varint(deniedAtMs)

/** @throws {MalformedError} */
export function readDenial(reader: ByteReader): NewDenial {
  const cid = cidFromBytes(reader.bytes())
  const text = (what: string, limit: number): string => {
    const read = reader.string()
    if (read.length > limit) throw new MalformedError(`${what} of a denial has ${read.length} characters`)
    return read
  }
  if (cid.length > denialLimits.cid) throw new MalformedError(`the CID of a denial has ${cid.length} characters`)
  const denial = {
    cid,
    path: text('the path', denialLimits.path),
    reason: text('the reason', denialLimits.reason),
    by: text('the author', MAX_BY_LENGTH),
    deniedAtMs: reader.varint()
  }
  if (Number.isNaN(new Date(denial.deniedAtMs).getTime())) throw new MalformedError('a denial has an invalid time')
  return denial
}

export const encodeDenial = (denial: StoredDenial): Uint8Array =>
  writeDenial(new ByteWriter().u8(RECORD_VERSION), denial)
    .varint(denial.erasedIndex)
    .varint(denial.chunkCount)
    .u8(Number(denial.isComplete))
    .finish()

/** @throws {MalformedError} if the bytes are not exactly one record */
export function decodeDenial(bytes: Uint8Array): StoredDenial {
  const reader = new ByteReader(bytes)
  const version = reader.u8()
  if (version !== RECORD_VERSION) throw new MalformedError(`the record of a denial has the unknown version ${version}`)
  const denial = {
    ...readDenial(reader),
    erasedIndex: reader.varint(),
    chunkCount: reader.varint(),
    isComplete: reader.u8() === 1
  }
  reader.end()
  return denial
}

/** Writes the body of a denial command, which follows the kind byte that `ops.ts` writes. */
export function writeDenialOperation(writer: ByteWriter, operation: DenialOperation): ByteWriter {
  if (operation.kind === 'deny-add') return writeDenial(writer, operation.denial)
  if (operation.kind === 'deny-remove') return writer.bytes(cidToBytes(operation.cid))
  writer.varint(operation.denials.length)
  for (const denial of operation.denials) writeDenial(writer, denial).u8(Number(denial.erased))
  return writer
}

/** @throws {MalformedError} */
export function readDenialOperation(kind: DenialOperation['kind'], reader: ByteReader): DenialOperation {
  if (kind === 'deny-add') return { kind, denial: readDenial(reader) }
  if (kind === 'deny-remove') return { kind, cid: cidFromBytes(reader.bytes()) }
  const read = (): Denial => ({ ...readDenial(reader), erased: reader.u8() === 1 })
  return { kind, denials: Array.from({ length: reader.count(6) }, read) }
}
