/** Decides when garbage is collected: on request, and when the repository is nearly full. `garbage.ts` decides what is deleted. */

import type { BackgroundWorker, Logger, WorkerStatus } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import type { RepoStat } from '../../connector.ts'
import type { Garbage } from './garbage.ts'

/** Garbage is collected when this part of the possible size of the repository is in use, as Kubo does by default. */
export const COLLECT_AT = 0.9
/** If the repository stays that full, it must grow by this part before the next collection, because each one reads all pinned content. */
const COLLECT_AGAIN_AFTER = 0.01
/** The pause after an automatic collection has failed. */
const COLLECT_RETRY_MS = 2000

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

  constructor(components: CollectorComponents) {
    this.#parts = components
  }

  start(): void {
    this.#isStarted = true
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#collecting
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
   * Begins a collection if it may free space. Called for each new block while more than `COLLECT_AT` of the repository is in use.
   *
   * @param isFull - the block does not fit
   * @returns the automatic collection that runs, if any. It never rejects
   */
  onNearlyFull(isFull: boolean): Promise<void> | undefined {
    const { repoSizeBytes, storageMaxBytes } = this.#parts.repoStat()
    const hasGrown = repoSizeBytes - this.#bytesAfterCollection >= COLLECT_AGAIN_AFTER * storageMaxBytes
    const isDue = performance.now() - (this.#collectFailure?.atMs ?? Number.NEGATIVE_INFINITY) >= COLLECT_RETRY_MS
    if (this.#isStarted && this.#mayHaveGarbage && isDue && (hasGrown || isFull)) {
      this.#collecting ??= this.#collectAutomatically().finally(() => {
        this.#collecting = undefined
      })
    }
    return this.#collecting
  }

  /** Yields each deleted block. */
  async *collect(signal: AbortSignal): AsyncGenerator<{ cid: string }> {
    this.#mayHaveGarbage = false
    try {
      for await (const cid of this.#parts.garbage.collect(signal)) yield { cid: cid.toString() }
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
