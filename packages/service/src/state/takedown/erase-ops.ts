/**
 * Defines the commands that erase content, and the stored list of the blocks below an erased block (decision 0069).
 * These commands require feature level 9.
 *
 * An erasure consists of one `erase-begin`, any number of `erase-list` commands, and one `erase`. Claims are removed
 * only in the last step, after the list of blocks is stored. Otherwise a garbage collection could delete the blocks
 * that must be read to build the list.
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { Claimant } from '@quorate/ports'
import { cidFromBytes, cidToBytes } from '../pins/pin-codec.ts'
import { readClaimant } from '../pins/stored-claims.ts'
import { ERASED_PREFIX } from '../store/state-store.ts'
import { hashOfCid, type NewDenial, readDenial, writeDenial } from './stored-denial.ts'

/**
 * Limits of the list of blocks: the number of blocks in one chunk, the size of one CID, and the number of chunks for
 * one erased block.
 */
export const listLimits = { blocks: 1024, cidBytes: 128, chunks: 8192 } as const

/** Selects claims on one CID that an erasure removes. The removed claims bypass the trash. */
export interface ClaimRemoval {
  readonly cid: CidString
  /**
   * Selects what is removed:
   *
   * - For a claimant of an owner: everything that the owner has of the CID.
   * - For any other claimant: its claim, and the CID's entry in the operators' trash.
   * - If undefined: all claims that do not belong to owners, and the CID's entry in the operators' trash.
   *
   * The claims of a tree's current version are never removed. The content must be removed from the tree instead.
   */
  readonly claimant?: Claimant | undefined
}

export type EraseOperation =
  /**
   * Denies the block. Fails if a pin in `endings` is protected. If the block is already denied and the new reason is
   * empty, the existing reason is kept.
   */
  | { readonly kind: 'erase-begin'; readonly denial: NewDenial; readonly endings: readonly ClaimRemoval[] }
  /** Appends one chunk to the list of the blocks below a denied block. */
  | { readonly kind: 'erase-list'; readonly erased: CidString; readonly blocks: readonly Uint8Array[] }
  /**
   * Removes the claims in `endings`, and marks the block as erased, so that every peer deletes the content. Fails if
   * one of the pins is protected. With `isRepeat`, it also fails unless the block is already marked as erased.
   */
  | {
      readonly kind: 'erase'
      readonly erased: CidString
      readonly endings: readonly ClaimRemoval[]
      readonly isComplete: boolean
      readonly isRepeat: boolean
    }

export const erasedMessage = (cid: CidString): string => `${cid} was erased by the operators, and cannot be pinned`

/** One part of the list of the blocks below an erased block. */
export interface Chunk {
  readonly erased: CidString
  /** The position of this chunk in the list, starting at 0. */
  readonly number: number
  /** The CIDs of the blocks, as bytes. */
  readonly blocks: readonly Uint8Array[]
}

export const chunkKey = (erased: CidString, number: number): string =>
  `${ERASED_PREFIX}${hashOfCid(erased)}/${number.toString(16).padStart(4, '0')}`

export const encodeChunk = ({ erased, number, blocks }: Chunk): Uint8Array =>
  writeBlocks(new ByteWriter().bytes(cidToBytes(erased)).varint(number), blocks).finish()

/** @throws {MalformedError} */
export function decodeChunk(record: Uint8Array): Chunk {
  const reader = new ByteReader(record)
  const chunk = { erased: cidFromBytes(reader.bytes()), number: reader.varint(), blocks: readBlocks(reader) }
  reader.end()
  return chunk
}

function writeBlocks(writer: ByteWriter, blocks: readonly Uint8Array[]): ByteWriter {
  writer.varint(blocks.length)
  for (const block of blocks) writer.bytes(block)
  return writer
}

function readBlocks(reader: ByteReader): Uint8Array[] {
  const length = reader.count(1)
  if (length > listLimits.blocks) throw new MalformedError(`a list of erased blocks has ${length} entries`)
  return Array.from({ length }, () => {
    const bytes = reader.bytes()
    if (bytes.length > listLimits.cidBytes) throw new MalformedError(`the CID of a block has ${bytes.length} bytes`)
    cidFromBytes(bytes)
    return bytes
  })
}

/** Writes the body of an erase command, which follows the kind byte that `ops.ts` writes. */
export function writeEraseOperation(writer: ByteWriter, operation: EraseOperation): ByteWriter {
  if (operation.kind === 'erase-begin') writeDenial(writer, operation.denial)
  else writer.bytes(cidToBytes(operation.erased))
  if (operation.kind === 'erase-list') return writeBlocks(writer, operation.blocks)
  writer.varint(operation.endings.length)
  for (const { cid, claimant } of operation.endings) {
    writer.bytes(cidToBytes(cid)).u8(Number(claimant !== undefined))
    if (claimant !== undefined) writer.string(claimant)
  }
  return operation.kind === 'erase' ? writer.u8(Number(operation.isComplete)).u8(Number(operation.isRepeat)) : writer
}

/** @throws {MalformedError} */
export function readEraseOperation(kind: EraseOperation['kind'], reader: ByteReader): EraseOperation {
  const readEndings = (): ClaimRemoval[] =>
    Array.from({ length: reader.count(2) }, () => ({
      cid: cidFromBytes(reader.bytes()),
      ...(reader.u8() === 1 && { claimant: readClaimant(reader) })
    }))
  if (kind === 'erase-begin') return { kind, denial: readDenial(reader), endings: readEndings() }
  const erased = cidFromBytes(reader.bytes())
  if (kind === 'erase-list') return { kind, erased, blocks: readBlocks(reader) }
  return { kind, erased, endings: readEndings(), isComplete: reader.u8() === 1, isRepeat: reader.u8() === 1 }
}
