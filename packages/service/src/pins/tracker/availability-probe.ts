/**
 * Finds the available content in a long queue. An attempt with content that no peer has takes seconds, so everything behind it could wait for hours. While
 * pins are held up in this way, the IPFS node is asked about hundreds of them at a time which ones it or a member has, and the runner tries these first.
 * New pins come first, then all others in turn. Called by `tracker.ts`.
 */

import { Backoff, BoundedMap, Tasks } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { pauseOn, type TrackerClock } from '../../node/clock.ts'
import type { OperationStore, Update } from './operation-store.ts'
import type { Runner } from './runner.ts'

/** The number of pins in a question about older ones; some more, because they are read in pages. */
const GROUP = 256
/** The number of new pins in a question, as long as none of them are available. Callers may add thousands a second. */
const FEW = 32
const PAUSE_MS = 200
/**
 * Between two questions about older pins, if the last one has found nothing. Each costs all members processor time, so the pause doubles whenever nothing was
 * found in the whole queue.
 */
const FIRST_OLDER_PAUSE_MS = 1000
const LONGEST_OLDER_PAUSE_MS = 16_000
/** Further ones are asked about in their turn. */
const MAX_NEW = 4 * GROUP
/** The runner gets no more pins while so many wait to be tried. */
const MAX_PREFERRED = GROUP

export interface AvailabilityProbeComponents {
  readonly store: OperationStore
  readonly runner: Runner
  readonly connector: IpfsConnector
  readonly clock: TrackerClock
}

type Waiting = readonly [id: string, cid: CidString]

export class AvailabilityProbe {
  /** True while it reads the queue from the disk. */
  busy = false
  readonly #components: AvailabilityProbeComponents
  readonly #tasks = new Tasks()
  /** New pins that were not asked about yet, the newest last. */
  readonly #new = new BoundedMap<string, CidString>(MAX_NEW)
  /** Whether some of the last new pins were available. */
  #isNewNear = false
  /** The last older pin that was asked about. */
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

  /** Must be called after each change of the store. */
  written(updates: readonly Update[]): void {
    for (const { id, before, after } of updates) {
      if (after.operation?.kind !== 'pin') this.#new.delete(id)
      else if (before.operation?.kind !== 'pin') this.#new.set(id, after.operation.pin.cid)
    }
  }

  async #probe(): Promise<void> {
    const { runner, clock } = this.#components
    while (!this.#tasks.signal.aborted) {
      // An unavailable node or a damaged store is reported by others, which need them more.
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

  /** Begins again at the end of the queue. */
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

  /** Has the runner try the available ones. Returns whether there are any. */
  async #ask(waiting: readonly Waiting[]): Promise<boolean> {
    const { connector, runner } = this.#components
    if (waiting.length === 0) return false
    const cids = waiting.map(([, cid]) => cid)
    const near = new Set(await connector.embedded!.findNear(cids, { signal: this.#tasks.signal }))
    for (const [id, cid] of waiting) if (near.has(cid)) runner.prefer(id)
    return near.size > 0
  }
}
