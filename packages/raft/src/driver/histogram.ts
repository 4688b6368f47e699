/**
 * Counts values in buckets whose upper bounds double, as Prometheus defines them. Adding a value is cheap and allocates
 * nothing. Used by `metrics.ts` for times and sizes.
 */

/** The counts so far, as plain data. */
export interface HistogramSnapshot {
  /**
   * Upper bounds of the buckets in ascending order, in the unit of the values. The last bucket has no bound, so
   * `counts` is longer by one.
   */
  readonly bounds: readonly number[]
  /** The number of values in each bucket, not cumulative. `counts.length === bounds.length + 1` */
  readonly counts: readonly number[]
  readonly sum: number
  readonly count: number
}

export class Histogram {
  readonly #unit: number
  readonly #bounds: readonly number[]
  readonly #counts: Float64Array
  #sum = 0
  #count = 0

  /**
   * @param unit - the upper bound of the first bucket, above 0
   * @param buckets - the number of buckets with a bound, at most 31
   */
  constructor(unit: number, buckets: number) {
    this.#unit = unit
    this.#bounds = Array.from({ length: buckets }, (_, at) => unit * 2 ** at)
    this.#counts = new Float64Array(buckets + 1)
  }

  /** Adds a value. A negative value counts as 0. */
  add(value: number): void {
    const steps = Math.ceil(value / this.#unit)
    // Value in units → bucket: 1 → 0, 2 → 1, 3 and 4 → 2, and so on. Values beyond 31 bits go to the last bucket.
    const at = steps <= 1 ? 0 : steps > 0x4000_0000 ? 31 : 32 - Math.clz32(steps - 1)
    this.#counts[Math.min(at, this.#counts.length - 1)]! += 1
    this.#sum += Math.max(value, 0)
    this.#count++
  }

  snapshot(): HistogramSnapshot {
    return { bounds: this.#bounds, counts: [...this.#counts], sum: this.#sum, count: this.#count }
  }
}
