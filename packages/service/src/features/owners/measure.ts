/**
 * Measures the size of a DAG for an owner's quota, by walking it and adding up the lengths of its distinct blocks.
 * Sizes that are declared inside blocks are never trusted.
 *
 * The DAG is untrusted input. So each walk has limits on its memory and work, and all walks together have a memory
 * limit.
 *
 * A new version of a large DAG is measured by its difference, if a holder has the reference counts of the previous
 * version (`docs/decisions/0083-pinning-by-difference.md`).
 */

import { hash } from 'node:crypto'
import { type AbortOptions, Deadline } from '@quorate/base'
import { ApiError, type CidString, formatDuration } from '@quorate/client/api'
import type { IpfsConnector, PinRoot } from '@quorate/ipfs'
import {
  assertCodecKnown,
  assertHashKnown,
  CONCURRENT_VISITS,
  inlineBytes,
  isLeafCodec,
  MultihashSet,
  NodeSet,
  parseCid,
  walkDag
} from '@quorate/ipfs/dag'
import { nextTurnOf } from '@quorate/rules'
import type { CID } from 'multiformats/cid'
import { type BaseCounts, NoCountsError } from './base-counts.ts'

/**
 * Maximum number of blocks in a DAG. That is about 750 GB in blocks of 256 KiB, and a set of their hashes takes 64 MiB.
 */
export const MAX_BLOCKS = 3_000_000
/** Maximum number of unfinished nodes between the root and the blocks that are being read. */
const MAX_PATH_NODES = 100_000
/**
 * The work of a walk is counted in steps. Visiting a block is one step. Decoding bytes that do not add to the measured
 * size, such as an inline block, costs one step for this many bytes.
 */
const STEP_BYTES = 64
/**
 * A walk may take this many steps, plus one for every `BYTES_FOR_A_STEP` bytes measured so far. A DAG of 12 MB may thus
 * take 1,020,000 steps. Ordinary DAGs stay below that, because a link with a hash takes at least 24 bytes.
 */
const FREE_STEPS = 20_000
const BYTES_FOR_A_STEP = 12
const MAX_STEPS = 10_000_000
/** Maximum number of concurrent block reads, divided among all running walks. A block has at most 2 MiB. */
const MAX_READS = 128
/** If the estimated memory of all walks exceeds this limit, the largest walk is aborted. */
const MAX_MEMORY_BYTES = 256 * 1024 * 1024
const SET_ENTRY_BYTES = 32
const LOST_LINK_BYTES = 128
/** If a version removes more links than this, it is walked whole. */
const MAX_LOST_LINKS = 100_000
/**
 * Estimates the memory of decoded links as this multiple of their block's size. The limits of `walkDag` cap it at
 * `MAX_LINK_MEMORY_BYTES`.
 */
const LINK_MEMORY_FACTOR = 25
const MAX_LINK_MEMORY_BYTES = 100 * 1024 * 1024
/** Before a block larger than this is decoded, the walk lets other work run on the main thread. */
const SMALL_BLOCK_BYTES = 16 * 1024
const STALL_MS = 30_000
/**
 * The assumed length of each leaf of the older version, whose leaves are not read. It only affects how many steps that
 * walk may take.
 */
const LEAF_BYTES = 1024

export interface MeasureInit extends AbortOptions {
  readonly getBlock: (cid: CidString, call: AbortOptions) => ReturnType<IpfsConnector['getBlock']>
  /**
   * Called for each distinct block with its length, and whether `older` contains it too. It can abort the walk by
   * throwing. If the DAG is measured by its difference, one call stands for all blocks that it shares with `base`.
   */
  readonly count: (bytes: number, isShared: boolean) => Promise<void> | void
  /**
   * The older version that this DAG replaces. If part of it cannot be read, the blocks below that part are not counted
   * as shared.
   */
  readonly older?: PinRoot | undefined
  /** The counts of the previous version. If `older` is given too, both must be the same DAG. */
  readonly base?: BaseCounts | undefined
  /**
   * Returns the length of a block that is known to have no links, so that the block need not be read. Returns undefined
   * for other blocks.
   */
  readonly leafBytes?: ((cid: CID) => number | undefined) | undefined
  /**
   * The walk times out if no block arrives for this long.
   *
   * @default 30000
   */
  readonly stallMs?: number | undefined
  /** @default MAX_BLOCKS */
  readonly maxBlocks?: number
}

/**
 * Walks a DAG and measures it.
 *
 * @returns the size in bytes. A block that is inlined in its CID is counted only as part of its parent
 * @throws {ApiError} `too-large` if the DAG exceeds the limits of a walk, `ipfs-timeout` if the walk makes no progress,
 *   or `rate-limited` if all walks together need too much memory
 * @throws {IpfsRequestError} if the links of a block cannot be read
 */
