/**
 * The sources that probably have the next wanted block, because they had the last ones. `block-client.ts` asks the one with
 * the fewest pending blocks, so each source sends as much as its speed allows.
 */

/** How often all sources are asked whether they have the content too, while a likely source is busy. */
const LOCATE_INTERVAL_MS = 1000
/** A source with this many pending blocks is busy. */
const BUSY_BLOCKS = 16
/** How long a source that has delayed the others is not added again. */
const SLOW_PAUSE_MS = 10_000

interface SourceLoad {
  /** The blocks that were not requested yet. */
  readonly queue: { readonly size: number }
  /** The blocks that were requested and have not arrived. */
  readonly inFlight: { readonly size: number }
}

const pendingAt = ({ queue, inFlight }: SourceLoad): number => queue.size + inFlight.size

export class LikelySources<Source extends SourceLoad> {
  readonly #all = new Set<Source>()
  readonly #slowUntilMs = new WeakMap<Source, number>()
  #locatedAtMs = Number.NEGATIVE_INFINITY

  /** The usable source with the fewest pending blocks. */
  choose(isUsable: (source: Source) => boolean): Source | undefined {
    let best: Source | undefined
    for (const source of this.#all) {
      if (isUsable(source) && (best === undefined || pendingAt(source) < pendingAt(best))) best = source
    }
    return best
  }

  /** Whether another likely source has no pending block, and could send the blocks of this one. */
  hasIdleBeside(source: Source, isUsable: (source: Source) => boolean): boolean {
    return this.#all.has(source) && [...this.#all].some((other) => pendingAt(other) === 0 && isUsable(other))
  }

  /** Whether to ask the other sources now if they have the content too. After true, it returns false for an interval. */
  beginLocating(chosen: Source): boolean {
    if (pendingAt(chosen) < BUSY_BLOCKS || performance.now() - this.#locatedAtMs < LOCATE_INTERVAL_MS) return false
    this.#locatedAtMs = performance.now()
    return true
  }

  /** This source has answered that it has the content too. */
  add(source: Source): void {
    if ((this.#slowUntilMs.get(source) ?? 0) <= performance.now()) this.#all.add(source)
  }

  /** If the sender of a block is not a likely source, the block belongs to other content, and the sender replaces them all. */
  onSent(source: Source): void {
    if (this.#all.has(source)) return
    this.#all.clear()
    this.#all.add(source)
  }

  /** The last likely source stays, because one missing block says little about the next. */
  onLacking(source: Source): void {
    if (this.#all.size > 1) this.#all.delete(source)
  }

  onSlow(source: Source): void {
    this.#all.delete(source)
    this.#slowUntilMs.set(source, performance.now() + SLOW_PAUSE_MS)
  }
}
