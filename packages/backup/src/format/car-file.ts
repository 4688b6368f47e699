/**
 * Builds and verifies the CAR files of a backup.
 *
 * The checksum in a file's name covers only the framing: every byte except the data of the blocks. The data is already
 * covered by the blocks' CIDs, so each byte is hashed only once.
 */

import { createHash } from 'node:crypto'
import { ByteWriter, errorMessage, orUndefined } from '@quorate/base'
import { CarReader, carHeader, matchesCid, sectionHead } from '@quorate/ipfs/blocks'
import type { CID } from 'multiformats/cid'
import { isDamage } from '../errors.ts'
import type { Block, Target } from '../ports.ts'
import { type IndexEntry, IndexWriter, storedLinks } from './block-index.ts'
import { CAR_PATH, damaged, indexPathOf, randomName, readFile } from './layout.ts'

export const MAX_CAR_BYTES = 16 * 1024 * 1024
/**
 * Maximum size of a block in a backup. Kubo's CAR reader accepts sections of up to 8 MiB. IPFS nodes only exchange
 * blocks of up to 2 MiB.
 */
export const MAX_STORED_BLOCK_BYTES = 8 * 1024 * 1024 - 1024
const MAX_VARINT_BYTES = 4

/** Builds one CAR file and its index in memory. */
export class CarBuilder {
  readonly buffer: Buffer
  readonly #index = new IndexWriter()
  /** The start and end offset of each block's data, in pairs. */
  readonly #bounds: number[] = []
  #length = 0

  /** Writes the CAR header. The first block is named as the root, because some readers reject a file without a root. */
  constructor(buffer: Buffer, first: CID) {
    this.buffer = buffer
    this.#append(carHeader(first))
  }

  get length(): number {
    return this.#length
  }

  fits({ cid, bytes }: Block): boolean {
    return this.#length + MAX_VARINT_BYTES + cid.bytes.length + bytes.length <= this.buffer.length
  }

  add({ cid, bytes }: Block, links: IndexEntry['links']): void {
    this.#append(sectionHead(cid, bytes))
    this.#index.add({ cid: cid.bytes, offset: this.#length, length: bytes.length, links })
    this.#bounds.push(this.#length, this.#length + bytes.length)
    this.#append(bytes)
  }

  #append(bytes: Uint8Array): void {
    this.buffer.set(bytes, this.#length)
    this.#length += bytes.length
  }

  /**
   * Writes the index and the CAR file to the target. The index is written first, so that an interruption never leaves a
   * CAR file whose index must be rebuilt.
   *
   * @returns the lengths of both files, by path
   */
  async put(target: Target, signal: AbortSignal): Promise<Map<string, number>> {
    const file = this.buffer.subarray(0, this.#length)
    const path = `blocks/${frameChecksum(file, this.#bounds)}-${randomName()}.car`
    const index = Buffer.concat(this.#index.finish(path))
    await target.put(indexPathOf(path), [index], signal)
    await target.put(path, [file], signal)
    return new Map([
      [path, file.length],
      [indexPathOf(path), index.length]
    ])
  }
}

function frameChecksum(file: Buffer, bounds: readonly number[]): string {
  const frames = new ByteWriter()
  for (let at = 0; at <= bounds.length; at += 2) frames.raw(file.subarray(bounds[at - 1] ?? 0, bounds[at]))
  return createHash('sha256').update(frames.finish()).digest('hex')
}

export interface StoredBlock extends Block {
  readonly offset: number
}

export interface CarContent {
  /** The blocks that match their CIDs. Their bytes are views into the file's buffer. */
  readonly blocks: readonly StoredBlock[]
  /**
   * An error that describes the damage if the file is missing or any byte has changed. Undefined if the file is intact.
   */
  readonly damage: Error | undefined
}

/** Reads a CAR file, and verifies every block and the checksum in the file's name. */
export async function readCar(target: Target, path: string, signal: AbortSignal): Promise<CarContent> {
  let file: Buffer
  try {
    file = await readFile(target, path, signal)
  } catch (error) {
    if (isDamage(error)) return { blocks: [], damage: error }
    throw error
  }
  const blocks: StoredBlock[] = []
  const bounds: number[] = []
  let reason: string | undefined
  const reader = new CarReader([file], { maxBlockBytes: MAX_CAR_BYTES })
  try {
    for (let block = await reader.next(); block !== undefined; block = await reader.next()) {
      const { cid, bytes } = block
      const offset = reader.position - bytes.length
      bounds.push(offset, offset + bytes.length)
      if (isIntact({ cid, bytes })) blocks.push({ cid, bytes, offset })
      else reason ??= `block ${cid} does not match its CID`
    }
  } catch (error) {
    reason ??= `it cannot be read after byte ${bounds.at(-1) ?? 0}: ${errorMessage(error)}`
  }
  if (frameChecksum(file, bounds) !== CAR_PATH.exec(path)?.[1]) reason ??= 'it does not match the checksum in its name'
  return { blocks, damage: reason === undefined ? undefined : damaged(target, path, reason) }
}

/** True if the block's bytes match its CID. A block with an unknown hash function is not considered intact. */
export function isIntact({ cid, bytes }: Block): boolean {
  return orUndefined(() => matchesCid(cid, bytes)) ?? false
}

/** Builds the index file for the CAR file at `path`, which contains `blocks`. */
export function buildIndex(path: string, blocks: readonly StoredBlock[]): Buffer {
  const index = new IndexWriter()
  for (const { cid, bytes, offset } of blocks)
    index.add({ cid: cid.bytes, offset, length: bytes.length, links: storedLinks(cid, bytes) })
  return Buffer.concat(index.finish(path))
}
