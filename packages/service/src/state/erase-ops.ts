/**
 * The commands that erase content, and the stored list of the blocks below an erased one (decision 0069). Only for groups of feature level 9.
 *
 * An erasure is `erase-begin`, any number of `erase-list`, and `erase`. No claim ends before the list is stored, because a collection could then delete the
 * blocks from which it is read.
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { Claimant } from '@quorate/ports'
import { cidFromBytes, cidToBytes } from './pin-codec.ts'
import { ERASED_PREFIX } from './state-store.ts'
import { readClaimant } from './stored-claims.ts'
import { hashOfCid, type NewDenial, readDenial, writeDenial } from './stored-denial.ts'

/** Of one chunk of a list, and of all chunks of one erased block. */
export const listLimits = { blocks: 1024, cidBytes: 128, chunks: 8192 } as const

/** The end of claims on one CID. Nothing of it goes to a trash. */
export interface ClaimRemoval {
  readonly cid: CidString
  /**
   * An owner: all that it has of the CID. Another claimant: its claim, and the entry of the trash. Undefined: that entry, and the claims of all claimants but
   * owners.
   */
  readonly claimant?: Claimant | undefined
}

export type EraseOperation =
  /** Denies the block, unless one of the pins is protected. An empty reason keeps that of an existing denial. */
  | { readonly kind: 'erase-begin'; readonly denial: NewDenial; readonly endings: readonly ClaimRemoval[] }
  /** Adds a chunk to the list of a denied block. */
  | { readonly kind: 'erase-list'; readonly erased: CidString; readonly blocks: readonly Uint8Array[] }
  /** Ends the claims, unless one of the pins is protected, and makes each peer wipe. `isRepeat`: fails unless the block is erased already. */
  | {
      readonly kind: 'erase'
      readonly erased: CidString
      readonly endings: readonly ClaimRemoval[]
      readonly isComplete: boolean
      readonly isRepeat: boolean
    }

export const erasedMessage = (cid: CidString): string => `${cid} was erased by the operators, and cannot be pinned`

export interface Chunk {
  readonly erased: CidString
  /** From 0. */
  readonly number: number
  /** The bytes of their CIDs. */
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

/** The bytes after the kind (`ops.ts`). */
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
