/**
 * Stores the rules of one denylist file as a hash table in shared memory. Each rule consists of a digest and a *rank*.
 * The digest is the hash of the rule's text (`rule-texts.ts`), folded to 96 bits. The rank is twice the line number,
 * plus 1 for an allow rule. Among the matching rules, the one with the highest rank is therefore the last in the file.
 */

import { randomInt } from 'node:crypto'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'

/** Number of 32-bit words per rule: three for the digest and one for the rank. */
const WORDS = 4
/**
 * The low 24 bits of a slot store the number of a rule, starting at 1. The high 8 bits (`TAG`) store part of the rule's
 * digest, so that most non-matching slots can be skipped without reading their rules.
 */
const MAX_RULES = 2 ** 24 - 1
const TAG = ~MAX_RULES
/** Load factor of the hash table. At this load, probing for an absent digest reads about eight neighbouring slots. */
const LOAD = 0.75
const MAX_BYTES = 4 * (WORDS + 2) * MAX_RULES
const GROWTH_BYTES = 256 * 1024
const RULES_PER_TURN = 16_384

/** The rules of one file as plain data. A thread that receives the table shares its memory instead of copying it. */
export interface RuleTable {
  /**
   * A random seed for the hash table. It identifies the table, and prevents the author of a file from choosing
   * colliding slots.
   */
  readonly seed: number
  readonly rules: Uint32Array
  readonly slots: Uint32Array
  readonly count: number
  /** The multihash codes of the hash functions that the file's double hashes use. */
  readonly hashCodes: readonly number[]
  /** Whether the file has rules in clear text, as opposed to double hashes. */
  readonly hasClearRules: boolean
  /** The lengths of the path prefixes in the rules that end with `*`. */
  readonly prefixLengths: readonly number[]
}

type Indexed = Pick<RuleTable, 'seed' | 'rules' | 'slots' | 'count'>

const entry = new Uint32Array(WORDS)

/**
 * Folds a digest to 96 bits with XOR, and stores the result in `entry`.
 *
 * @param digest - a Latin-1 string. All digests in this file are such strings, because Node creates them twice as fast
 *   as buffers.
 */
function fold(digest: string): void {
  for (let at = 0; at < 3; at++) entry[at] = 0
  for (let at = 0; at < digest.length; at++) entry[(at >> 2) % 3]! ^= digest.charCodeAt(at) << (8 * (at & 3))
}

/**
 * Returns the slot of the rule whose digest is in `entry`. If there is no such rule, returns the free slot where it
 * belongs.
 */
function findSlot({ rules, slots, seed }: Indexed): number {
  let mixed = seed
  for (let at = 0; at < 3; at++) {
    mixed = Math.imul(mixed ^ entry[at]!, 0x9e3779b1)
    mixed ^= mixed >>> 15
  }
  for (let at = (mixed >>> 1) % slots.length; ; at = at + 1 === slots.length ? 0 : at + 1) {
    const slot = slots[at]!
    if (slot === 0) return at
    if (((slot ^ entry[0]!) & TAG) !== 0) continue
    const rule = WORDS * ((slot & MAX_RULES) - 1)
    if (rules[rule] === entry[0] && rules[rule + 1] === entry[1] && rules[rule + 2] === entry[2]) return at
  }
}

/** Returns the rank of the rule with this digest, or 0 if the table has no such rule. */
export function rankIn(table: RuleTable, digest: string): number {
  fold(digest)
  const number = table.slots[findSlot(table)]! & MAX_RULES
  return number === 0 ? 0 : table.rules[WORDS * number - 1]!
}

/** Whether `table` begins with all rules of `earlier`, which means that rules were only appended. */
export function extendsTable(table: RuleTable, earlier: RuleTable): boolean {
  const first = ({ rules }: RuleTable): Uint32Array => rules.subarray(0, WORDS * earlier.count)
  return table.count >= earlier.count && isDeepStrictEqual(first(table), first(earlier))
}

/**
 * Builds a `RuleTable`. The rules are written directly into the table's shared memory, which grows in place. The memory
 * is returned to the system when V8 garbage-collects the table.
 */
export class TableBuilder implements Disposable {
  readonly #buffer = new SharedArrayBuffer(0, { maxByteLength: MAX_BYTES })
  #rules = new Uint32Array(this.#buffer, 0, 0)
  #count = 0
  #isFinished = false

  /** @throws {RangeError} if there are too many rules */
  add(digest: string, rank: number): void {
    if (this.#count === MAX_RULES) throw new RangeError(`it has more than ${MAX_RULES} rules`)
    const start = WORDS * this.#count++
    if (start === this.#rules.length) {
      this.#buffer.grow(this.#buffer.byteLength + GROWTH_BYTES)
      this.#rules = new Uint32Array(this.#buffer, 0, this.#buffer.byteLength / 4)
    }
    fold(digest)
    entry[3] = rank
    for (let at = 0; at < WORDS; at++) this.#rules[start + at] = entry[at]!
  }

  async finish(signal?: AbortSignal): Promise<Indexed> {
    const [count, rules] = [this.#count, this.#rules]
    const slotCount = Math.ceil(count / LOAD) + 1
    this.#buffer.grow(rules.byteLength + 4 * slotCount)
    const slots = new Uint32Array(this.#buffer, rules.byteLength, slotCount)
    const table = { seed: randomInt(2 ** 47), rules, slots, count }
    for (let rule = 0; rule < count; rule++) {
      if (rule % RULES_PER_TURN === 0) await nextTurn(undefined, { signal })
      for (let at = 0; at < 3; at++) entry[at] = rules[WORDS * rule + at]!
      slots[findSlot(table)] = (entry[0]! & TAG) | (rule + 1)
    }
    this.#isFinished = true
    return table
  }

  [Symbol.dispose](): void {
    if (!this.#isFinished) release(this.#buffer)
  }
}

/** A V8 garbage collection is only forced once the unused tables total at least this many bytes. */
const MAX_GARBAGE_BYTES = 4 * 1024 * 1024
let garbageBytes = 0

/**
 * Frees the tables that are in `before` but not in `after`, by forcing a V8 garbage collection. Each thread calls this
 * when it replaces its tables. V8 does not account for shared memory, so old tables would otherwise pile up until other
 * garbage triggers a collection. Requires Node's option `--expose-gc`.
 */
export function releaseTables(before: readonly RuleTable[], after: readonly RuleTable[]): void {
  for (const { seed, slots } of before) if (!after.some((table) => table.seed === seed)) release(slots.buffer)
}

function release({ byteLength }: ArrayBufferLike): void {
  garbageBytes += byteLength
  if (garbageBytes < MAX_GARBAGE_BYTES) return
  garbageBytes = 0
  setImmediate(() => globalThis.gc?.({ type: 'major', execution: 'sync', flavor: 'regular' }))
}
