/**
 * Identifies the cluster that runs in a mirrored datacenter, the source. It also counts the orphaned copies, which came
 * from earlier clusters of the source (see `source-record.ts`). Used by `mirror.ts`.
 */

import { type AbortOptions, errorMessage, Lock, type Logger, pause } from '@quorate/base'
import type { QuorateClient } from '@quorate/client'
import { BadRequestError, type MirrorDecision, type Pin } from '@quorate/client/api'
import type { MirrorRule } from '@quorate/config'
import type { Pins } from '@quorate/ports'
import { MIRRORED_CLUSTER, MIRRORED_FROM } from '../../../state/pins/marks.ts'
import { isSelected } from './plan.ts'
import { isOf, nextRecord, type SourceRecord, type SourceRecordStore } from './source-record.ts'

const COUNT_INTERVAL_MS = 500
/**
 * Counting scans the whole pinset. To limit the load, the pause after a count is this many times as long as the count
 * took.
 */
const COUNT_PAUSE_FACTOR = 10

export interface SourceComponents {
  readonly theirs: Pick<QuorateClient, 'identity'>
  readonly ours: Pick<Pins, 'list' | 'follow'>
  readonly record: SourceRecordStore
  readonly logger: Logger
}

export class Source {
  readonly #parts: SourceComponents
  readonly #from: string
  readonly #rules: readonly MirrorRule[]
  readonly #changing = new Lock()
  #record: SourceRecord | undefined
  #orphaned = 0
  #mustCount = true

  constructor(components: SourceComponents, rules: readonly MirrorRule[]) {
    this.#parts = components
    this.#from = rules[0]!.from
    this.#rules = rules
  }

  /** Number of orphaned copies that a mirror rule selects, as of the latest count. */
  get orphaned(): number {
    return this.#orphaned
  }

  /** The record of the source. Undefined until it has been loaded, or if the source has never responded. */
  get record(): SourceRecord | undefined {
    return this.#record
  }

  /** Asks the source for its identity, and updates the record. This must happen before any copy is changed. */
  async identify(signal: AbortSignal): Promise<SourceRecord> {
    const { record: store, logger } = this.#parts
    const identity = await this.#parts.theirs.identity({ signal })
    return await this.#changing.run(async () => {
      const before = await store.read({ signal })
      const record = await nextRecord(before, identity, () => this.#copies(signal))
      if (record !== before) await store.write(record, { signal })
      if (record.mark !== (before?.mark ?? record.clusterId))
        logger.warn({ from: this.#from }, 'the other datacenter was rebuilt or recovered. No copy is removed for that')
      this.#record = record
      return record
    })
  }

  /**
   * Checks that the source is still the recorded cluster. A pin that a different cluster lacks is no reason to remove a
   * copy.
   *
   * @throws if a different cluster responds
   */
  async confirm(record: SourceRecord, signal: AbortSignal): Promise<void> {
    if (!isOf(record, await this.#parts.theirs.identity({ signal })))
      throw new Error(`the cluster ID or the founding ID of datacenter '${this.#from}' has changed`)
  }

  /** Records the operator's decision about the orphaned copies. @throws {BadRequestError} if there are none */
  decide(decision: MirrorDecision, options: AbortOptions): Promise<void> {
    return this.#changing.run(async () => {
      if (this.#record === undefined || this.#orphaned === 0)
        throw new BadRequestError(`the mirror of datacenter '${this.#from}' has no orphaned copies to ${decision}`)
      const record = { ...this.#record, decision }
      await this.#parts.record.write(record, options)
      this.#record = record
    })
  }

  /** Requests a new count of the orphaned copies. Called after a comparison. */
  countAgain(): void {
    this.#mustCount = true
  }

  /**
   * Keeps the number of orphaned copies up to date until the signal aborts. Never rejects.
   *
   * @param isSettled - returns false during a comparison. No count runs then, because the comparison gives the current
   *   mark to the copies whose pins the source has
   */
  async keepCounting(isSettled: () => boolean, signal: AbortSignal): Promise<void> {
    const { ours, record: store, logger } = this.#parts
    const unfollow = ours.follow(() => {
      this.#mustCount ||= this.#orphaned > 0
    })
    for (let tookMs = 0; await pause(COUNT_INTERVAL_MS + COUNT_PAUSE_FACTOR * tookMs, signal, { ref: false }); ) {
      const beganMs = performance.now()
      try {
        if (this.#mustCount && isSettled()) {
          this.#mustCount = false
          // The record is loaded from the local state, because the alert must also work while the source is down.
          await this.#changing.run(async () => {
            this.#record ??= await store.read({ signal })
          })
          await this.#count(signal)
        }
        tookMs = performance.now() - beganMs
      } catch (error) {
        this.#mustCount = true
        logger.debug({ from: this.#from, reason: errorMessage(error) }, 'cannot count the orphaned copies')
      }
    }
    unfollow()
  }

  async #count(signal: AbortSignal): Promise<void> {
    const mark = this.#record?.mark
    if (mark === undefined) return
    let count = 0
    for await (const copy of this.#copies(signal))
      if (copy.metadata[MIRRORED_CLUSTER] !== mark && isSelected(copy, this.#rules)) count++
    // Changes trigger a new count only while orphaned copies are known. If this scan found the first ones, it is
    // repeated, because copies that it had already passed may have changed unnoticed.
    this.#mustCount ||= this.#orphaned === 0 && count > 0
    this.#orphaned = count
  }

  async *#copies(signal: AbortSignal): AsyncGenerator<Pin> {
    for await (const pin of this.#parts.ours.list({ signal })) if (pin.metadata[MIRRORED_FROM] === this.#from) yield pin
  }
}