export async function measureDag(root: PinRoot, init: MeasureInit): Promise<number> {
  /** The blocks that have been passed to `count`, so that a second walk does not pass them again. */
  const reported = new MultihashSet()
  if (init.base !== undefined && root.mode === 'recursive') {
    try {
      return await run(new Walk(root, init, new MultihashSet(), { base: init.base, reported }))
    } catch (error) {
      // The limits of a walk grow with the bytes that it has measured, so the whole DAG may still be within them.
      if (!(error instanceof NoCountsError || (error instanceof ApiError && error.code === 'too-large'))) throw error
      init.signal?.throwIfAborted()
    }
  }
  const olderBlocks = new MultihashSet()
  if (init.older !== undefined) {
    const listing = { ...init, count: () => {}, leafBytes: (cid: CID) => (isLeafCodec(cid) ? LEAF_BYTES : undefined) }
    await run(new Walk(init.older, listing, olderBlocks)).catch(() => init.signal?.throwIfAborted())
  }
  return await run(new Walk(root, init, new MultihashSet(), { older: olderBlocks, reported }))
}

async function run(walk: Walk): Promise<number> {
  walks.add(walk)
  try {
    return await walk.run()
  } finally {
    walks.delete(walk)
  }
}

/** The running walks of this process. */
const walks = new Set<Walk>()
/** Counts the visits of all walks, so that their memory can be checked at regular intervals. */
let visits = 0

function stopLargestIfShort(): void {
  const all = [...walks]
  if (all.reduce((sum, walk) => sum + walk.memoryBytes, 0) <= MAX_MEMORY_BYTES) return
  const largest = all.reduce((a, b) => (b.memoryBytes > a.memoryBytes ? b : a))
  walks.delete(largest)
  largest.stop(new ApiError('rate-limited', 'this peer is measuring too many large DAGs. Try again later'))
}

interface Comparison {
  /** The blocks of the older version. */
  readonly older?: MultihashSet
  /** With these counts, the walk skips the branches that the previous version has too. */
  readonly base?: BaseCounts
  /** A walk with `base` adds the blocks that it passes to `count`. Any other walk does not pass these blocks again. */
  readonly reported?: MultihashSet
}

class Walk {
  readonly #root: PinRoot
  readonly #init: MeasureInit
  readonly #stopped = new AbortController()
  readonly #seen = new NodeSet()
  readonly #counted: MultihashSet
  readonly #comparison: Comparison
  /** The links that the previous version loses, by node and by block. */
  readonly #lostLinks = new Map<string, number>()
  #newBlocks = 0
  #bytes = 0
  #steps = 0
  #linkBytes = 0

  /** @param counted - the set to which the walk adds the blocks that it reaches */
  constructor(root: PinRoot, init: MeasureInit, counted: MultihashSet, comparison: Comparison = {}) {
    this.#counted = counted
    this.#comparison = comparison
    this.#root = root
    this.#init = init
  }

