/**
 * The rules of one denylist file, as a hash table in shared memory. Each rule is the digest of a text (`rule-texts.ts`), folded to 96 bits, and its
 * *rank*: twice its line number, plus 1 if it allows. So the highest rank that matches is the last rule.
 */

import { randomInt } from 'node:crypto'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'

/** Of a rule: three for the digest, and one for the rank. */
const WORDS = 4
/** A slot has the number of a rule, counted from 1, and above it a few bits of its digest. So a lookup reads few rules. */
const MAX_RULES = 2 ** 24 - 1
const TAG = ~MAX_RULES
/** A lookup for an absent digest then reads about eight neighbouring slots. */
const LOAD = 0.75
const MAX_BYTES = 4 * (WORDS + 2) * MAX_RULES
const GROWTH_BYTES = 256 * 1024
const RULES_PER_TURN = 16_384

/** Plain data. A thread that receives it shares the memory. */
export interface RuleTable {
  /** Random. It identifies the table, and keeps the author of a file from choosing the slots. */
  readonly seed: number
  readonly rules: Uint32Array
  readonly slots: Uint32Array
  readonly count: number
  /** The multihash codes of its double hashes. */
  readonly hashCodes: readonly number[]
  /** Whether it has rules that are not double hashes. */
  readonly hasClearRules: boolean
  /** The lengths of the paths before a `*`. */
  readonly prefixLengths: readonly number[]
}

type Indexed = Pick<RuleTable, 'seed' | 'rules' | 'slots' | 'count'>

const entry = new Uint32Array(WORDS)

/** @param digest - as Latin-1 text, here and below, because Node makes that in half the time of a buffer */
function fold(digest: string): void {
  for (let at = 0; at < 3; at++) entry[at] = 0
  for (let at = 0; at < digest.length; at++) entry[(at >> 2) % 3]! ^= digest.charCodeAt(at) << (8 * (at & 3))
}

/** The slot of the rule that has the digest in `entry`, or else the free slot for it. */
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

/** @returns 0 if the table has no rule with this digest */
export function rankIn(table: RuleTable, digest: string): number {
  fold(digest)
  const number = table.slots[findSlot(table)]! & MAX_RULES
  return number === 0 ? 0 : table.rules[WORDS * number - 1]!
}

/** Whether `table` begins with all rules of `earlier`. */
export function extendsTable(table: RuleTable, earlier: RuleTable): boolean {
  const first = ({ rules }: RuleTable): Uint32Array => rules.subarray(0, WORDS * earlier.count)
  return table.count >= earlier.count && isDeepStrictEqual(first(table), first(earlier))
}

/** Collects the rules in the memory of the table. That memory grows in place, and returns to the system when the table is collected. */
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

/** Less is not worth a collection. */
const MAX_GARBAGE_BYTES = 4 * 1024 * 1024
let garbageBytes = 0

/**
 * Each thread calls this when it replaces its tables. V8 does not count shared memory, so old tables would pile up until other garbage starts a
 * collection. Needs Node's option `--expose-gc`.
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
