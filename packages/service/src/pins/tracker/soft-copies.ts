/**
 * Releases this peer's copies of dropped versions (`state/names/dropped-versions.ts`) when its disk is nearly full.
 * Each peer decides for itself, so the other holders keep their copies. Used by `tracker.ts`.
 */

import { errorMessage, nextBeat, pauseOrThrow } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import { COLLECT_AT } from '@quorate/ipfs'
import type { Retention } from '@quorate/ports'
import type { KeptCopies } from './kept-copies.ts'
import type { Update } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'
import { placeholderPin } from './reconcile.ts'

/** How often a peer with dropped versions checks its free space. The embedded node also asks when it stores a block. */
const CHECK_MS = 10_000
/** How long a release waits for its unpins. Writes may be waiting for the space meanwhile. */
const UNPIN_MS = 5_000
const POLL_MS = 20

export interface SoftCopiesComponents extends TrackerParts<'store' | 'connector' | 'logger' | 'stopping'> {
  readonly kept: Pick<KeptCopies, 'releaseAll'>
}

export class SoftCopies {
  readonly #parts: SoftCopiesComponents
  /** Copies with a soft deadline up to this time have been released. It only grows. */
  #releasedUntilMs = 0
  /** False if this peer is known to have no such copy, which saves reading the retention notes. */
  #mayHaveAny = true
  #running: Promise<void> | undefined

  constructor(components: SoftCopiesComponents) {
    this.#parts = components
  }

  start(): void {
    this.#running = this.#watch()
  }

  /** Call it after the `stopping` signal has been aborted. */
  async stop(): Promise<void> {
    await this.#running
  }

  /** Must be called after each write to the operation store. */
  written(updates: readonly Update[]): void {
    this.#mayHaveAny ||= updates.some(({ kept }) => kept !== false && kept?.isSoft)
  }

  isReleased({ isSoft, untilMs }: Retention): boolean {
    return isSoft === true && untilMs <= this.#releasedUntilMs
  }

  /**
   * Unpins the older half of the dropped versions, so that a few garbage collections find out how many must go.
   *
   * @returns false if there were none
   */
  async release(signal: AbortSignal): Promise<boolean> {
    const { connector, kept, logger } = this.#parts
    const copies = await this.#list(signal)
    if (copies.length === 0) return false
    const older = copies.sort((a, b) => a.untilMs - b.untilMs).slice(0, Math.ceil(copies.length / 2))
    this.#releasedUntilMs = Math.max(this.#releasedUntilMs, older.at(-1)!.untilMs)
    logger.info({ count: older.length }, 'releasing dropped versions, because the repository is nearly full')
    await kept.releaseAll()
    const endMs = performance.now() + UNPIN_MS
    for (const { cid } of older)
      while (performance.now() < endMs && (await connector.pinLsCid(cid, { signal })) === 'recursive')
        await pauseOrThrow(POLL_MS, signal)
    return true
  }

  async #list(signal: AbortSignal): Promise<{ readonly cid: CidString; readonly untilMs: number }[]> {
    const copies: { cid: CidString; untilMs: number }[] = []
    if (!this.#mayHaveAny) return copies
    this.#mayHaveAny = false
    let isComplete = false
    try {
      for await (const page of this.#parts.store.kept(signal))
        for (const note of page)
          if (note.isSoft && !this.isReleased(note))
            copies.push({ cid: placeholderPin(note.id).cid, untilMs: note.untilMs })
      isComplete = true
    } finally {
      this.#mayHaveAny ||= !isComplete || copies.length > 0
    }
    return copies
  }

  /** A full peer is given no pins, so it cannot wait for the next block to ask for the space. */
  async #watch(): Promise<void> {
    const { logger, stopping } = this.#parts
    while (await nextBeat(CHECK_MS, stopping))
      await this.#makeRoom(stopping).catch((error: unknown) =>
        logger.debug({ error: errorMessage(error) }, 'cannot release dropped versions, will try again')
      )
  }

  async #makeRoom(signal: AbortSignal): Promise<void> {
    const { connector } = this.#parts
    if ((await this.#list(signal)).length === 0) return
    const { repoSizeBytes, storageMaxBytes } = await connector.repoStat({ signal })
    if (repoSizeBytes < COLLECT_AT * storageMaxBytes) return
    // The embedded node calls `release` only if deleting its garbage is not enough. Kubo collects by itself.
    if (connector.embedded === undefined) await this.release(signal)
    else for await (const _deleted of connector.repoGc({ signal, isForSpace: true })) signal.throwIfAborted()
  }
}
