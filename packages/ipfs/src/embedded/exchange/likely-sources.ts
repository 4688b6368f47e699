/**
 * Tracks the likely sources: the nodes that probably have the next wanted block, because they had the previous blocks.
 * `block-client.ts` asks the likely source with the fewest pending blocks, so each source sends as much as its speed
 * allows.
 */

/** While the chosen source is busy, how often the other sources are asked whether they also have the content. */
const LOCATE_INTERVAL_MS = 1000
/** A source with this many pending blocks is busy. */
const BUSY_BLOCKS = 16
/** How long a source that was too slow is excluded from the likely sources. */
const SLOW_PAUSE_MS = 10_000

interface SourceLoad {
  /** The number of blocks that wait to be requested from the source, or have been requested and have not arrived. */
  readonly pending: number
  readonly isGathering: boolean
}

export class LikelySources<Source extends SourceLoad> {
  readonly #all = new Set<Source>()
  readonly #slowUntilMs = new WeakMap<Source, number>()
  #locatedAtMs = Number.NEGATIVE_INFINITY

  /** Returns the usable likely source that is gathering a request, or else the one with the fewest pending blocks. */
  choose(isUsable: (source: Source) => boolean): Source | undefined {
    let best: Source | undefined
    for (const source of this.#all) {
      if (!isUsable(source)) continue
      if (source.isGathering) return source
      if (best === undefined || source.pending < best.pending) best = source
    }
    return best
  }

  /** Whether another likely source is idle, and could take over the pending blocks of `source`. */
  hasIdleBeside(source: Source, isUsable: (source: Source) => boolean): boolean {
    return this.#all.has(source) && [...this.#all].some((other) => other.pending === 0 && isUsable(other))
  }

  /**
   * Decides whether to ask the other sources now if they also have the content. Returns true only while `chosen` is
   * busy, and at most once in `LOCATE_INTERVAL_MS`.
   */
  beginLocating(chosen: Source): boolean {
    if (chosen.pending < BUSY_BLOCKS || performance.now() - this.#locatedAtMs < LOCATE_INTERVAL_MS) return false
    this.#locatedAtMs = performance.now()
    return true
  }

  /** Adds a source that has reported that it also has the content, unless it was recently too slow. */
  add(source: Source): void {
    if ((this.#slowUntilMs.get(source) ?? 0) <= performance.now()) this.#all.add(source)
  }

  /**
   * Records that a source has sent a block. If that source is not a likely source, the block presumably belongs to
   * different content, so the sender replaces all likely sources.
   */
  onSent(source: Source): void {
    if (this.#all.has(source)) return
    this.#all.clear()
    this.#all.add(source)
  }

  /**
   * Removes a source that lacked a block. The only remaining likely source is kept, because one missing block says
   * little about the next.
   */
  onLacking(source: Source): void {
    if (this.#all.size > 1) this.#all.delete(source)
  }

  onSlow(source: Source): void {
    this.#all.delete(source)
    this.#slowUntilMs.set(source, performance.now() + SLOW_PAUSE_MS)
  }
}
