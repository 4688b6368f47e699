/**
 * Chooses the pins to restore, and sorts them by where their content is stored, so that each CAR file is read about
 * once.
 *
 * The lines of a million pins do not fit in memory. The plan therefore keeps only two numbers per pin: its sort key and
 * the length of its line. It then processes the sorted pins in windows of limited size, and reads the pin files again
 * for each window.
 */

import type { Manifest } from '../format/manifest.ts'
import { type PinRoot, readPinFile } from '../format/pin-list.ts'
import { isSharding, ShardedPins } from '../format/sharded-pins.ts'
import { hasExpired, type ListedPin, listedPin } from './listed-pin.ts'
import type { Selection } from './selection.ts'
import type { ReadComponents } from './stored-content.ts'

/** Total length of the pin lines in one window. This is about 20,000 lines. */
const WINDOW_CHARACTERS = 8_000_000
/**
 * Maximum number of links to follow when looking for a pin's first leaf block. This is deep enough for a file in a tree
 * of folders.
 */
const MAX_DESCENT = 64

/** The root pin of sharded content, together with its parts. */
export interface ShardedPin {
  readonly root: ListedPin
  readonly parts: readonly PinRoot[]
  /** Set if a part is missing from the pin files: a clause that says which part. */
  readonly lacking: string | undefined
}

export interface PinPlanInit {
  readonly selection: Selection
  readonly keepsExpired: boolean
  /** For each CAR file, its position in the order in which the files are read. */
  readonly ranks: readonly number[]
  readonly windowCharacters: number | undefined
}

interface NumberedPin extends ListedPin {
  readonly number: number
}

export class PinPlan {
  readonly sharded: ShardedPin[] = []
  /** The CIDs of the shards and shard lists whose root is being restored. */
  readonly neededParts = new Set<string>()
  /** The owners of the chosen pins. */
  readonly owners = new Set<string>()
  /** The kinds of privacy among the chosen pins. */
  readonly privacies = new Set<ListedPin['privacy']>()
  readonly #parts: ReadComponents
  readonly #init: PinPlanInit
  /**
   * The pin files. Pins are numbered consecutively across all files, and each file has the numbers from `first` up to,
   * but excluding, `end`.
   */
  readonly #files: { readonly path: string; readonly first: number; readonly end: number }[] = []
  /**
   * The sort key of each pin, indexed by the pin's number. It encodes the CAR file and the offset of the pin's content.
   */
  readonly #places: number[] = []
  readonly #lengths: number[] = []
  readonly #chosen: number[] = []

  private constructor(components: ReadComponents, init: PinPlanInit) {
    this.#parts = components
    this.#init = init
  }

  static async read(
    components: ReadComponents,
    init: PinPlanInit,
    { pinFiles }: Manifest,
    signal: AbortSignal
  ): Promise<PinPlan> {
    const plan = new PinPlan(components, init)
    await plan.#read(pinFiles, signal)
    return plan
  }

  get listedCount(): number {
    return this.#lengths.length
  }

  get chosenCount(): number {
    return this.#chosen.length + this.sharded.length
  }

  async #read(paths: readonly string[], signal: AbortSignal): Promise<void> {
    const { target, damage, content } = this.#parts
    const sharded = new ShardedPins<NumberedPin>(content.graph)
    for (const path of paths) {
      const first = this.listedCount
      for (const line of (await damage.attempt(path, readPinFile(target, path, signal))) ?? []) {
        const pin = listedPin(line)
        const number = this.#lengths.push(line.length) - 1
        this.#places.push(0)
        if (isSharding(pin)) sharded.add({ ...pin, line: pin.needs === 'nothing' ? detached(line) : '', number })
        else if (this.#init.selection.includes(pin)) this.#choose(pin, number)
      }
      this.#files.push({ path, first, end: this.listedCount })
    }
    this.#chooseSharded(sharded)
    this.#chosen.sort((a, b) => this.#places[a]! - this.#places[b]!)
  }

  /**
   * Chooses the sharded content to restore. A shard is chosen if its root is selected. Only a shard that has no root is
   * matched against the selection itself.
   */
  #chooseSharded(sharded: ShardedPins<NumberedPin>): void {
    const { selection, keepsExpired } = this.#init
    const chosen = new Set<NumberedPin>()
    const withoutRoot = new Set(sharded.parts.values())
    for (const root of sharded.roots) {
      const { found, lacking } = sharded.partsOf(root)
      for (const part of found) withoutRoot.delete(part)
      if (!selection.includes(root)) continue
      this.privacies.add(root.privacy)
      this.sharded.push({ root, parts: found, lacking: lacking?.reason })
      if (keepsExpired || !hasExpired(root)) for (const part of found) chosen.add(part)
    }
    for (const { cid } of chosen) this.neededParts.add(cid)
    for (const part of withoutRoot) if (selection.includes(part)) chosen.add(part)
    for (const part of chosen) this.#choose(part, part.number)
  }

  /**
   * Adds a pin to the plan. Its sort key is the location of its first leaf block. The root's location would say little
   * about where the content is, because a backup stores the roots of many pins together.
   */
  #choose(pin: ListedPin, number: number): void {
    const { content } = this.#parts
    this.#chosen.push(number)
    this.privacies.add(pin.privacy)
    if (pin.owner !== undefined) this.owners.add(pin.owner)
    let [node] = content.roots(pin)
    if (node === undefined) return
    for (let depth = 0; depth < MAX_DESCENT && pin.needs === 'dag'; depth++) {
      const below: number | undefined = content.graph.links(node)?.[0]
      if (below === undefined) break
      node = below
    }
    const [location] = content.locations(node)
    if (location !== undefined) this.#places[number] = this.#init.ranks[location.car]! * 2 ** 32 + location.offset
  }

  /**
   * Yields the chosen pins in sorted order, in groups of up to `count`. The roots of sharded content are not included.
   */
  async *pins(count: number, signal: AbortSignal): AsyncGenerator<ListedPin[]> {
    const limit = this.#init.windowCharacters ?? WINDOW_CHARACTERS
    for (let next = 0; next < this.#chosen.length; ) {
      /** Indexed by pin number: the pin's position in the window plus 1, or 0 if the pin is not in this window. */
      const positions = new Int32Array(this.listedCount)
      const lines: string[] = []
      for (let characters = 0; characters < limit && next < this.#chosen.length; next++) {
        positions[this.#chosen[next]!] = lines.push('')
        characters += this.#lengths[this.#chosen[next]!]!
      }
      for (const { path, first, end } of this.#files) {
        const wanted = positions.subarray(first, end)
        if (wanted.every((position) => position === 0)) continue
        for (const [at, line] of (await readPinFile(this.#parts.target, path, signal)).entries())
          if (wanted[at] !== 0) lines[wanted[at]! - 1] = detached(line)
      }
      while (lines.length > 0) yield lines.splice(0, count).map(listedPin)
    }
  }
}

/** Copies a line. A substring would otherwise keep the text of its whole file in memory. */
const detached = (line: string): string => Buffer.from(line).toString()
