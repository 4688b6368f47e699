/**
 * The rules of one denylist file, as a hash table in shared memory. Each rule is the digest of a text (`rule-texts.ts`), folded to 96 bits, and its
 * *rank*: twice its line number, plus 1 if it allows. So the highest rank that matches is the last rule.
 */

import { randomInt } from 'node:crypto'
import { setImmediate as nextTurn } from 'node:timers/promises'

/** Three for the digest, and one for the rank, which is 0 in an empty slot. */
const WORDS = 4
const SLOT_BYTES = 4 * WORDS
const MAX_RULES = 2 ** 24
const GROWTH_BYTES = 256 * 1024
/** A search for an absent digest then reads about eight neighbouring slots. */
const LOAD = 0.75
const RULES_PER_TURN = 16_384

/** Plain data. A thread that receives it shares the slots. */
export interface RuleTable {
  /** Random. It identifies the table, and keeps the author of a file from choosing the slots. */
  readonly seed: number
  readonly slots: Uint32Array
  readonly count: number
  /** The multihash codes of its double hashes. */
  readonly hashCodes: readonly number[]
  /** Whether it has rules that are not double hashes. */
  readonly hasClearRules: boolean
  /** The lengths of the paths before a `*`. */
  readonly prefixLengths: readonly number[]
}

const entry = new Uint32Array(WORDS)

/** @param digest - as Latin-1 text, here and below, because Node makes that in half the time of a buffer */
function fold(digest: string): void {
  for (let at = 0; at < 3; at++) entry[at] = 0
  for (let at = 0; at < digest.length; at++) entry[(at >> 2) % 3]! ^= digest.charCodeAt(at) << (8 * (at & 3))
}

/** The position of the rank of the slot that has `entry`, or else of the free slot for it. */
function search(slots: Uint32Array, seed: number): number {
  let mixed = seed
  for (let at = 0; at < 3; at++) {
    mixed = Math.imul(mixed ^ entry[at]!, 0x9e3779b1)
    mixed ^= mixed >>> 15
  }
  let at = ((mixed >>> 0) % (slots.length / WORDS)) * WORDS
  while (slots[at + 3] !== 0 && (slots[at] !== entry[0] || slots[at + 1] !== entry[1] || slots[at + 2] !== entry[2]))
    at = (at + WORDS) % slots.length
  return at + 3
}

/** @returns 0 if the table has no rule with this digest */
export function rankIn({ slots, seed }: RuleTable, digest: string): number {
  fold(digest)
  return slots[search(slots, seed)]!
}

/** Collects rules until their number is known. Its memory is returned at once, without a garbage collection. */
export class TableBuilder implements Disposable {
  readonly #buffer = new ArrayBuffer(0, { maxByteLength: MAX_RULES * SLOT_BYTES })
  readonly #entries = new Uint32Array(this.#buffer)
  #count = 0

  /** @throws {RangeError} if there are too many rules */
  add(digest: string, rank: number): void {
    if (this.#count === MAX_RULES) throw new RangeError(`it has more than ${MAX_RULES} rules`)
    const { byteLength } = this.#buffer
    if (this.#count * SLOT_BYTES === byteLength) this.#buffer.resize(byteLength + GROWTH_BYTES)
    fold(digest)
    entry[3] = rank
    this.#entries.set(entry, WORDS * this.#count++)
  }

  async finish(signal?: AbortSignal): Promise<Pick<RuleTable, 'seed' | 'slots' | 'count'>> {
    const count = this.#count
    const seed = randomInt(2 ** 47)
    const slots = new Uint32Array(new SharedArrayBuffer((Math.ceil(count / LOAD) + 1) * SLOT_BYTES))
    for (let rule = 0; rule < count; rule++) {
      if (rule % RULES_PER_TURN === 0) await nextTurn(undefined, { signal })
      for (let at = 0; at < WORDS; at++) entry[at] = this.#entries[WORDS * rule + at]!
      slots.set(entry, search(slots, seed) - 3)
    }
    return { seed, slots, count }
  }

  [Symbol.dispose](): void {
    this.#buffer.resize(0)
  }
}

/** Less is not worth a collection. */
const MAX_GARBAGE_BYTES = 4 * 1024 * 1024
let garbageBytes = 0

/**
 * Each thread calls this when it replaces its tables. V8 does not count shared memory, so old tables would pile up until other garbage starts a
 * collection. Needs Node's option `--expose-gc`.
 */
export function releaseTables(before: readonly RuleTable[], after: readonly RuleTable[]): void {
  for (const { seed, slots } of before)
    if (!after.some((table) => table.seed === seed)) garbageBytes += slots.byteLength
  if (garbageBytes < MAX_GARBAGE_BYTES) return
  garbageBytes = 0
  setImmediate(() => globalThis.gc?.({ type: 'major', execution: 'sync', flavor: 'regular' }))
}
