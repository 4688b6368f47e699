/** Decides when garbage is collected: on request, and when the repository is nearly full. `deletion-gate.ts` decides what is deleted. */

import { type BackgroundWorker, errorMessage, type Logger, pause, type WorkerStatus } from '@quorate/base'
import type { RepoStat } from '../../connector.ts'
import { COPY_SHARE } from './compaction.ts'
import type { Garbage } from './garbage.ts'

/** Garbage is collected when this part of the possible size of the repository is in use, as Kubo does by default. */
const COLLECT_AT = 0.9
/** If the repository stays that full, it must grow by this part before the next collection, because each one walks all pins. */
const COLLECT_AGAIN_AFTER = 0.01
/** The pause after an automatic collection has failed. */
const COLLECT_RETRY_MS = 2000
/** While a collection runs, new blocks leave this much of the repository to compaction, or `COPY_SHARE` of a small one. It is four packs. */
const COPY_BYTES = 256 * 1024 * 1024
/** Blocks that wait for room look for it this often. */
const LOOK_INTERVAL_MS = 20

export interface CollectorComponents {
  readonly garbage: Garbage
  readonly repoStat: () => RepoStat
  readonly logger: Logger
}

export class Collector implements BackgroundWorker {
  readonly #parts: CollectorComponents
  readonly #stopping = new AbortController()
  #isStarted = false
  /** The garbage collection that runs because the repository is nearly full. */
  #collecting: Promise<void> | undefined
  /** Why the last of these collections has failed. Undefined after a collection has succeeded. */
  #collectFailure: { readonly reason: string; readonly atMs: number } | undefined
  /** True if pins or uploads were removed since the last collection began, so that another one may free space. */
  #mayHaveGarbage = true
  /** The size of the repository at the end of the last collection. */
  #bytesAfterCollection = 0
  /** Shared by all blocks that wait for room. */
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

  status(): WorkerStatus {
    return this.#parts.garbage.status()
  }

  /** Why the last automatic collection has failed, unless one has succeeded since. */
  get failure(): string | undefined {
    return this.#collectFailure?.reason
  }

  /** A pin or an upload was removed. */
  noteGarbage(): void {
    this.#mayHaveGarbage = true
  }

  /**
   * Begins a collection if the repository is nearly full, and yields what a new block must wait for: nothing while it fits, and otherwise until the
   * collection has made room or has ended. The generator is synchronous, so that the caller can store the block before another one takes the room.
   *
   * @param exceeds - whether the repository with the block would be larger than this part of its limit
   */
  *waitsForRoom(exceeds: (part: number) => boolean): Generator<Promise<void>> {
    // The first collection may have begun before the garbage was there.
    for (let round = 0; round < 2 && exceeds(COLLECT_AT); round++) {
      this.#collectIfUseful(exceeds(1))
      const collecting = this.#collecting
      const part = 1 - Math.min(COPY_SHARE, COPY_BYTES / this.#parts.repoStat().storageMaxBytes)
      if (collecting === undefined || !exceeds(part)) return
      while (this.#collecting === collecting && exceeds(part)) {
        this.#nextLook ??= pause(LOOK_INTERVAL_MS).then(() => {
          this.#nextLook = undefined
        })
        yield this.#nextLook
      }
      if (!exceeds(1)) return
    }
  }

  /** @param isFull - a block does not fit */
  #collectIfUseful(isFull: boolean): void {
    const { repoSizeBytes, storageMaxBytes } = this.#parts.repoStat()
    const hasGrown = repoSizeBytes - this.#bytesAfterCollection >= COLLECT_AGAIN_AFTER * storageMaxBytes
    const isDue = performance.now() - (this.#collectFailure?.atMs ?? Number.NEGATIVE_INFINITY) >= COLLECT_RETRY_MS
    if (this.#isStarted && !this.#stopping.signal.aborted && this.#mayHaveGarbage && isDue && (hasGrown || isFull)) {
      this.#collecting ??= this.#collectAutomatically().finally(() => {
        this.#collecting = undefined
      })
    }
  }

  /** Yields each deleted block. */
  async *collect(signal: AbortSignal, collectsUnknown = false): AsyncGenerator<{ cid: string }> {
    this.#mayHaveGarbage = false
    try {
      for await (const cid of this.#parts.garbage.collect(signal, collectsUnknown)) yield { cid: cid.toString() }
      this.#bytesAfterCollection = this.#parts.repoStat().repoSizeBytes
      this.#collectFailure = undefined
    } catch (error) {
      this.#mayHaveGarbage = true
      throw error
    }
  }

  async #collectAutomatically(): Promise<void> {
    const { repoSizeBytes: bytesBefore, storageMaxBytes } = this.#parts.repoStat()
    let blocks = 0
    try {
      for await (const _cid of this.collect(this.#stopping.signal)) blocks++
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
