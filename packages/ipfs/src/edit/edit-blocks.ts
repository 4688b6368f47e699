/**
 * Reads and decodes blocks for the editor, keeps the blocks that it creates, and limits the memory and work that both
 * may take. Any block may be hostile, because users can link arbitrary content into a tree.
 */

import { threadTurns } from '@quorate/base'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import type { IpfsBlock } from '../connector.ts'
import { cidText } from '../dag/cid-text.ts'
import {
  builtInBytes,
  DAG_PB,
  type HashFunction,
  hashFunctionNamed,
  hashFunctionOf,
  MAX_BLOCK_BYTES,
  packCid,
  RAW,
  SHA2_256,
  unpackCid
} from '../dag/cids.ts'
import { UnixFsBlock } from '../dag/unixfs-block.ts'
import { IpfsRequestError } from '../errors.ts'
import type { NamedNode } from '../import/dag-pb.ts'
import type { CidString, FileStat } from '../types.ts'
import { type CidOptions, TreeEditError } from './edits.ts'

/** What one list of edits may read and create. An editor that has used this much in total should not get more lists. */
const BUDGET_BYTES = 64 * 1024 * 1024
const MAX_TOTAL_BYTES = 3 * BUDGET_BYTES
/** The estimated memory of a decoded block and of each of its links, in addition to their bytes. */
const BLOCK_COST = 1024
const LINK_COST = 192
/** The editor lets other requests run each time that it has used this much of its budget. */
const BYTES_PER_TURN = 1024 * 1024

export type Link = Omit<NamedNode, 'name'>

/** How the CID of a block is made. */
export interface CidFormat {
  readonly version: 0 | 1
  readonly hash: HashFunction
}

export const VERSION_0: CidFormat = { version: 0, hash: hashFunctionOf(SHA2_256)! }

/** A decoded UnixFS block. */
export interface DecodedBlock extends Pick<UnixFsBlock, 'data' | 'blockSizes' | 'fanout' | 'hashType'> {
  /** The link to this block, with the size that the block itself implies. */
  readonly link: Link
  readonly format: CidFormat
  readonly type: Exclude<UnixFsBlock['kind'], 'metadata'>
  readonly links: readonly NamedNode[]
  readonly stat: FileStat
}

/** Returns the format that the options ask for, or undefined if they leave it open. */
export function formatOf({ cidVersion, hash: name }: CidOptions): CidFormat | undefined {
  if (cidVersion !== undefined && cidVersion !== 0 && cidVersion !== 1)
    throw new TreeEditError('invalid', `unknown CID version: ${cidVersion}`)
  if (name === undefined) return cidVersion === undefined ? undefined : { ...VERSION_0, version: cidVersion }
  const hash = hashFunctionNamed(name.toLowerCase())
  if (hash === undefined) throw new TreeEditError('invalid', `unrecognized hash function: ${name.slice(0, 80)}`)
  return { version: 1, hash }
}

/** Converts POSIX permissions to the format of `FileStat`. */
export const goModeOf = (mode: number): number => (mode & 0o777) | ((mode & 0o6000) << 12) | ((mode & 0o1000) << 11)

export const textOf = ({ packedCid }: Link): CidString => cidText(unpackCid(packedCid))

export const malformed = (link: Link, problem: string, cause?: unknown): TreeEditError =>
  new TreeEditError('malformed', `${textOf(link)} is not valid UnixFS: ${problem}`, { cause })

export const isDenied = (error: unknown): boolean => error instanceof IpfsRequestError && error.code === 'denied'

/** Whether a block could not be opened because it is denied, or is not valid UnixFS. */
export const isOpaque = (error: unknown): boolean =>
  isDenied(error) || (error instanceof TreeEditError && error.code === 'malformed')

export function cidOf(bytes: Uint8Array, { version, hash }: CidFormat, codec = DAG_PB): CID {
  return CID.create(codec === DAG_PB ? version : 1, codec, Digest.create(hash.code, hash.digest(bytes)))
}

/** Links may declare any size. A larger number than this could not be encoded again. */
const bounded = (size: number): number => Math.min(size, Number.MAX_SAFE_INTEGER)

export class EditBlocks {
  readonly #read: (cid: CidString) => Promise<Uint8Array>
  readonly #signal: AbortSignal
  readonly #made = new Map<string, { readonly bytes: Uint8Array; readonly links: readonly string[] }>()
  #used = 0
  #limit = BUDGET_BYTES
  #nextTurn = BYTES_PER_TURN

