/**
 * Stores the blocks of uploads in Kubo, and protects them from Kubo's garbage collection with temporary pins
 * (`car-batch.ts`). Concurrent small uploads share one call and one pin, because Kubo syncs its disk several times to
 * create a pin and to remove it. Used by `kubo-connector.ts`.
 */

import { CallGroups, errorMessage, Lock, type Logger } from '@quorate/base'
import type { IpfsBlock } from '../connector.ts'
import { parseCid, rawCidOf } from '../dag/cids.ts'
import { mayHaveLinks } from '../dag/links.ts'
import { IpfsRequestError } from '../errors.ts'
import type { CidString, PinRoot } from '../types.ts'
import { inBatches, uploadTime, withRoot } from './car-batch.ts'

/**
 * Maximum total size of the batches that share one pin. A shared pin is kept until the last of its uploads ends. The
 * limit is smaller than a full batch, so only the final batch of an upload can be shared, when that upload is nearly
 * complete.
 */
const SHARED_BYTES = 1024 * 1024
const SHARED_UPLOADS = 64
/**
 * The size that is added to each block when it is counted against `SHARED_BYTES`. This limits a shared root to 4,096
 * links, the same as a full batch.
 */
const BLOCK_OVERHEAD_BYTES = 256
/** How many pins are removed in one call. */
const RELEASED_AT_ONCE = 100
/** How long released pins are collected before they are removed together. No caller waits for the removal. */
const REMOVAL_DELAY_MS = 250
/**
 * The age at which a temporary upload pin that this peer does not know is considered abandoned and is removed. It is
 * long because the pin may belong to another peer that uses the same Kubo.
 */
const INTERRUPTED_UPLOAD_MS = 24 * 3_600_000

export interface UploadPinsComponents {
  /** Stores the blocks, and pins `root` before a garbage collection can begin. */
  readonly store: (blocks: readonly IpfsBlock[], root: CidString, signal: AbortSignal | undefined) => Promise<void>
  /** See `SharedPins.lacks`. */
  readonly lacks: (cid: CidString, signal: AbortSignal | undefined) => Promise<boolean>
  readonly unpin: (roots: readonly CidString[]) => Promise<void>
  /** See `KuboConnectorInit.hasPassed`. */
  readonly hasPassed?: ((timeMs: number) => boolean) | undefined
  readonly logger: Logger
}

/** An upload of a single block without links. If it `isNew`, Kubo lacked the block, and so has no pin of it. */
export interface UploadedLeaf {
  readonly cid: CidString
  readonly size: number
  isNew: boolean
}

interface Batch {
  readonly blocks: readonly IpfsBlock[]
  /** The list of temporary pins that the batch's upload must release when it ends. */
  readonly pins: CidString[]
}

