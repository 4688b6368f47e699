/**
 * Schedules the comparisons between the pinset and the pins of the IPFS node, and tracks whether the last result is
 * still valid. `reconcile.ts` performs each comparison. Used by `tracker.ts`.
 *
 * All pins are compared at once whenever there is a reason to expect a difference: at startup, after pinset changes
 * were dropped, when the IPFS node is available again, and when it has lost a pin. Otherwise a comparison runs every
 * `pin_recover_interval`. In a large pinset it covers only a *slice*, and the next one continues after it.
 *
 * A *run* of the embedded IPFS node is a period in which the node loses no pins. A restart or a loss of blocks starts a
 * new run. Kubo does not report runs.
 */

import { isDamage } from '@quorate/base/disk'
import { cidFromBytes } from '../../state/pins/pin-codec.ts'
import { noteDamage } from '../../state/store/renewable-store.ts'
import { isUnavailable } from './ipfs-watch.ts'
import type { LastVersions } from './last-versions.ts'
import type { TrackerParts } from './parts.ts'
import { reconcile, type Slice } from './reconcile.ts'
import type { Runner } from './runner.ts'

/**
 * Delay before a failed comparison is retried. It is also the interval at which the tracker checks whether the IPFS
 * node has lost its pins.
 */
const CHECK_MS = 30_000
/** At least this many pins are compared in each interval, so a smaller pinset is compared completely. */
const PINS_PER_INTERVAL = 10_000
/** The slices are large enough to cover all pins in this time. */
const PASS_MS = 24 * 3_600_000
/**
 * A slice has at least this many held CIDs. A peer that holds few of the pins compares less often instead, because the
 * other pins have to be read too. For a client, its server reads them.
 */
const LEAST_SLICE_HELD = 1_000
/** The pause between comparisons while the node is upgrading, and how it grows with the number of pins. */
const UPGRADE_PAUSE = { ms: 250, msPerPin: 0.05 } as const

export interface ComparisonsComponents
  extends TrackerParts<'peerId' | 'pinset' | 'connector' | 'listings' | 'store' | 'clock' | 'logger' | 'stopping'> {
  /** The folder in which `store` keeps its database. */
  readonly folder: string
  readonly runner: Runner
  readonly versions: Pick<LastVersions, 'found'>
  /** Called after a comparison has queued operations. */
  readonly onProblemsChanged?: () => void
}

export class Comparisons {
  running: Promise<void> | undefined
  /**
   * True if the last comparison of the pinset with the IPFS node is still valid. It must have succeeded, and the
   * tracker must not have dropped a pinset change since the comparison started.
   */
  isCompared = false
  readonly #components: ComparisonsComponents
  readonly #intervalMs: number
  #compareAgain = false
  #hasFailed = false
  /** See `PrivacyFeatures.isUpgrading`. */
  #isUpgrading = false
  /** The ID after which the next slice begins. */
  #position: string | undefined
  /**
   * Identifies the *run* of the embedded IPFS node in which the last successful comparison took place. A run lasts
   * until the node restarts or loses blocks. This field is reset to undefined when the tracker drops a pinset change.
   */
  #comparedRun: object | undefined
  /** Whether the tracker has dropped a pinset change since the last comparison started. */
  #lostChanges = false
  /**
   * Identifies the *run* of the embedded IPFS node in which the last successful comparison took place. A run lasts
   * until the node restarts or loses blocks. Unlike `#comparedRun`, this field is not reset when the tracker drops a
   * pinset change.
   */
  #reconciledRun: unknown
  /**
   * Identifies the *run* of the embedded IPFS node for which the operation store's count of pinned copies is correct. A
   * run lasts until the node restarts or loses blocks. Undefined for Kubo, which reports no runs, and `null` before the
   * first comparison.
   */
  #countedRun: object | undefined | null = null
  #cancelTimer: (() => void) | undefined

  constructor(components: ComparisonsComponents, intervalMs: number) {
    this.#components = components
    this.#intervalMs = intervalMs
  }

  /** True if it is certain that every pin missing from the IPFS node has a pending operation. */
  get isRunCompared(): boolean {
    return this.#comparedRun !== undefined && this.#comparedRun === this.#components.connector.embedded?.run()
  }

  /**
   * Whether the operation store's count of pinned copies can be trusted. It cannot before the first comparison. After
   * the embedded IPFS node has restarted or lost blocks, another comparison is needed.
   */
  get isRunCounted(): boolean {
    return this.#countedRun === this.#components.connector.embedded?.run()
  }

  /** Records that the tracker has dropped pinset changes, which invalidates the last comparison. */
  loseChanges(): void {
    this.#comparedRun = undefined
    this.isCompared = false
    this.#lostChanges = true
  }

  /** Waits for the running comparison to finish. Call it after the `stopping` signal has been aborted. */
  async stop(): Promise<void> {
    this.#cancelTimer?.()
    await this.running
  }

