/**
 * Defines the stored record of a denial (an entry in the list of content that the cluster refuses), and the commands
 * that change this list (decision 0069). `denial-writes.ts` applies the commands.
 */

import { ByteReader, ByteWriter } from '@quorate/base'
import { type CidString, type Denial, denialLimits } from '@quorate/client/api'
import type { DenialRequest, DeniedBlock } from '@quorate/ports'
import * as codec from '../codec.ts'
import { binaryCid, cidToBytes } from '../pins/pin-codec.ts'
import { MAX_BY_LENGTH } from '../pins/removed-pin.ts'

const RECORD_VERSION = 1

export type NewDenial = Omit<Denial, 'erased'>

const limited = (what: string, limit: number, text = codec.string) =>
  codec.checked(text, ({ length }) => length > limit && `${what} of a denial has ${length} characters`)

export const denialLayout: codec.Codec<NewDenial> = codec.struct({
  cid: limited('the CID', denialLimits.cid, binaryCid),
  path: limited('the path', denialLimits.path),
  reason: limited('the reason', denialLimits.reason),
  by: limited('the author', MAX_BY_LENGTH),
  deniedAtMs: codec.checked(
    codec.varint,
    (ms) => Number.isNaN(new Date(ms).getTime()) && 'a denial has an invalid time'
  )
})

const storedDenial = codec.extended(denialLayout, {
  erasedIndex: codec.varint,
  /** The number of chunks in the stored list of the blocks below the denied block (`erase-ops.ts`). */
  chunkCount: codec.varint,
  /** Whether the stored list contains all blocks below the denied block. */
  isComplete: codec.flag
})
export type StoredDenial = codec.Value<typeof storedDenial> & DeniedBlock
export const NOT_ERASED = { erasedIndex: 0, chunkCount: 0, isComplete: false } as const
/** All denials, keyed by the result of `hashOfCid`. */
export type StoredDenials = ReadonlyMap<string, StoredDenial>

export const denialCommands = {
  /** Adds a denial. If the block is already denied, the denial keeps its CID, its time and its `erasedIndex`. */
  'deny-add': codec.struct({ denial: denialLayout }),
  'deny-remove': codec.struct({ cid: binaryCid }),
  /**
   * Restores the denials of a backup. An existing denial is not changed, except that it is marked as erased if the
   * backup says so.
   */
  'deny-restore': codec.struct({ denials: codec.list(codec.extended(denialLayout, { erased: codec.flag }), 6) })
}
export type DenialOperation = codec.Commands<typeof denialCommands>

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

export const encodeDenial = (denial: StoredDenial): Uint8Array =>
  codec.encode(storedDenial, denial, new ByteWriter().u8(RECORD_VERSION))

/** @throws {MalformedError} if the bytes are not exactly one record */
export function decodeDenial(bytes: Uint8Array): StoredDenial {
  const reader = new ByteReader(bytes)
  codec.readVersion(reader, 'a denial', RECORD_VERSION)
  return codec.decode(storedDenial, reader)
}
