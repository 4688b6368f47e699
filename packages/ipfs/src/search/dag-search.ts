/**
 * Finds the DAGs that contain one block. The embedded node and the connector to Kubo each give it their way to read a stored block.
 *
 * The walk is depth first, and compares links, so neither the block nor any leaf is needed. It notes for each node whether it leads to the block, so a
 * shared subtree is walked once. The notes and the stack go to temporary files when they are large.
 */

import { randomBytes } from 'node:crypto'
import { type AbortOptions, orUndefined } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { BlockSearch } from '../connector.ts'
import { blockKey, inlineBytes, packCid, parseCid, unpackCid } from '../dag/cids.ts'
import { linksOf } from '../dag/links.ts'
import type { Pace, Turn } from '../embedded/store/pace.ts'
import { Scratch } from '../embedded/store/scratch.ts'
import { fingerprintOf, SpillingSet } from '../embedded/store/spilling-set.ts'
import { SpillingStack } from '../embedded/store/spilling-stack.ts'
import { IpfsRequestError } from '../errors.ts'
import type { CidString, PinRoot } from '../types.ts'

/** For the notes of about 350,000 nodes. */
const MEMORY_BYTES = 8 * 1024 * 1024
/** Forgetting the notes is safe, but the repeated visits in a DAG with many shared nodes may never end. */
const MAX_FORGETTING = 1000
/** The first character of an item on the stack: the node is yet to be read, or its links are above it. */
const UNREAD = 'u'
const ON_PATH = 'p'

export interface SearchedBlocks {
  /** Resolves to undefined if the block is missing or damaged. */
  read(cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined>
  /** Whether the block is known to have no links. */
  isLeaf(cid: CID): boolean
  readonly pace: Pace
}

export interface DagSearchInit {
  /** Where temporary files go. */
  readonly folder: string
  /** @default MEMORY_BYTES */
  readonly memoryBytes?: number
}

export class DagSearch implements BlockSearch {
  readonly #key: string
  readonly #blocks: SearchedBlocks
  readonly #scratch: Scratch
  readonly #notes: SpillingSet
  readonly #stack: SpillingStack
  readonly #salt = randomBytes(8).toString('hex')
  readonly #closed = new AbortController()
  #forgotten = 0

  constructor(block: CidString, blocks: SearchedBlocks, { folder, memoryBytes = MEMORY_BYTES }: DagSearchInit) {
    this.#key = blockKey(parseCid(block))
    this.#blocks = blocks
    this.#scratch = new Scratch(folder)
    this.#notes = new SpillingSet(this.#scratch, memoryBytes)
    this.#stack = new SpillingStack(this.#scratch, memoryBytes / 4)
  }

  async among(roots: readonly PinRoot[], options: AbortOptions = {}): Promise<readonly CidString[]> {
    const signal = AbortSignal.any([this.#closed.signal, ...(options.signal ? [options.signal] : [])])
    const turn = this.#blocks.pace.turn(signal)
    const found: CidString[] = []
    try {
      for (const { cid: text, mode } of roots) {
        signal.throwIfAborted()
        const root = parseCid(text)
        if (blockKey(root) === this.#key || (mode === 'recursive' && (await this.#leadsToBlock(root, turn, signal))))
          found.push(text)
        if (turn.isOver) await turn.pause()
      }
      return found
    } catch (error) {
      // The stack has the rest of this walk.
      this.#closed.abort(error)
      throw error
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed.abort()
    await this.#scratch[Symbol.asyncDispose]()
  }

  async #leadsToBlock(root: CID, turn: Turn, signal: AbortSignal): Promise<boolean> {
    let isFound = false
    this.#stack.push(UNREAD + packCid(root))
    for (let item = this.#stack.pop(); item !== undefined; item = this.#stack.pop()) {
      const packed = item.slice(1)
      // After a find, the rest of the stack only yields the path to it.
      if (item[0] === ON_PATH) this.#note(unpackCid(packed), isFound)
      else if (!isFound) isFound = await this.#visit(unpackCid(packed), turn, signal)
      signal.throwIfAborted()
      if (turn.isOver) await turn.pause()
    }
    return isFound
  }

  /** Resolves to true if the node is known to lead to the block. Otherwise its links are on the stack. */
  async #visit(cid: CID, turn: Turn, signal: AbortSignal): Promise<boolean> {
    if (this.#blocks.isLeaf(cid) || this.#notes.has(this.#noteOf(cid, false))) return false
    if (this.#notes.has(this.#noteOf(cid, true))) return true
    const bytes = inlineBytes(cid) ?? (await this.#blocks.read(cid, signal))
    signal.throwIfAborted()
    if (bytes === undefined) return false
    this.#stack.push(ON_PATH + packCid(cid))
    for (const link of orUndefined(() => linksOf(cid, bytes)) ?? []) {
      if (blockKey(link) === this.#key) return true
      this.#stack.push(UNREAD + packCid(link))
      if (turn.isOver) await turn.pause()
    }
    return false
  }

  /** With the codec, because the links of a block depend on it. */
  #noteOf(cid: CID, leadsToBlock: boolean): Uint32Array {
    return fingerprintOf(this.#salt, `${leadsToBlock} ${cid.code} ${blockKey(cid)}`)
  }

  #note(cid: CID, leadsToBlock: boolean): void {
    if (this.#notes.add(this.#noteOf(cid, leadsToBlock)) !== 'no-room') return
    if (++this.#forgotten > MAX_FORGETTING)
      throw new IpfsRequestError('the disk has no room for the nodes that the search has visited', 'no-space')
    this.#notes.clear()
  }
}
