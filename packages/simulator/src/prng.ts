/**
 * The only source of randomness in the simulator: xoshiro128** (Blackman and Vigna, "Scrambled Linear Pseudorandom
 * Number Generators", 2018), in 32-bit integers, so that a seed gives the same run on every machine.
 *
 * Every part (a link, a disk, the workload, …) has a generator of its own, derived by label from the seed. So a new
 * draw in one part does not change the draws of the others.
 */

const rotateLeft = (value: number, by: number): number => (value << by) | (value >>> (32 - by))

/** Maps close numbers to distant ones, with the finaliser of MurmurHash3. */
export function mix32(value: number): number {
  let mixed = value | 0
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85eb_ca6b)
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2_ae35)
  return (mixed ^ (mixed >>> 16)) >>> 0
}

const hashLabel = (seed: number, label: string): number => {
  let hash = seed ^ 0x811c_9dc5
  for (let i = 0; i < label.length; i++) hash = Math.imul(hash ^ label.charCodeAt(i), 0x0100_0193)
  return mix32(hash)
}

/** A stream of pseudo-random numbers. */
export class Prng {
  readonly #seed: number
  #a: number
  #b: number
  #c: number
  #d: number

  /** @param seed - any integer. Only its low 32 bits matter. */
  constructor(seed: number) {
    this.#seed = seed >>> 0
    // The state must not be all zeros. This cannot happen, because `mix32` maps four different inputs to four different
    // numbers. `| 0` keeps them signed, because an engine stores such integers without allocating.
    this.#a = mix32(seed + 0x9e37_79b9) | 0
    this.#b = mix32(seed + 0x3c6e_f372) | 0
    this.#c = mix32(seed + 0xdaa6_6d2b) | 0
    this.#d = mix32(seed + 0x78dd_e6e4) | 0
  }

  /**
   * Returns a separate generator for one purpose. It depends only on this generator's seed and the label, not on the
   * numbers drawn before.
   */
  fork(label: string): Prng {
    return new Prng(hashLabel(this.#seed, label))
  }

  /** Uniform in [0, 2^32). */
  u32(): number {
    const result = Math.imul(rotateLeft(Math.imul(this.#b, 5), 7), 9) >>> 0
    const shifted = this.#b << 9
    this.#c ^= this.#a
    this.#d ^= this.#b
    this.#b ^= this.#c
    this.#a ^= this.#d
    this.#c ^= shifted
    this.#d = rotateLeft(this.#d, 11)
    return result
  }

  /** Uniform in [0, bound), for 0 < bound ≤ 2^32. The bias of the multiplication is below 2^-32 × bound. */
  below(bound: number): number {
    return Math.floor((this.u32() * bound) / 0x1_0000_0000)
  }

  /** A uniform integer in [low, high]. */
  between(low: number, high: number): number {
    return low + this.below(high - low + 1)
  }

  /**
   * Whether an event with this probability, in millionths, happens. Draws nothing if the probability is 0, so a
   * disabled fault costs nothing.
   */
  chance(millionths: number): boolean {
    return millionths > 0 && this.below(1_000_000) < millionths
  }

  /**
   * An exponentially distributed integer with about this mean, and at most 32 × ln 2 times the mean. Approximates −log2
   * of a uniform number by its leading zeros and a linear part. The error is below 9 %. Library functions are not used,
   * because their last digit may differ between engines.
   */
  exponential(mean: number): number {
    if (mean <= 0) return 0
    const drawn = this.u32()
    const zeros = Math.clz32(drawn)
    const rest = zeros >= 31 ? 0 : ((drawn << (zeros + 1)) >>> 0) / 0x1_0000_0000
    return Math.floor((zeros + 1 - rest) * Math.LN2 * mean)
  }

  /** An integer in [low, high], with low ≥ 1. Every doubling within the range is equally likely. */
  logUniform(low: number, high: number): number {
    const octaves = 31 - Math.clz32(Math.max(1, high / low))
    const octave = this.below(octaves + 1)
    const from = low * 2 ** octave
    return this.between(from, Math.min(high, Math.max(from, from * 2 - 1)))
  }

  /** One element of a list that is not empty. */
  pick<T>(list: readonly T[]): T {
    return list[this.below(list.length)] as T
  }

  /** Shuffles the array in place, and returns it. */
  shuffle<T>(list: T[]): T[] {
    for (let i = list.length - 1; i > 0; i--) {
      const j = this.below(i + 1)
      const held = list[i] as T
      list[i] = list[j] as T
      list[j] = held
    }
    return list
  }
}