  constructor(read: (cid: CidString) => Promise<Uint8Array>, signal: AbortSignal) {
    this.#read = read
    this.#signal = signal
  }

  get isFull(): boolean {
    return this.#used >= BUDGET_BYTES
  }

  /** Gives the next list of edits its own budget. */
  renewBudget(): void {
    this.#limit = Math.min(this.#used + BUDGET_BYTES, MAX_TOTAL_BYTES)
  }

  /** Counts memory or work. @throws {TreeEditError} `too-large` */
  charge(bytes: number): void {
    this.#used += bytes
    if (this.#used > this.#limit)
      throw new TreeEditError('too-large', 'the change touches too many blocks at once: make it in smaller steps')
  }

  /** Like `charge`, but also lets other requests run now and then. */
  async spend(bytes = LINK_COST): Promise<void> {
    this.charge(bytes)
    if (this.#used >= this.#nextTurn) {
      this.#nextTurn = this.#used + BYTES_PER_TURN
      await threadTurns.next()
    }
    this.#signal.throwIfAborted()
  }

  /** @throws {TreeEditError} `malformed` or `too-large`, or any error of the reader */
  async open(link: Link): Promise<DecodedBlock> {
    const cid = unpackCid(link.packedCid)
    if (cid.code !== RAW && cid.code !== DAG_PB) throw malformed(link, 'its codec is neither dag-pb nor raw')
    const bytes = this.#made.get(link.packedCid)?.bytes ?? builtInBytes(cid) ?? (await this.#read(cidText(cid)))
    let block: DecodedBlock
    try {
      block = decode(cid, bytes)
    } catch (cause) {
      throw malformed(link, (cause as Error).message, cause)
    }
    await this.spend(BLOCK_COST + bytes.length + LINK_COST * block.links.length)
    return block
  }

  /** Keeps a new block, and returns the link to it. */
  make(bytes: Uint8Array, links: readonly Link[], format: CidFormat, codec = DAG_PB): Link {
    if (bytes.length > MAX_BLOCK_BYTES)
      throw new TreeEditError('too-large', `the change needs a block of more than ${MAX_BLOCK_BYTES} bytes`)
    const packedCid = packCid(cidOf(bytes, format, codec))
    this.#used += BLOCK_COST + bytes.length
    this.#made.set(packedCid, { bytes, links: links.map((link) => link.packedCid) })
    return { packedCid, dagBytes: bounded(links.reduce((sum, link) => sum + link.dagBytes, bytes.length)) }
  }

  /** Returns the new blocks that a root reaches, children before their parents. */
  reachedFrom(root: Link): IpfsBlock[] {
    const blocks: IpfsBlock[] = []
    const seen = new Set<string>()
    const stack = [{ packedCid: root.packedCid, isEntered: false }]
    for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
      const { packedCid, isEntered } = next
      const made = this.#made.get(packedCid)
      if (made === undefined) continue
      if (isEntered) blocks.push({ cid: cidText(unpackCid(packedCid)), packedCid, bytes: made.bytes, isHashed: true })
      if (seen.has(packedCid)) continue
      seen.add(packedCid)
      stack.push({ packedCid, isEntered: true })
      for (const link of made.links) if (this.#made.has(link)) stack.push({ packedCid: link, isEntered: false })
    }
    return blocks
  }
}

function decode(cid: CID, bytes: Uint8Array): DecodedBlock {
  const block = new UnixFsBlock(cid, bytes)
  const { kind, links, data, blockSizes, fanout, hashType, mode = 0, mtime } = block
  if (kind === 'metadata') throw new Error('nodes of the type "metadata" are not supported')
  const link = { packedCid: packCid(cid), dagBytes: bounded(block.cumulativeSize) }
  // An inline CID has no hash function that a changed block could inherit.
  const format = { version: cid.version, hash: hashFunctionOf(cid.multihash.code) ?? VERSION_0.hash }
  const stat = { mode: goModeOf(mode), mtime: mtime?.seconds, mtimeNsecs: mtime?.nanoseconds }
  if (block.type === 'directory') links.dropRepeatedNames()
  const named = Array.from({ length: links.linkCount }, (_, at) => ({
    name: links.name(at) ?? '',
    packedCid: links.link(at),
    dagBytes: bounded(links.size(at))
  }))
  return { type: kind, link, format, stat, links: named, data, blockSizes, fanout, hashType }
}
