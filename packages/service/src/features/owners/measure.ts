/**
 * Measures a DAG: the sum of the lengths of its distinct blocks. What a block says about sizes is never used. A stranger has made the DAG, so the
 * memory and the work of a walk have limits, and so has the memory of all walks together. Called by `view-content.ts`.
 */

import { type AbortOptions, Deadline, threadTurns } from '@quorate/base'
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
import type { CID } from 'multiformats/cid'

/** 750 GB in blocks of 256 KiB. A set of this many takes 64 MiB. */
export const MAX_BLOCKS = 3_000_000
/** Nodes between the root and the blocks that are being read. */
const MAX_PATH_NODES = 100_000
/** A step is a visit, or the decoding of this many bytes that do not count for the size. */
const STEP_BYTES = 64
/** A walk may take this many steps, and one more for every `BYTES_FOR_A_STEP` of the size. A link with a hash has at least 24 bytes. */
const FREE_STEPS = 20_000
const BYTES_FOR_A_STEP = 12
const MAX_STEPS = 10_000_000
/** Each walk has its share. A block has at most 2 MiB. */
const MAX_READS = 128
/** Above this estimate for all walks, the largest one is stopped. */
const MAX_MEMORY_BYTES = 256 * 1024 * 1024
const SET_ENTRY_BYTES = 32
/** Decoded links take this many times the bytes of their block, up to the limits of `walkDag`. */
const LINK_MEMORY_FACTOR = 25
const MAX_LINK_MEMORY_BYTES = 100 * 1024 * 1024
/** A larger block waits for its turn on the main thread before it is decoded. */
const SMALL_BLOCK_BYTES = 16 * 1024
const STALL_MS = 30_000
/** The leaves of an older version are not read. This stands in for their length, which only decides how many steps the walk may take. */
const LEAF_BYTES = 1024

export interface MeasureInit extends AbortOptions {
  readonly getBlock: (cid: CidString, call: AbortOptions) => ReturnType<IpfsConnector['getBlock']>
  /** Gets the length of each distinct block, and whether `older` has it too. It ends the walk by throwing. */
  readonly count: (bytes: number, isShared: boolean) => Promise<void> | void
  /** The version that this DAG replaces. If a part of it cannot be read, the blocks below that part do not count as shared. */
  readonly older?: PinRoot | undefined
  /** The length of a block that is known to have no links. It is not read. */
  readonly leafBytes?: ((cid: CID) => number | undefined) | undefined
  /** How long no block may arrive. @default 30000 */
  readonly stallMs?: number | undefined
  /** @default MAX_BLOCKS */
  readonly maxBlocks?: number
}

/**
 * @returns the size in bytes. Blocks that are inside their CIDs count only as a part of their parents
 * @throws {ApiError} `too-large` beyond the limits of a walk, `ipfs-timeout` without progress, `rate-limited` if the peer is short of memory
 * @throws {IpfsRequestError} if the links of a block cannot be read
 */
export async function measureDag(root: PinRoot, init: MeasureInit): Promise<number> {
  const olderBlocks = new MultihashSet()
  if (init.older !== undefined) {
    const listing = { ...init, count: () => {}, leafBytes: (cid: CID) => (isLeafCodec(cid) ? LEAF_BYTES : undefined) }
    await run(new Walk(init.older, listing, olderBlocks)).catch(() => init.signal?.throwIfAborted())
  }
  return await run(new Walk(root, init, new MultihashSet(), olderBlocks))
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
/** Visits of all walks, by which their memory is checked from time to time. */
let visits = 0

function stopLargestIfShort(): void {
  const all = [...walks]
  if (all.reduce((sum, walk) => sum + walk.memoryBytes, 0) <= MAX_MEMORY_BYTES) return
  const largest = all.reduce((a, b) => (b.memoryBytes > a.memoryBytes ? b : a))
  walks.delete(largest)
  largest.stop(new ApiError('rate-limited', 'this peer is measuring too many large DAGs. Try again later'))
}

class Walk {
  readonly #root: PinRoot
  readonly #init: MeasureInit
  readonly #stopped = new AbortController()
  readonly #seen = new NodeSet()
  readonly #counted: MultihashSet
  readonly #older: MultihashSet | undefined
  #bytes = 0
  #steps = 0
  #linkBytes = 0

  /** @param counted - gets the blocks of this DAG @param older - the blocks of an older version */
  constructor(root: PinRoot, init: MeasureInit, counted: MultihashSet, older?: MultihashSet) {
    this.#counted = counted
    this.#older = older
    this.#root = root
    this.#init = init
  }

  get memoryBytes(): number {
    const links = Math.min(LINK_MEMORY_FACTOR * this.#linkBytes, MAX_LINK_MEMORY_BYTES)
    return links + SET_ENTRY_BYTES * (this.#seen.size + this.#counted.size + (this.#older?.size ?? 0))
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
    return this.#bytes
  }

  /** Returns undefined for a block that is known to have no links. */
  async #visit(cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { getBlock, count, leafBytes, maxBlocks = MAX_BLOCKS } = this.#init
    if (Math.max(this.#seen.size, this.#counted.size) > maxBlocks)
      throw this.#tooLarge(`it has more than ${maxBlocks} blocks`)
    const inline = inlineBytes(cid)
    this.#step(inline?.length ?? 0)
    if (inline !== undefined) return inline
    assertHashKnown(cid)
    // Before the read, so that many links to one leaf cause one read.
    const isNew = this.#counted.add(cid)
    if (!isNew && isLeafCodec(cid)) return undefined
    const known = leafBytes?.(cid)
    const bytes = known === undefined ? await getBlock(cid.toString(), { signal }) : undefined
    if (isNew) {
      const length = known ?? bytes!.length
      this.#bytes += length
      await count(length, this.#older?.has(cid) === true)
    }
    return bytes
  }

  async #inTurn(bytes: Uint8Array): Promise<Uint8Array> {
    if (bytes.length > SMALL_BLOCK_BYTES) await threadTurns.next()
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
