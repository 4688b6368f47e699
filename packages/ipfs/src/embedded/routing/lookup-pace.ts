/**
 * Decides when a fetch (`provider-fetch.ts`) looks up providers, and for which block. It does no I/O and reads no clock.
 *
 * Nothing is looked up while blocks arrive, unless they only trickle. Otherwise the root comes first, because many providers announce only roots. The missing blocks
 * follow one by one. The pauses double as long as the lookups bring nothing.
 */

/** The time without a block after which providers are looked up. */
const QUIET_MS = 1000
/** The same before the first block, if no node is expected to send it. */
const FIRST_QUIET_MS = 250
const CONCURRENT_LOOKUPS = 2
const FIRST_PAUSE_MS = 1000
const LONGEST_PAUSE_MS = 60_000
/** Blocks trickle if a period brings fewer blocks and fewer bytes than these. */
const PERIOD_MS = 10_000
const TRICKLE_BLOCKS = 50
const TRICKLE_BYTES = 2 * 1024 * 1024
const LONGEST_TRICKLE_PAUSE_MS = 600_000

/** `root` and `block`: for a block that no node is sending. `faster`: the root, to find a faster provider. */
export type Lookup = 'root' | 'block' | 'faster'

export interface FetchState {
  /** The size of all blocks that have arrived. */
  readonly bytes: number
  /** Whether a wanted block is not expected from any node. */
  readonly isStarved: boolean
  /** Whether such a block is not the root, and is not being looked up. */
  readonly hasOtherBlock: boolean
  /** Whether an origin or another node may still answer. */
  readonly isAnswerExpected: boolean
}

/** A pause that doubles each time. */
class Pause {
  readonly #longestMs: number
  #ms: number
  endMs = 0

  constructor(firstMs: number, longestMs: number) {
    this.#ms = firstMs
    this.#longestMs = longestMs
  }

  begin(nowMs: number): void {
    this.endMs = nowMs + this.#ms
    this.#ms = Math.min(2 * this.#ms, this.#longestMs)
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

  /** Whether no block has arrived for a whole period. A node that is sending other things then counts for nothing. */
  get isStalled(): boolean {
    return this.#isStalled
  }

  /** Must be called when blocks are wanted again after a time in which none was. */
  resume(nowMs: number, bytes: number): void {
    this.#quietSinceMs = nowMs
    this.#period = { sinceMs: nowMs, bytes, blocks: 0 }
  }

  /** @param wasLookedUp - the next missing block is then looked up without a pause */
  onBlock(nowMs: number, wasLookedUp: boolean): void {
    this.#hasBlocks = true
    this.#isStalled = false
    this.#period.blocks++
    if (wasLookedUp) this.#block = new Pause(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
    else this.#quietSinceMs = nowMs
  }

  /** Returns the lookup to begin, for which `onEnded` must be called. */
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

  /** True once, at the end of a period in which little has arrived. */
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