  get memoryBytes(): number {
    const links = Math.min(LINK_MEMORY_FACTOR * this.#linkBytes, MAX_LINK_MEMORY_BYTES)
    const { older, reported } = this.#comparison
    const entries = this.#seen.size + this.#counted.size + (older?.size ?? 0) + (reported?.size ?? 0)
    return links + SET_ENTRY_BYTES * entries + LOST_LINK_BYTES * this.#lostLinks.size
  }

  stop(reason: Error): void {
    this.#stopped.abort(reason)
  }

  async run(): Promise<number> {
    const { stallMs = STALL_MS, signal: outer } = this.#init
    const root = parseCid(this.#root.cid)
    const either = AbortSignal.any(outer ? [outer, this.#stopped.signal] : [this.#stopped.signal])
    using stall = new Deadline(stallMs, either, () => {
      const what = this.#counted.size === 0 ? 'no provider found' : `${this.#counted.size} blocks were found before`
      return new ApiError('ipfs-timeout', `no progress with ${root} for ${formatDuration(stallMs)}: ${what}`)
    })
    const isRecursive = this.#root.mode === 'recursive'
    await walkDag({
      root,
      seen: this.#seen,
      signal: stall.signal,
      nextTurn: () => nextTurnOf(this.#init.signal),
      concurrency: () => Math.min(CONCURRENT_VISITS, Math.ceil(MAX_READS / walks.size)),
      visit: async (cid, signal) => {
        if (isRecursive) assertCodecKnown(cid)
        const bytes = await this.#visit(cid, signal)
        stall.resume()
        return isRecursive && bytes !== undefined && !isLeafCodec(cid) ? await this.#inTurn(bytes) : undefined
      },
      reread: async (cid, signal) => {
        const bytes = inlineBytes(cid) ?? (await this.#init.getBlock(cid.toString(), { signal }))
        this.#step(bytes.length)
        return await this.#inTurn(bytes)
      },
      onDepth: (nodes) => {
        if (nodes > MAX_PATH_NODES) throw this.#tooLarge(`it is too deep, with ${MAX_PATH_NODES} unfinished nodes`)
      }
    })
    const { base } = this.#comparison
    if (base === undefined) return this.#bytes
    const lost = await this.#lostFrom(base, stall).catch((cause: unknown) => {
      this.#stopped.signal.throwIfAborted()
      throw new NoCountsError(`cannot tell what ${root} has removed from ${base.root}`, { cause })
    })
    const { maxBlocks = MAX_BLOCKS, count } = this.#init
    if (base.blocks - lost.blocks + this.#newBlocks > maxBlocks)
      throw this.#tooLarge(`it has more than ${maxBlocks} blocks`)
    await count(base.bytes - lost.bytes, true)
    return base.bytes - lost.bytes + this.#bytes
  }

  /**
   * Adds up the blocks of the previous version that the new one lacks. A node of the previous version stays if the walk
   * of the new version has reached it, or if one of its parents stays. So it is lost when all links to it are lost.
   */
  async #lostFrom(base: BaseCounts, stall: Deadline): Promise<{ blocks: number; bytes: number }> {
    const lost = { blocks: 0, bytes: 0 }
    let steps = 0
    const lose = (key: string): number => this.#lostLinks.set(key, (this.#lostLinks.get(key) ?? 0) + 1).get(key)!
    const read = async (cid: CID, signal: AbortSignal): Promise<Uint8Array> =>
      await this.#inTurn(inlineBytes(cid) ?? (await this.#init.getBlock(cid.toString(), { signal })))
    await walkDag({
      root: parseCid(base.root),
      seen: { add: (cid) => !this.#seen.has(cid) },
      signal: stall.signal,
      nextTurn: () => nextTurnOf(this.#init.signal),
      concurrency: () => Math.min(CONCURRENT_VISITS, Math.ceil(MAX_READS / walks.size)),
      reread: read,
      visit: async (cid, signal) => {
        if (++steps > MAX_LOST_LINKS) throw new NoCountsError('too much was removed')
        const [links, blockLinks, bytes] = await base.of(cid)
        stall.resume()
        if (links === 0) throw new NoCountsError(`there is no count for ${cid}`)
        const block = hash('sha256', cid.multihash.bytes, 'base64')
        // The new version may still have the block under another codec.
        if (lose(block) === blockLinks && !this.#counted.has(cid)) {
          lost.blocks++
          lost.bytes += bytes
        }
        return lose(`${cid.code} ${block}`) === links && !isLeafCodec(cid) ? await read(cid, signal) : undefined
      }
    })
    return lost
  }

  /**
   * Counts a block and returns its bytes. Returns undefined, without reading the block, if it is known to have no
   * links.
   */
  async #visit(cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { getBlock, count, leafBytes, maxBlocks = MAX_BLOCKS } = this.#init
    if (Math.max(this.#seen.size, this.#counted.size) > maxBlocks)
      throw this.#tooLarge(`it has more than ${maxBlocks} blocks`)
    const inline = inlineBytes(cid)
    this.#step(inline?.length ?? 0)
    if (inline !== undefined) return inline
    assertHashKnown(cid)
    // Mark the block before reading it, so that many links to the same leaf cause only one read.
    const isNew = this.#counted.add(cid)
    if (!isNew && isLeafCodec(cid)) return undefined
    const { base, older, reported } = this.#comparison
    const [links, blockLinks] = base === undefined ? [0, 0] : await base.of(cid)
    if (links > 0) return undefined
    const known = leafBytes?.(cid)
    const bytes = known === undefined ? await getBlock(cid.toString(), { signal }) : undefined
    if (isNew && blockLinks === 0) {
      const length = known ?? bytes!.length
      this.#bytes += length
      this.#newBlocks++
      if (base === undefined ? reported?.has(cid) !== true : reported?.add(cid))
        await count(length, older?.has(cid) === true)
    }
    return bytes
  }

  async #inTurn(bytes: Uint8Array): Promise<Uint8Array> {
    if (bytes.length > SMALL_BLOCK_BYTES) await nextTurnOf(this.#init.signal)
    this.#linkBytes = Math.max(this.#linkBytes, bytes.length)
    if (bytes.length > SMALL_BLOCK_BYTES || ++visits % 1024 === 0) stopLargestIfShort()
    return bytes
  }

  #step(bytes: number): void {
    this.#steps += 1 + bytes / STEP_BYTES
    if (this.#steps > Math.min(MAX_STEPS, FREE_STEPS + this.#bytes / BYTES_FOR_A_STEP))
      throw this.#tooLarge(`it has too many links for its ${this.#bytes} bytes`)
  }

  #tooLarge(reason: string): ApiError {
    return new ApiError('too-large', `an owner cannot keep ${this.#root.cid}, because ${reason}`)
  }
}
