/**
 * Keeps reads from revealing private CIDs. A read names only a CID, so a block that the sources have not sent may be
 * private content whose holders are slow or down. Strangers are therefore asked only with the consent of the embedder.
 * Used by `network.ts`.
 */

import { pause } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { blockKey } from '../../dag/cids.ts'
import type { BlockLabels } from '../store/block-labels.ts'
import type { AskStrangers } from './exchange.ts'

const ASK_AGAIN_MS = 1000

export interface DiscreetReadsComponents {
  readonly labels: Pick<BlockLabels, 'get' | 'add'>
  /** See `Embedder.mayReveal`. Never rejects. */
  readonly mayReveal: (cid: CID, signal: AbortSignal) => Promise<boolean>
  /** Asks the sources that speak only bitswap. */
  readonly askSources: AskStrangers
}

export class DiscreetReads {
  readonly #parts: DiscreetReadsComponents
  /** The `blockKey` of each block for which strangers are being asked, with the number of reads that wait for it. */
  readonly #revealed = new Map<string, number>()

  constructor(components: DiscreetReadsComponents) {
    this.#parts = components
  }

  /** Returns a function that calls `ask` as soon as that reveals no private CID. */
  guarded(ask: AskStrangers): AskStrangers {
    const { labels, mayReveal, askSources } = this.#parts
    return async (cid, signal) => {
      const key = blockKey(cid)
      for (let isFirst = true; labels.get(key) === 'lost' || !(await mayReveal(cid, signal)); isFirst = false) {
        if (isFirst && !signal.aborted) void askSources(cid, signal)
        if (!(await pause(ASK_AGAIN_MS, signal))) return
      }
      if (signal.aborted) return
      this.#revealed.set(key, (this.#revealed.get(key) ?? 0) + 1)
      signal.addEventListener('abort', () => {
        const count = this.#revealed.get(key)! - 1
        if (count === 0) this.#revealed.delete(key)
        else this.#revealed.set(key, count)
      })
      await ask(cid, signal)
    }
  }

  /** Must be called when a block has arrived by bitswap or HTTP, before the reads get it. */
  onBlock(cid: CID): void {
    const key = blockKey(cid)
    if (this.#revealed.has(key)) this.#parts.labels.add(key, 'foreign')
  }
}
