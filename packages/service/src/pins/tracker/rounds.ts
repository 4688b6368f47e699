/**
 * Works through a long queue of small pins in *rounds*. A round passes many pins to the embedded node in one call, so
 * that they share their requests to other members, their disk syncs and their write to the tracker's database. Used by
 * `runner.ts`.
 *
 * Nothing says in advance whether a pin is small, or whether a member has its content. A round therefore simply tries,
 * and the node gives up on a pin as soon as it turns out to be large or missing. Such a pin is *passed over*: it keeps
 * its place in the queue, does not count as failed, and later runs in one of the `concurrent_pins` slots.
 *
 * Rounds only run while they pay. They start after some ordinary attempts have succeeded, grow while they complete
 * quickly, and shrink otherwise. So no round runs if no member has the content of the waiting pins.
 */

import { isPrivate } from '@quorate/client/api'
import { lineageOf, MIRRORED_FROM } from '../../state/pins/marks.ts'
import { isDue, type Operation, type StoredOperation, type TrackerConfig } from './operation.ts'
import type { OperationStore } from './operation-store.ts'
import type { RunComponents } from './run.ts'

/** A round starts only if this many pins are waiting, and if its size has reached this number. */
const MIN_PINS = 16
const MAX_PINS = 256
/** With two rounds, one can use the network while the other waits for the disk. */
const CONCURRENT_ROUNDS = 2
/** If a round takes longer than this, the next one is smaller. */
const SLOW_MS = 1000
/** No round starts while this many pins that were passed over are waiting for an ordinary attempt. */
const MAX_PASSED_OVER = 1024

export class Rounds {
  readonly #parts: RunComponents & { readonly store: OperationStore }
  readonly #config: TrackerConfig
  readonly #stopping = new AbortController()
  /** The IDs of the pins in the running rounds. The value is false if the pin has left the queue in the meantime. */
  readonly #running = new Map<string, boolean>()
  readonly #passedOver = new Set<string>()
  #roundCount = 0
  /** How many pins the next round may take. */
  #size = 0
  #endedAtMs = 0

  constructor(components: RunComponents & { readonly store: OperationStore }, config: TrackerConfig) {
    this.#parts = components
    this.#config = config
  }

  get isRunning(): boolean {
    return this.#roundCount > 0
  }

  has(id: string): boolean {
    return this.#running.has(id)
  }

  /** Whether a waiting pin should be left to the next round, instead of taking an ordinary slot. */
  expects(id: string): boolean {
    return this.isRunning && !this.#passedOver.has(id)
  }

  /** Must be called when an ordinary attempt begins, and when a pin leaves the queue without an attempt. */
  forget(id: string): void {
    this.#passedOver.delete(id)
    if (this.#running.has(id)) this.#running.set(id, false)
  }

  /** Must be called when an ordinary attempt has pinned its content. */
  onPinned(): void {
    if (this.#size < MIN_PINS) this.#size++
  }

  stop(): void {
    this.#stopping.abort()
  }

  /**
   * Takes the oldest waiting pins for a round. The caller must pass them to `perform`, and then to `end`.
   *
   * @param skip - returns true for the pins that run, or are about to run, in an ordinary slot
   * @returns an empty list if no round should start now
   */
  async take(skip: (id: string) => boolean): Promise<readonly StoredOperation[]> {
    const { store, connector, clock } = this.#parts
    if (connector.embedded?.pinSmall === undefined || this.#size < MIN_PINS) return []
    if (this.#roundCount >= CONCURRENT_ROUNDS || this.#passedOver.size >= MAX_PASSED_OVER) return []
    if (store.operationCount('pin', 'queued') - this.#running.size - this.#passedOver.size < MIN_PINS) return []
    // After a pause, the queue may have quite different content, so the rounds start small again.
    if (!this.isRunning && clock.elapsed() - this.#endedAtMs > SLOW_MS) this.#size = MIN_PINS
    const isLeftOut = (id: string): boolean => this.#running.has(id) || this.#passedOver.has(id) || skip(id)
    let waiting = await store.first('fresh-priority', this.#size, isLeftOut)
    if (waiting.length === 0) waiting = await store.first('fresh', this.#size, isLeftOut)
    const nowMs = clock.now()
    const pins = waiting.filter(({ id, operation }) => {
      const isTaken = isPlain(operation) && isDue(operation.dueAtMs, this.#config, nowMs)
      if (isTaken) this.#running.set(id, true)
      else this.#passedOver.add(id)
      return isTaken
    })
    if (pins.length > 0) this.#roundCount++
    return pins
  }

  /** Runs a round, and returns the pins that the node has completed. Never rejects. */
  async perform(pins: readonly StoredOperation[]): Promise<readonly StoredOperation[]> {
    const { connector, clock, onFetched, beforePin } = this.#parts
    if (beforePin) await beforePin()
    const beganMs = clock.elapsed()
    const cids = pins.map(({ operation }) => operation.pin.cid)
    const options = { signal: this.#stopping.signal, arePrivate: pins.map(({ operation }) => isPrivate(operation.pin)) }
    // An error needs no report, because the ordinary attempts for these pins meet it too.
    const outcomes = await connector.embedded!.pinSmall!(cids, options).catch(() => [])
    const done = pins.filter(({ id, operation }, at) => {
      if (outcomes[at] === 'fetched') onFetched(operation.pin)
      if (outcomes[at] === undefined && this.#running.get(id) === true) this.#passedOver.add(id)
      return outcomes[at] !== undefined
    })
    if (clock.elapsed() - beganMs > SLOW_MS) this.#size = Math.floor(done.length / 2)
    else if (2 * done.length < pins.length) this.#size = done.length
    else this.#size = Math.min(MAX_PINS, Math.max(this.#size, 2 * done.length))
    return done
  }

  /** Ends a round, after its results have been written. */
  end(pins: readonly StoredOperation[]): void {
    this.#roundCount--
    this.#endedAtMs = this.#parts.clock.elapsed()
    for (const { id } of pins) this.#running.delete(id)
  }
}

/** Whether a pin needs nothing but its CID. The other pins have options that only `run.ts` passes to the node. */
function isPlain({ pin, isRepair }: Operation): boolean {
  const isVersion = pin.pinUpdate !== undefined || lineageOf(pin) !== undefined
  const needsMore = isRepair === true || pin.isRemoved === true
  return pin.mode === 'recursive' && !needsMore && !isVersion && !(MIRRORED_FROM in pin.metadata)
}
