/** Fetches and measures the content of owners' follows, on a server. */

import { type AbortOptions, Backoff, BoundedMap, Tasks } from '@quorate/base'
import type { Verdict } from '@quorate/client'
import type { CidString, PinOptions } from '@quorate/client/api'
import type { MeasureCall, OwnedContent } from '@quorate/ports'
import { MAX_OWNER_FOLLOWS } from './local-follows.ts'

/** After this time without copies the blocks may be collected here. The holders then fetch them from the network. */
const HOLD_MS = 3_600_000

export interface MeasuredFollowsComponents {
  readonly measureOf: (owner: string) => OwnedContent['measure']
  readonly copiesOf: (cid: CidString, call: AbortOptions, owner: string) => Promise<Verdict>
}

export class MeasuredFollows {
  readonly #parts: MeasuredFollowsComponents
  readonly #tasks = new Tasks()
  /** By owner and CID, so that the attempts for content that does not fit count once as waste. */
  readonly #progress = new BoundedMap<string, { bytes: number }>(MAX_OWNER_FOLLOWS.all)

  constructor(components: MeasuredFollowsComponents) {
    this.#parts = components
  }

  /** Calls `claim` with the size, and keeps the blocks until the claim has its copies. */
  async measure(
    owner: string,
    cid: CidString,
    { mode, origins }: PinOptions,
    claim: (bytes: number, sharedBytes: number) => Promise<void>,
    call: Pick<MeasureCall, 'signal' | 'replaces'>
  ): Promise<void> {
    const progress = this.#progress.get(`${owner} ${cid}`) ?? { bytes: 0 }
    this.#progress.set(`${owner} ${cid}`, progress)
    const fetched = await this.#parts.measureOf(owner)({ cid, mode }, claim, { ...call, origins, progress })
    this.#tasks.run(async (signal) => {
      using _held = fetched
      const endMs = performance.now() + HOLD_MS
      for (const backoff = new Backoff(100, 30_000); performance.now() < endMs && (await backoff.wait(signal)); ) {
        const verdict = await this.#parts.copiesOf(cid, { signal }, owner).catch(() => undefined)
        if (verdict !== undefined && verdict.type !== 'waiting') return
      }
    })
  }

  async stop(): Promise<void> {
    await this.#tasks.stop()
  }
}
