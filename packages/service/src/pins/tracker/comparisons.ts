/** Decides when `reconcile.ts` compares the pinset with the IPFS node, and knows whether the last result still holds. Used by `tracker.ts`. */

import type { Logger } from '@quorate/base'
import { isDamage } from '@quorate/base/disk'
import type { PeerIdString } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { PinRecordReader } from '@quorate/ports'
import type { TrackerClock } from '../../node/clock.ts'
import { cidFromBytes } from '../../state/pin-codec.ts'
import { noteDamage } from '../../state/renewable-store.ts'
import { isUnavailable } from './ipfs-watch.ts'
import type { Listings } from './listing.ts'
import type { OperationStore } from './operation-store.ts'
import { reconcile } from './reconcile.ts'
import type { Runner } from './runner.ts'

/** Delay of the next comparison after a failed one. Also how often the tracker checks whether the IPFS node has lost its pins. */
const CHECK_MS = 30_000

export interface ComparisonsComponents {
  readonly peerId: PeerIdString
  readonly pinset: PinRecordReader
  readonly connector: IpfsConnector
  readonly listings: Listings
  readonly store: OperationStore
  /** The folder of `store`. */
  readonly folder: string
  readonly runner: Runner
  readonly clock: TrackerClock
  readonly logger: Logger
  /** Called after a comparison has queued operations. */
  readonly onProblemsChanged?: () => void
  readonly stopping: AbortSignal
}

export class Comparisons {
  running: Promise<void> | undefined
  /** Whether the last comparison succeeded, and no change was lost since. */
  isCompared = false
  readonly #components: ComparisonsComponents
  readonly #intervalMs: number
  #compareAgain = false
  /** The run of the IPFS node in which it was last compared with the pinset, if no change was lost since. */
  #comparedRun: object | undefined
  /** Whether a change was lost since the last comparison began. */
  #lostChanges = false
  /** The run of the IPFS node in which a comparison last succeeded. */
  #reconciledRun: unknown
  /** The run of the IPFS node that the counters describe: undefined for Kubo, and `null` before the first comparison. */
  #countedRun: object | undefined | null = null
  #cancelTimer: (() => void) | undefined

  constructor(components: ComparisonsComponents, intervalMs: number) {
    this.#components = components
    this.#intervalMs = intervalMs
  }

  /** Whether each pin that the IPFS node lacks is known to have an operation. */
  get isRunCompared(): boolean {
    return this.#comparedRun !== undefined && this.#comparedRun === this.#components.connector.embedded?.run()
  }

  /** Whether the counters of the store describe the current run of the IPFS node. */
  get isRunCounted(): boolean {
    return this.#countedRun === this.#components.connector.embedded?.run()
  }

  /** Tells that changes of the pinset were dropped. */
  loseChanges(): void {
    this.#comparedRun = undefined
    this.isCompared = false
    this.#lostChanges = true
  }

  /** Call it after `stopping` has aborted. */
  async stop(): Promise<void> {
    this.#cancelTimer?.()
    await this.running
  }

  /** Starts a comparison, or another one after the current one ends. */
  compare(): void {
    if (this.#components.stopping.aborted) return
    if (this.running !== undefined) {
      this.#compareAgain = true
      return
    }
    this.#cancelTimer?.()
    this.#compareAgain = false
    this.running = this.#compareOnce().then((nextMs) => this.#compareAfter(nextMs))
  }

  /** Compares earlier if the IPFS node has lost its pins. */
  #compareAfter(delayMs: number): void {
    this.running = undefined
    if (this.#components.stopping.aborted) return
    if (this.#compareAgain) {
      this.compare()
      return
    }
    const pauseMs = Math.min(delayMs, CHECK_MS)
    this.#cancelTimer = this.#components.clock.after(pauseMs, () => {
      if (pauseMs === delayMs) this.compare()
      else this.running = this.#hasLostPins().then((lost) => this.#compareAfter(lost ? 0 : delayMs - pauseMs))
    })
  }

  /** Looks at one pin, because an IPFS node that was restarted with an empty repository has none of them. */
  async #hasLostPins(): Promise<boolean> {
    const { store, runner, connector, stopping: signal } = this.#components
    if (runner.ipfsError !== undefined) return false
    const run = connector.embedded?.run()
    if (run !== undefined) return run !== this.#comparedRun
    if (store.heldCount === store.count) return false
    try {
      for await (const page of store.held(signal)) {
        const entries = await store.entries(page.map(({ id }) => id))
        const settled = page.find((_held, at) => entries[at]?.held === true && entries[at].operation === undefined)
        if (settled === undefined) continue
        return (await connector.pinLsCid(cidFromBytes(Buffer.from(settled.id, 'hex')), { signal })) === undefined
      }
    } catch (error) {
      if (isUnavailable(error)) runner.ipfsFailed(error)
    }
    return false
  }

  /** Returns the delay until the next comparison. */
  async #compareOnce(): Promise<number> {
    const { store, runner, logger, peerId, pinset, listings, connector, stopping: signal } = this.#components
    const run = connector.embedded?.run()
    const now = (): number => this.#components.clock.now()
    this.#lostChanges = false
    try {
      const hasLostIndex =
        run !== this.#reconciledRun && (await connector.embedded?.hasLostIndex?.({ signal })) === true
      const queued = await reconcile(
        { peerId, pinset, listings, store, hasLostIndex, now, onUpdate: (update) => runner.changed(update) },
        signal
      )
      this.#reconciledRun = run
      // The node may have started during the comparison, which has waited for it.
      this.#countedRun = run ?? connector.embedded?.run()
      if (queued > 0) {
        logger.info({ count: queued }, 'the pinset and the IPFS node differ: queued the missing pins and unpins')
        this.#components.onProblemsChanged?.()
      }
      if (!this.#lostChanges) {
        this.#comparedRun = run
        this.isCompared = true
      }
      runner.poke()
      return this.#intervalMs
    } catch (error) {
      if (signal.aborted) return this.#intervalMs
      this.isCompared = false
      // The runner starts a comparison when the node is available again.
      if (isUnavailable(error)) runner.ipfsFailed(error)
      else if (isDamage(error)) {
        noteDamage(this.#components.folder)
        logger.error({ error }, 'the database of pending pins is damaged: restart this peer to replace it')
      } else if (!store.isFailing) logger.warn({ error }, 'cannot compare the pinset with the IPFS node')
      return Math.min(CHECK_MS, this.#intervalMs)
    }
  }
}
