/**
 * Stores the blocks of uploads in Kubo, and protects them from its garbage collection with pins of their own (`car-batch.ts`). Small uploads at the same
 * time share one call and one pin, because Kubo syncs its disk several times to make a pin and to remove it. Used by `kubo-connector.ts`.
 */

import type { Logger } from '@quorate/base'
import { CallGroups, errorMessage, Lock } from '@quorate/base'
import type { IpfsBlock } from '../connector.ts'
import { parseCid, rawCidOf } from '../dag/cids.ts'
import { mayHaveLinks } from '../dag/links.ts'
import { IpfsRequestError } from '../errors.ts'
import type { CidString, PinRoot } from '../types.ts'
import { inBatches, uploadTime, withRoot } from './car-batch.ts'

/** A shared pin lasts until its last upload ends. This is less than a full batch, so an upload shares a pin only when it is nearly complete. */
const SHARED_BYTES = 1024 * 1024
const SHARED_UPLOADS = 64
/** Each block counts as this much larger, which limits the links of a shared root to those of a full batch. */
const BLOCK_OVERHEAD_BYTES = 256
/** How many pins are removed in one call. */
const RELEASED_AT_ONCE = 100
/** Pins are gathered for this time before they are removed, because no caller waits for that. */
const REMOVAL_DELAY_MS = 250
/** Other peers may use the same Kubo, so a pin of an upload that this peer does not know is removed only after this time. */
const INTERRUPTED_UPLOAD_MS = 24 * 3_600_000

export interface UploadPinsComponents {
  /** Stores the blocks, and pins `root` before a garbage collection can begin. */
  readonly store: (blocks: readonly IpfsBlock[], root: CidString, signal: AbortSignal | undefined) => Promise<void>
  readonly unpin: (roots: readonly CidString[]) => Promise<void>
  readonly logger: Logger
}

interface Batch {
  readonly blocks: readonly IpfsBlock[]
  /** The pins that its upload must release. */
  readonly pins: CidString[]
}

export class UploadPins {
  readonly #components: UploadPinsComponents
  /** For each pin, the number of uploads that need it. */
  readonly #uploadCounts = new Map<CidString, number>()
  /** The pins that no upload needs, and that Kubo may still have. */
  readonly #unneeded = new Set<CidString>()
  /** The uploads that are stored and not released. `leaf` is the only block of an upload, if it has no links. */
  readonly #stored = new Set<{ readonly leaf: CidString | undefined }>()
  #removalTimer: NodeJS.Timeout | undefined
  readonly #removing = new Lock()
  /** Whether a removal waits for the running one. More would pile up while Kubo does not answer. */
  #isRemovalQueued = false
  readonly #groups = new CallGroups<Batch, boolean>((batches, signal) => this.#store(batches(), signal), {
    // Uploads that are stored together are also committed and pinned together.
    busyCount: () => this.#stored.size,
    maxItems: SHARED_UPLOADS,
    maxBytes: SHARED_BYTES,
    bytesOf: ({ blocks }) => blocks.reduce((sum, { bytes }) => sum + bytes.length + BLOCK_OVERHEAD_BYTES, 0)
  })

  constructor(components: UploadPinsComponents) {
    this.#components = components
  }

  /** Resolves when Kubo has all blocks. It keeps them at least until `release` is called. */
  async put(source: AsyncIterable<IpfsBlock>, signal: AbortSignal | undefined): Promise<{ release(): void }> {
    const pins: CidString[] = []
    let leaf: CidString | undefined
    try {
      for await (const blocks of inBatches(source)) {
        leaf = pins.length === 0 ? onlyLeafOf(blocks) : undefined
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

  /** Keeps a DAG that Kubo has. @param pins - gets the pin that the caller must release, also if this fails */
  async keep({ cid, mode }: PinRoot, pins: CidString[], signal: AbortSignal | undefined): Promise<void> {
    const link = mode === 'direct' ? rawCidOf(parseCid(cid).multihash.bytes) : parseCid(cid)
    const { root, blocks } = withRoot([], [link])
    this.#uploadCounts.set(root, 1)
    pins.push(root)
    await this.#components.store(blocks, root, signal)
  }

  /** Whether this block has no links, and is the whole content of an upload that is not released yet. */
  hasLeaf(cid: CidString): boolean {
    for (const { leaf } of this.#stored) if (leaf === cid) return true
    return false
  }

  /** Whether this is the pin of an upload that was never released, for example because this peer was killed. */
  isInterrupted(pin: CidString): boolean {
    const ageMs = Date.now() - (uploadTime(pin) ?? Number.POSITIVE_INFINITY)
    return ageMs > INTERRUPTED_UPLOAD_MS && !this.#uploadCounts.has(pin)
  }

  /** Removes the pins soon, unless another upload needs them. Those that cannot be removed count as interrupted. */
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

  /** @returns false if Kubo has refused several batches. Each must then be stored alone, so that an invalid block fails only its own upload */
  async #store(batches: readonly Batch[], signal: AbortSignal | undefined): Promise<boolean> {
    const { root, blocks } = withRoot(batches.flatMap((batch) => batch.blocks))
    // Before the call, because Kubo may make the pin although the call fails.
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

  /** Never rejects. */
  async #removeUnneeded(): Promise<void> {
    const { unpin, logger } = this.#components
    const report = (error: unknown): void =>
      logger.debug({ error: errorMessage(error) }, 'cannot release the blocks of an upload in Kubo yet')
    while (this.#unneeded.size > 0) {
      const some = [...this.#unneeded].slice(0, RELEASED_AT_ONCE)
      // If another peer has removed one of them, Kubo keeps those after it.
      await unpin(some).catch(async () => {
        for (const pin of some) await unpin([pin]).catch(report)
      })
      for (const pin of some) this.#unneeded.delete(pin)
    }
  }
}

function onlyLeafOf(blocks: readonly IpfsBlock[]): CidString | undefined {
  const { cid, bytes } = blocks[0]!
  return blocks.length === 1 && !mayHaveLinks(parseCid(cid), bytes) ? cid : undefined
}
