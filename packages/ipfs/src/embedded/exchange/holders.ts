/**
 * The sources that probably have the next wanted block, because they had the last ones. `block-client.ts` asks the one that owes the fewest blocks, so
 * each sends as much as its speed allows.
 */

/** How often all sources are asked whether they have the content too, while a holder is busy. */
const SEARCH_INTERVAL_MS = 1000
/** A holder that owes this many blocks is busy. */
const BUSY_BLOCKS = 16
/** How long a holder that has delayed the others is not added again. */
const SLOW_PAUSE_MS = 10_000

interface Debtor {
  /** Blocks that were not requested yet, and blocks that were requested and have not arrived. */
  readonly queue: { readonly size: number }
  readonly owed: { readonly size: number }
}

const debtOf = ({ queue, owed }: Debtor): number => queue.size + owed.size

export class Holders<Source extends Debtor> {
  readonly #all = new Set<Source>()
  readonly #slowUntilMs = new WeakMap<Source, number>()
  #searchedAtMs = Number.NEGATIVE_INFINITY

  /** The usable holder that owes the fewest blocks. */
  choose(isUsable: (source: Source) => boolean): Source | undefined {
    let best: Source | undefined
    for (const source of this.#all) {
      if (isUsable(source) && (best === undefined || debtOf(source) < debtOf(best))) best = source
    }
    return best
  }

  /** Whether another holder owes nothing, and could send the blocks of this one. */
  hasIdleBeside(source: Source, isUsable: (source: Source) => boolean): boolean {
    return this.#all.has(source) && [...this.#all].some((other) => debtOf(other) === 0 && isUsable(other))
  }

  /** Whether to look for further holders now. If so, the next search is due after an interval. */
  beginSearch(chosen: Source): boolean {
    if (debtOf(chosen) < BUSY_BLOCKS || performance.now() - this.#searchedAtMs < SEARCH_INTERVAL_MS) return false
    this.#searchedAtMs = performance.now()
    return true
  }

  /** The search has found this source. */
  add(source: Source): void {
    if ((this.#slowUntilMs.get(source) ?? 0) <= performance.now()) this.#all.add(source)
  }

  /** If the sender of a block is no holder, the block belongs to other content, and the sender replaces the holders. */
  onSent(source: Source): void {
    if (this.#all.has(source)) return
    this.#all.clear()
    this.#all.add(source)
  }

  /** The last holder stays, because one missing block says little about the next. */
  onLacking(source: Source): void {
    if (this.#all.size > 1) this.#all.delete(source)
  }

  onSlow(source: Source): void {
    this.#all.delete(source)
    this.#slowUntilMs.set(source, performance.now() + SLOW_PAUSE_MS)
  }
}
