/**
 * Finds the pins in a long queue whose content can be fetched right away. Used by `tracker.ts`.
 *
 * An attempt to pin content that no peer has takes seconds, so the pins queued behind such content could wait for
 * hours. While the queue is blocked in this way, the probe sends the IPFS node hundreds of CIDs at a time and asks
 * which of them the node or another member has. The runner then tries those pins first. The probe asks about newly
 * queued pins first, and then works through the rest of the queue (the "older" pins).
 */

import { Backoff, BoundedMap, Tasks } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { pauseOn, type TrackerClock } from '../../node/clock.ts'
import type { OperationStore, Update } from './operation-store.ts'
import type { Runner } from './runner.ts'

/**
 * Number of older pins in one probe request. A request may contain a few more, because pins are read in whole pages.
 */
const GROUP = 256
/**
 * Number of new pins in one probe request if the previous request found none of them available. It is small because
 * callers may add thousands of pins per second.
 */
const FEW = 32
const PAUSE_MS = 200
/**
 * Pause before the next probe request about older pins, if the previous request found nothing. Each request costs CPU
 * time on all members, so the pause doubles after each pass through the whole queue that finds nothing.
 */
const FIRST_OLDER_PAUSE_MS = 1000
const LONGEST_OLDER_PAUSE_MS = 16_000
/** Maximum number of new pins that are remembered for probing. Any others are probed later, with the older pins. */
const MAX_NEW = 4 * GROUP
/** The probe pauses while the runner has more than this many preferred pins that it has not tried yet. */
const MAX_PREFERRED = GROUP

export interface AvailabilityProbeComponents {
  readonly store: OperationStore
  readonly runner: Runner
  readonly connector: IpfsConnector
  readonly clock: TrackerClock
}

type Waiting = readonly [id: string, cid: CidString]

export class AvailabilityProbe {
  /** True while the probe reads the queue from disk. */
  busy = false
  readonly #components: AvailabilityProbeComponents
  readonly #tasks = new Tasks()
  /** New pins that have not been probed yet, newest last. */
  readonly #new = new BoundedMap<string, CidString>(MAX_NEW)
  /** Whether the previous request about new pins found any of them available. */
  #isNewNear = false
  /** ID of the last older pin that was probed. The next request continues after it. */
  #after: string | undefined
  #olderDueMs = 0
  readonly #olderPause = new Backoff(FIRST_OLDER_PAUSE_MS, LONGEST_OLDER_PAUSE_MS)

  constructor(components: AvailabilityProbeComponents) {
    this.#components = components
  }

  start(): void {
    if (this.#components.connector.embedded !== undefined) this.#tasks.run(() => this.#probe())
  }

  async stop(): Promise<void> {
    await this.#tasks.stop()
  }

  /** Keeps the list of new pins up to date. Must be called after each write to the operation store. */
  written(updates: readonly Update[]): void {
    for (const { id, before, after } of updates) {
      if (after.operation?.kind !== 'pin') this.#new.delete(id)
      else if (before.operation?.kind !== 'pin') this.#new.set(id, after.operation.pin.cid)
    }
  }

  async #probe(): Promise<void> {
    const { runner, clock } = this.#components
    while (!this.#tasks.signal.aborted) {
      // Errors are ignored here, because the components that depend on the IPFS node and the store report them.
      if (runner.isHeldUp && runner.preferredCount <= MAX_PREFERRED) await this.#askBoth().catch(() => undefined)
      await pauseOn(clock, PAUSE_MS, this.#tasks.signal)
    }
  }

  async #askBoth(): Promise<void> {
    const { clock } = this.#components
    const fresh = [...this.#new].slice(this.#isNewNear ? -GROUP : -FEW)
    for (const [id] of fresh) this.#new.delete(id)
    this.#isNewNear = await this.#ask(fresh)
    if (clock.elapsed() < this.#olderDueMs) return
    this.busy = true
    const older = await this.#nextOlder().finally(() => {
      this.busy = false
    })
    if (await this.#ask(older)) this.#olderPause.reset()
    else this.#olderDueMs = clock.elapsed() + this.#olderPause.ms
  }

  /** Returns the next group of older pins. After the end of the queue, the next call starts from the beginning. */
  async #nextOlder(): Promise<readonly Waiting[]> {
    const waiting: Waiting[] = []
    for await (const page of this.#components.store.operations({ after: this.#after, signal: this.#tasks.signal })) {
      for (const { id, operation } of page)
        if (operation.kind === 'pin' && operation.isErased !== true) waiting.push([id, operation.pin.cid])
      this.#after = page.at(-1)?.id
      if (waiting.length >= GROUP) return waiting
    }
    this.#after = undefined
    this.#olderPause.next()
    return waiting
  }

  /**
   * Asks the IPFS node which of these pins are available, and makes the runner try those first. Returns true if any are
   * available.
   */
  async #ask(waiting: readonly Waiting[]): Promise<boolean> {
    const { connector, runner } = this.#components
    if (waiting.length === 0) return false
    const cids = waiting.map(([, cid]) => cid)
    const near = new Set(await connector.embedded!.findNear(cids, { signal: this.#tasks.signal }))
    for (const [id, cid] of waiting) if (near.has(cid)) runner.prefer(id)
    return near.size > 0
  }
}
