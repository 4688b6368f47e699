/**
 * Decides when garbage collection runs: on request, and when the repository is nearly full. `deletion-gate.ts` decides
 * which blocks are deleted.
 */

import { errorMessage, type Logger, pause } from '@quorate/base'
import { COLLECT_AT, type RepoStat } from '../../connector.ts'
import { COPY_SHARE } from './compaction.ts'
import type { Garbage } from './garbage.ts'

/**
 * If the repository is still nearly full after a collection, the next automatic collection waits until the repository
 * has grown by this fraction of its limit, or is completely full. This avoids frequent collections, each of which walks
 * all pins.
 */
const COLLECT_AGAIN_AFTER = 0.01
/** Minimum delay before a failed automatic collection is retried. */
const COLLECT_RETRY_MS = 2000
/**
 * The room that is kept free below the repository's limit while a collection runs (the size of four packs). The
 * collection needs it to copy live blocks out of packs before it deletes those packs, so new blocks wait instead of
 * using it. In a small repository, the room is only the fraction `COPY_SHARE` of the limit.
 */
const COPY_BYTES = 256 * 1024 * 1024
/** How often a write that is waiting for free space checks whether there is room. */
const LOOK_INTERVAL_MS = 20

export interface CollectorComponents {
  readonly garbage: Garbage
  readonly repoStat: () => RepoStat
  /** See `Embedder.makeRoom`. */
  readonly makeRoom: (signal: AbortSignal, isRepeat: boolean) => Promise<boolean>
  readonly logger: Logger
}

export class Collector {
  readonly #parts: CollectorComponents
  readonly #stopping = new AbortController()
  #isStarted = false
  /** The garbage collection that runs because the repository is nearly full. */
  #collecting: Promise<void> | undefined
  /** Why and when the last automatic collection failed. Undefined after any collection has succeeded. */
  #collectFailure: { readonly reason: string; readonly atMs: number } | undefined
  /**
   * True if pins or uploads were removed since the last collection began, so that another collection may free space.
   */
  #mayHaveGarbage = true
  /** False if the embedder has answered since the last removal that it has nothing to release. */
  #mayMakeRoom = true
  /** The embedder releases some content only if a block does not fit, so it is asked once more when that happens. */
  #hasAskedWhenFull = false
  /** The number of collections that are waiting for the embedder. */
  #asking = 0
  /** The size of the repository at the end of the last successful collection. */
  #bytesAfterCollection = 0
  /**
   * Resolves when it is time to check for free space again. All writes that are waiting for space share this one timer.
   */
  #nextLook: Promise<void> | undefined

  constructor(components: CollectorComponents) {
    this.#parts = components
  }

  start(): void {
    this.#isStarted = true
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#collecting
    await this.#nextLook
  }

  /** Why the last automatic collection failed. Undefined if none has failed, or if a collection has succeeded since. */
  get failure(): string | undefined {
    return this.#collectFailure?.reason
  }

  /** Records that a pin or an upload was removed, so that the next collection may find garbage. */
  noteGarbage(): void {
    this.#mayHaveGarbage = true
    this.#mayMakeRoom = true
    this.#hasAskedWhenFull = false
  }

  /**
   * Makes room for a new block. If the repository is nearly full, it starts a garbage collection. If there is no room
   * for the block, it yields promises that the caller must await, until the collection has freed enough space or has
   * ended.
   *
   * The generator is synchronous, so that no `await` separates its last check from the caller's write. Otherwise
   * another block could take the space in between.
   *
   * @param exceeds - returns whether the repository, including the new block, would exceed the given fraction of its
   *   limit
   * @param isUrgent - true if the embedder may need this block to release content. It then does not wait for the
   *   embedder, which would be a deadlock
   */
  *waitsForRoom(exceeds: (part: number) => boolean, isUrgent = false): Generator<Promise<void>> {
    // Wait for up to two collections. The first may have been running already, and then does not delete blocks that
    // became garbage after it began.
    for (let round = 0; round < 2 && exceeds(COLLECT_AT); round++) {
      this.#collectIfUseful(() => exceeds(1))
      const collecting = this.#collecting
      const part = 1 - Math.min(COPY_SHARE, COPY_BYTES / this.#parts.repoStat().storageMaxBytes)
      if (collecting === undefined || !exceeds(part)) return
      while (this.#collecting === collecting && exceeds(part)) {
        if (isUrgent && this.#asking > 0) return
        this.#nextLook ??= pause(LOOK_INTERVAL_MS).then(() => {
          this.#nextLook = undefined
        })
        yield this.#nextLook
      }
      if (!exceeds(1)) return
    }
  }