  /** Starts a comparison of all pins. If a comparison is already running, starts another when it has finished. */
  compare(): void {
    if (this.running === undefined) this.#start(undefined)
    else this.#compareAgain = true
  }

  #start(slice: Slice | undefined): void {
    if (this.#components.stopping.aborted) return
    this.#cancelTimer?.()
    this.#compareAgain = false
    this.running = this.#compareOnce(slice).then(() => this.#wait(0))
  }

  /** Returns the time from the last comparison to the next, and its slice if it need not cover all pins. */
  #plan(): { readonly delayMs: number; readonly slice?: Slice } {
    const { pinset, store, connector } = this.#components
    const intervalMs = this.#intervalMs
    if (this.#hasFailed) return { delayMs: Math.min(CHECK_MS, intervalMs) }
    if (this.#isUpgrading) return { delayMs: UPGRADE_PAUSE.ms + Math.round(UPGRADE_PAUSE.msPerPin * store.heldCount) }
    const share = Math.max(PINS_PER_INTERVAL / pinset.count(), intervalMs / PASS_MS)
    const isValid = this.isCompared && this.#comparedRun === connector.embedded?.run()
    if (share >= 1 || !isValid) return { delayMs: intervalMs }
    const held = Math.max(1, store.heldCount)
    const heldCount = Math.min(held, Math.max(LEAST_SLICE_HELD, share * held))
    return {
      delayMs: Math.round((intervalMs * heldCount) / (share * held)),
      slice: { after: this.#position, heldCount }
    }
  }

  /**
   * Waits until the next comparison is due. It starts earlier if a periodic check finds that the IPFS node has lost its
   * pins.
   *
   * @param waitedMs - the time since the last comparison
   */
  #wait(waitedMs: number): void {
    this.running = undefined
    if (this.#components.stopping.aborted) return
    if (this.#compareAgain) {
      this.compare()
      return
    }
    const leftMs = Math.max(0, this.#plan().delayMs - waitedMs)
    this.#cancelTimer = this.#components.clock.after(Math.min(leftMs, CHECK_MS), () => {
      if (leftMs <= CHECK_MS) return this.#start(this.#plan().slice)
      this.running = this.#hasLostPins().then((hasLost) => {
        this.#compareAgain ||= hasLost
        this.#wait(waitedMs + CHECK_MS)
      })
    })
  }

  /**
   * Detects whether the IPFS node has lost pins. The embedded node reports this itself. Kubo is asked about a single
   * pin that it should have. One pin is enough, because a Kubo that was restarted with an empty repository has lost all
   * of its pins.
   */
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

  /** Ends the upgrade of the node as soon as it has made all public pins public. */
  async #continueUpgrade(unpublished: number): Promise<void> {
    const { connector, stopping: signal } = this.#components
    const privacy = connector.embedded?.privacy
    if (unpublished === 0) await privacy?.endUpgrade({ signal })
    this.#isUpgrading = unpublished > 0 && (await privacy?.isUpgrading({ signal })) === true
  }

  /** Runs one comparison, of a slice or else of all pins. */
  async #compareOnce(slice: Slice | undefined): Promise<void> {
    const { store, runner, logger, connector, stopping: signal } = this.#components
    const run = connector.embedded?.run()
    this.#lostChanges = false
    try {
      const hasLostIndex =
        run !== this.#reconciledRun && (await connector.embedded?.hasLostIndex?.({ signal })) === true
      const { queued, lost, unpublished, last } = await reconcile({ ...this.#components, hasLostIndex }, signal, slice)
      if (slice === undefined) await this.#continueUpgrade(unpublished)
      this.#hasFailed = false
      this.#position = last
      // A node that has lost one pin may have lost many, for example because it was restored from an old backup.
      if (slice !== undefined && lost > 0) this.#compareAgain = true
      this.#reconciledRun = run
      // `run` identifies the period since the embedded node last started or lost blocks. It is undefined if the node
      // was still starting when the comparison began. The comparison has waited for the node in that case, so ask the
      // node again.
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
      // Listing the pins of Kubo also removes the temporary pins of interrupted uploads, so do it once in each pass.
      if (slice !== undefined && last === undefined && connector.embedded === undefined)
        for await (const _pin of connector.pinLs({ signal }));
    } catch (error) {
      if (signal.aborted) return
      this.isCompared = false
      this.#hasFailed = true
      // If the node is unavailable, the runner triggers a comparison as soon as the node responds again.
      if (isUnavailable(error)) runner.ipfsFailed(error)
      // A failed write shows no damage. The next start verifies the database, and keeps it if it is whole.
      else if (isDamage(error) && !store.isFailing) {
        noteDamage(this.#components.folder)
        logger.error({ error }, 'the database of pending pins is damaged: restart this peer to replace it')
      } else if (!store.isFailing) logger.warn({ error }, 'cannot compare the pinset with the IPFS node')
    }
  }
}
