/**
 * Finds the pins in a long queue whose content can be fetched right away. Used by `tracker.ts`.
 *
 * An attempt to pin content that no peer has takes seconds, so the pins queued behind many such pins could wait for
 * hours. While the queue is blocked in this way, the probe sends the IPFS node hundreds of queued CIDs at a time. The
 * node answers which of these CIDs are available, either locally or from another member. The runner then tries the
 * available pins first.
 *
 * The probe asks about newly queued pins first, and then works through the rest of the queue (the "older" pins).
 */

import { Backoff, BoundedMap, Tasks, untilBeat, Wakeup } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { Update } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'
import { TRIAL_MS } from './run.ts'
import type { Runner } from './runner.ts'

/**
 * The probe sends a request as soon as it has collected this many CIDs from the queue. The request may contain several
 * hundred more, because the queue is read in whole pages.
 */
const GROUP = 256
/**
 * Number of newly queued pins that the probe asks about in one request, if its previous request about new pins found no
 * available content. The number is small to limit useless work while callers add thousands of unavailable pins per
 * second.
 */
const FEW = 32
const PAUSE_MS = 200
/**
 * The probe works through the whole queue in groups of pins. If no pin of a group is available, the probe pauses for
 * this long before the next group. Each request costs CPU time on all members, so the pause doubles after each pass
 * through the queue that finds nothing.
 */
const FIRST_OLDER_PAUSE_MS = 1000
const LONGEST_OLDER_PAUSE_MS = 16_000
/**
 * Maximum number of newly queued pins that are remembered so that they can be probed first. Pins that do not fit are
 * probed later, when the probe works through the whole queue.
 */
const MAX_NEW = 4 * GROUP
/**
 * The probe hands available pins to the runner as *preferred* pins, which are tried before all others. The probe pauses
 * while more than this many preferred pins are still waiting to be tried.
 */
const MAX_PREFERRED = GROUP

export interface AvailabilityProbeComponents extends TrackerParts<'store' | 'connector' | 'clock'> {
  readonly runner: Runner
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
  #lastNewAtMs = 0
  readonly #pause = new Wakeup()
  /**
   * The probe's position in its pass through the whole queue: the ID of the last pin that it has read. The next request
   * continues after this ID.
   */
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
    const { clock, runner } = this.#components
    const [nowMs, previousAtMs] = [clock.elapsed(), this.#lastNewAtMs]
    for (const { id, before, after } of updates) {
      if (after.operation?.kind !== 'pin') this.#new.delete(id)
      else if (before.operation?.kind !== 'pin') {
        this.#new.set(id, after.operation.pin.cid)
        this.#lastNewAtMs = nowMs
      }
    }
    // The pause limits the requests during a flood of pins. A pin that follows a quiet time need not wait for its end.
    if (this.#lastNewAtMs - previousAtMs >= PAUSE_MS && runner.isHeldUp) this.#pause.wake()
  }

  async #probe(): Promise<void> {
    const { runner, clock } = this.#components
    while (!this.#tasks.signal.aborted) {
      // Errors are ignored here, because the components that depend on the IPFS node and the store report them.
      if (runner.isHeldUp && runner.preferredCount <= MAX_PREFERRED) await this.#askBoth().catch(() => undefined)
      // A pin that starts now cannot hold up the runner before `TRIAL_MS` has passed.
      const isIdle = this.#new.size === 0 && !runner.isHeldUp
      const cancel = clock.after(isIdle ? untilBeat(TRIAL_MS) : PAUSE_MS, () => this.#pause.wake())
      await this.#pause.wait(undefined, this.#tasks.signal)
      cancel()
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

  /**
   * Reads the next group of queued pins, continuing where the previous call stopped. After the end of the queue, the
   * next call starts from the beginning.
   */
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
   * Asks the IPFS node which of these pins have content that is available locally or from another member, and makes the
   * runner try those pins first. Returns true if at least one pin is available.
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
