/**
 * Defines the commands that erase content, and the stored list of the blocks below an erased block (decision 0069).
 *
 * An erasure consists of one `erase-begin`, any number of `erase-list` commands, and one `erase`. Claims are removed
 * only in the last step, after the list of blocks is stored. Otherwise a garbage collection could delete the blocks
 * that must be read to build the list.
 */

import { ByteReader, MalformedError } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { Claimant } from '@quorate/ports'
import * as codec from '../codec.ts'
import { binaryCid, cidFromBytes } from '../pins/pin-codec.ts'
import { readClaimant } from '../pins/stored-claims.ts'
import { ERASED_PREFIX } from '../store/state-store.ts'
import { denialLayout, hashOfCid } from './stored-denial.ts'

/**
 * Limits of the list of blocks: the number of blocks in one chunk, the size of one CID, and the number of chunks for
 * one erased block.
 */
export const listLimits = { blocks: 1024, cidBytes: 128, chunks: 8192 } as const

const claimRemoval = codec.struct({
  cid: binaryCid,
  /**
   * Selects what is removed:
   *
   * - For a claimant of an owner: everything that the owner has of the CID.
   * - For any other claimant: its claim, and the CID's entry in the operators' trash.
   * - If undefined: all claims that do not belong to owners, and the CID's entry in the operators' trash.
   *
   * The claims of a tree's current version are never removed. The content must be removed from the tree instead.
   */
  claimant: codec.optional<Claimant>({ ...codec.string, read: readClaimant }, codec.flag)
})
/** Selects claims on one CID that an erasure removes. The removed claims bypass the trash. */
export type ClaimRemoval = codec.Value<typeof claimRemoval>

const endings = codec.list(codec.parsed(claimRemoval, codec.withoutUndefined), 2)

const blockCid = codec.parsed(codec.bytes, (bytes) => {
  if (bytes.length > listLimits.cidBytes) throw new MalformedError(`the CID of a block has ${bytes.length} bytes`)
  cidFromBytes(bytes)
  return bytes
})
const blocks = codec.list(
  blockCid,
  1,
  (length) => length > listLimits.blocks && `a list of erased blocks has ${length} entries`
)

export const eraseCommands = {
  /**
   * Denies the block. Fails if a pin in `endings` is protected. If the block is already denied and the new reason is
   * empty, the existing reason is kept.
   */
  'erase-begin': codec.struct({ denial: denialLayout, endings }),
  /** Appends one chunk to the list of the blocks below a denied block. */
  'erase-list': codec.struct({ erased: binaryCid, blocks }),
  /**
   * Removes the claims in `endings`, and marks the block as erased, so that every peer deletes the content. Fails if
   * one of the pins is protected. With `isRepeat`, it also fails unless the block is already marked as erased.
   */
  erase: codec.struct({ erased: binaryCid, endings, isComplete: codec.flag, isRepeat: codec.flag })
}
export type EraseOperation = codec.Commands<typeof eraseCommands>

export const erasedMessage = (cid: CidString): string => `${cid} was erased by the operators, and cannot be pinned`

const chunkLayout = codec.struct({
  erased: binaryCid,
  /** The position of this chunk in the list, starting at 0. */
  number: codec.varint,
  /** The CIDs of the blocks, as bytes. */
  blocks
})
/** One part of the list of the blocks below an erased block. */
export type Chunk = codec.Value<typeof chunkLayout>

export const chunkKey = (erased: CidString, number: number): string =>
  `${ERASED_PREFIX}${hashOfCid(erased)}/${number.toString(16).padStart(4, '0')}`

export const encodeChunk = (chunk: Chunk): Uint8Array => codec.encode(chunkLayout, chunk)

/** @throws {MalformedError} */
export const decodeChunk = (record: Uint8Array): Chunk => codec.decode(chunkLayout, new ByteReader(record))