  /**
   * Starts an automatic collection if one is likely to free space.
   *
   * @param isFull - returns whether a new block does not fit into the repository
   */
  #collectIfUseful(isFull: () => boolean): void {
    const { repoSizeBytes, storageMaxBytes } = this.#parts.repoStat()
    const hasGrown = repoSizeBytes - this.#bytesAfterCollection >= COLLECT_AGAIN_AFTER * storageMaxBytes
    const isDue = performance.now() - (this.#collectFailure?.atMs ?? Number.NEGATIVE_INFINITY) >= COLLECT_RETRY_MS
    const mayFree = this.#mayHaveGarbage || this.#mayMakeRoom || (!this.#hasAskedWhenFull && isFull())
    if (this.#isStarted && !this.#stopping.signal.aborted && mayFree && isDue && (hasGrown || isFull())) {
      this.#collecting ??= this.#collectAutomatically(isFull).finally(() => {
        this.#collecting = undefined
      })
    }
  }

  /**
   * Runs a garbage collection, and yields the CID of each deleted block. It is repeated while the repository stays
   * nearly full and the embedder releases content.
   *
   * @param wipesRemains - false if only space is needed. Whoever asks for a collection may need the bytes to be gone
   * @param isFull - as in `#collectIfUseful`
   */
  async *collect(
    signal: AbortSignal,
    collectsUnknown = false,
    wipesRemains = true,
    isFull = () => false
  ): AsyncGenerator<{ cid: string }> {
    let rounds = 0
    try {
      do {
        this.#mayHaveGarbage = false
        for await (const cid of this.#parts.garbage.collect(signal, collectsUnknown, wipesRemains))
          yield { cid: cid.toString() }
      } while (await this.#madeRoom(signal, isFull, rounds++ > 0))
      this.#bytesAfterCollection = this.#parts.repoStat().repoSizeBytes
      this.#collectFailure = undefined
    } catch (error) {
      this.#mayHaveGarbage = true
      throw error
    }
  }

  async #madeRoom(signal: AbortSignal, isFull: () => boolean, isRepeat: boolean): Promise<boolean> {
    const { repoSizeBytes, storageMaxBytes } = this.#parts.repoStat()
    if (repoSizeBytes < COLLECT_AT * storageMaxBytes && !isFull()) return false
    this.#mayMakeRoom = false
    this.#hasAskedWhenFull = isFull()
    this.#asking++
    const hasReleased = await this.#parts.makeRoom(signal, isRepeat).finally(() => this.#asking--)
    this.#mayMakeRoom ||= hasReleased
    return hasReleased
  }

  async #collectAutomatically(isFull: () => boolean): Promise<void> {
    const { repoSizeBytes: bytesBefore, storageMaxBytes } = this.#parts.repoStat()
    let blocks = 0
    try {
      for await (const _cid of this.collect(this.#stopping.signal, false, false, isFull)) blocks++
      this.#parts.logger.info(
        { blocks, bytesBefore, bytes: this.#parts.repoStat().repoSizeBytes, storageMaxBytes },
        'collected garbage because the repository is nearly full'
      )
    } catch (error) {
      this.#collectFailure = { reason: errorMessage(error), atMs: performance.now() }
      if (!this.#stopping.signal.aborted)
        this.#parts.logger.error(
          { error: (error as Error).message },
          'cannot collect garbage, although the repository is nearly full'
        )
    }
  }
}
