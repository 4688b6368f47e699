/**
 * Decides when a fetch (`provider-fetch.ts`) looks up providers, and for which block. It does no I/O and reads no
 * clock.
 *
 * No lookup is made while blocks are arriving, unless they arrive very slowly (they *trickle*). When no blocks arrive,
 * the root is looked up first, because many providers announce only roots. The missing blocks are then looked up one by
 * one. The pauses between lookups double for as long as the lookups do not help.
 */

import { Backoff } from '@quorate/base'

/** Providers are looked up after no block has arrived for this long. */
const QUIET_MS = 1000
/** Replaces `QUIET_MS` before the first block has arrived, if no node is expected to send that block. */
const FIRST_QUIET_MS = 250
const CONCURRENT_LOOKUPS = 2
const FIRST_PAUSE_MS = 1000
const LONGEST_PAUSE_MS = 60_000
/**
 * Blocks trickle if fewer than `TRICKLE_BLOCKS` blocks and fewer than `TRICKLE_BYTES` bytes arrive within `PERIOD_MS`.
 */
const PERIOD_MS = 10_000
const TRICKLE_BLOCKS = 50
const TRICKLE_BYTES = 2 * 1024 * 1024
const LONGEST_TRICKLE_PAUSE_MS = 600_000

/**
 * The kind of a provider lookup:
 *
 * - `root`: looks up the root, because no node is sending a wanted block.
 * - `block`: looks up such a wanted block itself.
 * - `faster`: looks up the root to find a faster provider.
 */
export type Lookup = 'root' | 'block' | 'faster'

export interface FetchState {
  /** The total size of the blocks that have arrived. */
  readonly bytes: number
  /** Whether there is a wanted block that no node is expected to send. */
  readonly isStarved: boolean
  /** Whether such a block could be looked up itself: it is not the root, and no lookup for it is running. */
  readonly hasOtherBlock: boolean
  /** Whether an origin or another node may still answer. */
  readonly isAnswerExpected: boolean
}

/** A pause that doubles each time. */
class Pause extends Backoff {
  endMs = 0

  begin(nowMs: number): void {
    this.endMs = nowMs + this.next()
  }
}

export class LookupPace {
  readonly #running: Lookup[] = []
  #root = new Pause(2 * FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
  #block = new Pause(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
  readonly #faster = new Pause(2 * PERIOD_MS, LONGEST_TRICKLE_PAUSE_MS)
  #quietSinceMs: number
  #hasBlocks = false
  #period: { readonly sinceMs: number; readonly bytes: number; blocks: number }
  #isStalled = false

  constructor(nowMs: number) {
    this.#quietSinceMs = nowMs
    this.#period = { sinceMs: nowMs, bytes: 0, blocks: 0 }
  }

  /**
   * Whether no block has arrived for a whole `PERIOD_MS`. The fetch then stops relying on nodes that are sending other
   * data.
   */
  get isStalled(): boolean {
    return this.#isStalled
  }

  /** Restarts the timing. Must be called when the fetch wants blocks again after an idle period. */
  resume(nowMs: number, bytes: number): void {
    this.#quietSinceMs = nowMs
    this.#period = { sinceMs: nowMs, bytes, blocks: 0 }
  }

  /**
   * Records that a block has arrived.
   *
   * @param wasLookedUp - true if this block needed a lookup of its own. The next missing block is then looked up
   *   without a pause
   */
  onBlock(nowMs: number, wasLookedUp: boolean): void {
    this.#hasBlocks = true
    this.#isStalled = false
    this.#period.blocks++
    if (wasLookedUp) this.#block = new Pause(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
    else this.#quietSinceMs = nowMs
  }

  /**
   * Returns the kind of lookup to start now, or undefined if none is due. The caller must call `onEnded` when that
   * lookup has finished.
   */
  next(nowMs: number, state: FetchState): Lookup | undefined {
    const lookup = this.#choose(nowMs, state, this.#isTrickling(nowMs, state.bytes))
    if (lookup === undefined) return undefined
    this.#running.push(lookup)
    if (lookup === 'faster') this.#faster.begin(nowMs)
    else if (lookup === 'block') this.#block.begin(nowMs)
    else this.#block.endMs = Math.max(this.#block.endMs, nowMs + FIRST_PAUSE_MS)
    return lookup
  }

  onEnded(nowMs: number, lookup: Lookup): void {
    this.#running.splice(this.#running.indexOf(lookup), 1)
    if (lookup === 'root') this.#root.begin(nowMs)
  }

  #choose(nowMs: number, state: FetchState, isTrickling: boolean): Lookup | undefined {
    if (this.#running.length >= CONCURRENT_LOOKUPS) return undefined
    const isRootFree = this.#running.every((lookup) => lookup === 'block')
    const quietMs = this.#hasBlocks || state.isAnswerExpected ? QUIET_MS : FIRST_QUIET_MS
    if (!state.isStarved || nowMs - this.#quietSinceMs < quietMs)
      return isTrickling && isRootFree && nowMs >= this.#faster.endMs ? 'faster' : undefined
    if (isRootFree && nowMs >= this.#root.endMs) return 'root'
    return state.hasOtherBlock && nowMs >= this.#block.endMs ? 'block' : undefined
  }

  /**
   * Whether a period has just ended in which blocks only trickled. Returns true at most once for each period, because
   * it also starts the next period.
   */
  #isTrickling(nowMs: number, bytes: number): boolean {
    const period = this.#period
    if (nowMs - period.sinceMs < PERIOD_MS) return false
    this.#period = { sinceMs: nowMs, bytes, blocks: 0 }
    this.#isStalled = period.blocks === 0
    if (period.blocks < TRICKLE_BLOCKS && bytes - period.bytes < TRICKLE_BYTES) return true
    this.#root = new Pause(2 * FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
    return false
  }
}