export class UploadPins {
  readonly #components: UploadPinsComponents
  /** For each temporary pin, the number of uploads that still need it. */
  readonly #uploadCounts = new Map<CidString, number>()
  /** The temporary pins that no upload needs any more, and that have yet to be removed from Kubo. */
  readonly #unneeded = new Set<CidString>()
  /** The uploads that are stored and not released yet. */
  readonly #stored = new Set<{ readonly leaf: UploadedLeaf | undefined }>()
  #removalTimer: NodeJS.Timeout | undefined
  readonly #removing = new Lock()
  /**
   * Whether a removal is already queued behind the running one. At most one is queued, because removals would otherwise
   * pile up while Kubo does not answer.
   */
  #isRemovalQueued = false
  readonly #groups = new CallGroups<Batch, boolean>((batches, signal) => this.#store(batches(), signal), {
    // Stored uploads that are not released yet count as concurrent callers. Uploads that share a call here also go
    // through their commit and their pin together.
    busyCount: () => this.#stored.size,
    maxItems: SHARED_UPLOADS,
    maxBytes: SHARED_BYTES,
    bytesOf: ({ blocks }) => blocks.reduce((sum, { bytes }) => sum + bytes.length + BLOCK_OVERHEAD_BYTES, 0)
  })

  constructor(components: UploadPinsComponents) {
    this.#components = components
  }

  /**
   * Stores the blocks of an upload, and resolves when Kubo has all of them. They are protected from garbage collection
   * at least until `release` is called.
   */
  async put(source: AsyncIterable<IpfsBlock>, signal: AbortSignal | undefined): Promise<{ release(): void }> {
    const pins: CidString[] = []
    let leaf: UploadedLeaf | undefined
    try {
      for await (const blocks of inBatches(source)) {
        leaf = pins.length === 0 ? onlyLeafOf(blocks) : undefined
        if (leaf !== undefined) leaf.isNew = await this.#components.lacks(leaf.cid, signal)
        const isStored = await this.#groups.add({ blocks, pins }, signal)
        if (!isStored) await this.#store([{ blocks, pins }], signal)
      }
    } catch (error) {
      this.release(pins.splice(0))
      throw error
    }
    const upload = { leaf }
    this.#stored.add(upload)
    return {
      release: () => {
        this.#stored.delete(upload)
        this.release(pins.splice(0))
      }
    }
  }

  /**
   * Protects a DAG that Kubo already has from garbage collection, with a temporary pin.
   *
   * @param pins - the temporary pin is appended to this list. The caller must release it, even if this call fails
   */
  async keep({ cid, mode }: PinRoot, pins: CidString[], signal: AbortSignal | undefined): Promise<void> {
    const link = mode === 'direct' ? rawCidOf(parseCid(cid).multihash.bytes) : parseCid(cid)
    const { root, blocks } = withRoot([], [link])
    this.#uploadCounts.set(root, 1)
    pins.push(root)
    await this.#components.store(blocks, root, signal)
  }

  /** Finds an upload that is not released yet. Only the first caller is told that it is new, since it will pin it. */
  leafOf(cid: CidString): UploadedLeaf | undefined {
    const leaves = [...this.#stored].flatMap(({ leaf }) => (leaf?.cid === cid ? leaf : []))
    const found = leaves[0] && { ...leaves[0] }
    for (const leaf of leaves) leaf.isNew = false
    return found
  }

  /**
   * Whether a pin is the temporary pin of an upload that was never released, for example because this peer was killed.
   */
  isInterrupted(pin: CidString): boolean {
    const untilMs = (uploadTime(pin) ?? Number.POSITIVE_INFINITY) + INTERRUPTED_UPLOAD_MS
    return untilMs < Date.now() && this.#components.hasPassed?.(untilMs) !== false && !this.#uploadCounts.has(pin)
  }

  /**
   * Releases temporary pins. Each pin is removed from Kubo shortly afterwards, unless another upload still needs it. If
   * the removal fails, the pin is cleaned up later, like the pin of an interrupted upload.
   */
  release(pins: readonly CidString[]): void {
    for (const pin of pins) {
      const count = this.#uploadCounts.get(pin) ?? 0
      if (count > 1) this.#uploadCounts.set(pin, count - 1)
      else {
        this.#uploadCounts.delete(pin)
        this.#unneeded.add(pin)
      }
    }
    if (this.#unneeded.size > 0) this.#removalTimer ??= setTimeout(() => void this.flush(), REMOVAL_DELAY_MS).unref()
  }

  /** Removes the pins that were released so far, without further delay. Never rejects. */
  flush(): Promise<void> {
    clearTimeout(this.#removalTimer)
    this.#removalTimer = undefined
    if (!this.#isRemovalQueued) {
      this.#isRemovalQueued = true
      void this.#removing.run(() => {
        this.#isRemovalQueued = false
        return this.#removeUnneeded()
      })
    }
    return this.#removing.idle()
  }

  /**
   * Stores batches in one call to Kubo, under one shared pin.
   *
   * @returns false if there were several batches and Kubo refused the call. Each batch must then be stored separately,
   *   so that an invalid block fails only its own upload
   */
  async #store(batches: readonly Batch[], signal: AbortSignal | undefined): Promise<boolean> {
    const { root, blocks } = withRoot(batches.flatMap((batch) => batch.blocks))
    // The pin is recorded before the call, because Kubo may create the pin even if the call fails.
    this.#uploadCounts.set(root, batches.length)
    for (const { pins } of batches) pins.push(root)
    try {
      await this.#components.store(blocks, root, signal)
      return true
    } catch (error) {
      if (batches.length > 1 && error instanceof IpfsRequestError) return false
      throw error
    }
  }

  /** Removes the pins that are no longer needed from Kubo. Failures are only logged. */
  async #removeUnneeded(): Promise<void> {
    const { unpin, logger } = this.#components
    const report = (error: unknown): void =>
      logger.debug({ error: errorMessage(error) }, 'cannot release the blocks of an upload in Kubo yet')
    while (this.#unneeded.size > 0) {
      const some = [...this.#unneeded].slice(0, RELEASED_AT_ONCE)
      // If the call fails, the pins are removed one by one. Kubo stops at the first pin that does not exist, for
      // example because another peer has removed it, and keeps the remaining pins.
      await unpin(some).catch(async () => {
        for (const pin of some) await unpin([pin]).catch(report)
      })
      for (const pin of some) this.#unneeded.delete(pin)
    }
  }
}

function onlyLeafOf(blocks: readonly IpfsBlock[]): UploadedLeaf | undefined {
  const { cid, bytes } = blocks[0]!
  return blocks.length === 1 && !mayHaveLinks(parseCid(cid), bytes)
    ? { cid, size: bytes.length, isNew: false }
    : undefined
}
