/**
 * Chooses the pins of a restore, and orders them by the place of their content, so that each CAR file is read about once.
 *
 * The lines of a million pins do not fit into memory. So the plan keeps two numbers for each pin, and reads the pin files again for each window of that order.
 */

import { cidToBytes } from '@quorate/client/api'
import type { Manifest } from '../format/manifest.ts'
import { readPinFile } from '../format/pin-list.ts'
import type { Target } from '../ports.ts'
import type { DamageLog } from './damage-log.ts'
import { hasExpired, type ListedPin, listedPin } from './listed-pin.ts'
import type { Selection } from './selection.ts'
import type { StoredContent } from './stored-content.ts'

/** About 20,000 lines. */
const WINDOW_CHARACTERS = 8_000_000
/** The first leaf of a file in a tree of folders is not deeper. */
const MAX_DESCENT = 64

/** The root of sharded content. */
export interface ShardedPin {
  readonly root: ListedPin
  readonly parts: readonly string[]
  /** A part that the pin files lack. */
  readonly lacking: string | undefined
}

export interface PinPlanComponents {
  readonly target: Target
  readonly content: StoredContent
  readonly damage: DamageLog
}

export interface PinPlanInit {
  readonly selection: Selection
  readonly keepsExpired: boolean
  /** The place of each CAR file in the order of reading. */
  readonly ranks: readonly number[]
  readonly windowCharacters: number | undefined
}

interface NumberedPin {
  readonly pin: ListedPin
  readonly number: number
}

export class PinPlan {
  readonly sharded: ShardedPin[] = []
  readonly #parts: PinPlanComponents
  readonly #init: PinPlanInit
  /** The readable pin files. Pins are numbered through all of them. */
  readonly #files: { readonly path: string; readonly first: number; readonly end: number }[] = []
  /** By the number of a pin. */
  readonly #places: number[] = []
  readonly #lengths: number[] = []
  readonly #chosen: number[] = []

  private constructor(components: PinPlanComponents, init: PinPlanInit) {
    this.#parts = components
    this.#init = init
  }

  static async read(
    components: PinPlanComponents,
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
    const { target, damage } = this.#parts
    const roots: ListedPin[] = []
    const parts = new Map<number, NumberedPin>()
    for (const path of paths) {
      const first = this.listedCount
      for (const line of (await damage.attempt(path, readPinFile(target, path, signal))) ?? []) {
        const pin = listedPin(line)
        const number = this.#lengths.push(line.length) - 1
        this.#places.push(0)
        if (pin.needs === 'nothing') roots.push({ ...pin, line: detached(line) })
        else if (pin.part !== undefined) parts.set(this.#nodeOf(pin.cid), { pin: { ...pin, line: '' }, number })
        else if (this.#init.selection.includes(pin)) this.#choose({ pin, number })
      }
      this.#files.push({ path, first, end: this.listedCount })
    }
    this.#chooseSharded(roots, parts)
    this.#chosen.sort((a, b) => this.#places[a]! - this.#places[b]!)
  }

  /** Parts are chosen with their root, and not by their own names. */
  #chooseSharded(roots: readonly ListedPin[], parts: ReadonlyMap<number, NumberedPin>): void {
    const { selection, keepsExpired } = this.#init
    const chosen = new Set<NumberedPin>()
    const withoutRoot = new Set(parts.values())
    for (const root of roots) {
      const { found, lacking } = this.#partsOf(root, parts)
      for (const part of found) withoutRoot.delete(part)
      if (!selection.includes(root)) continue
      this.sharded.push({ root, parts: found.map(({ pin }) => pin.cid), lacking })
      if (keepsExpired || !hasExpired(root)) for (const part of found) chosen.add(part)
    }
    for (const part of withoutRoot) if (selection.includes(part.pin)) chosen.add(part)
    for (const part of chosen) this.#choose(part)
  }

  /** Each shard references the one before it. IPFS Cluster has a block that links to all of them instead. */
  #partsOf(root: ListedPin, parts: ReadonlyMap<number, NumberedPin>): { found: NumberedPin[]; lacking?: string } {
    const { graph } = this.#parts.content
    const found: NumberedPin[] = []
    const nodes = new Set(root.reference === undefined ? [] : [this.#nodeOf(root.reference)])
    for (const node of nodes) {
      const part = parts.get(node)
      if (part === undefined) return { found, lacking: graph.cid(node).toString() }
      found.push(part)
      if (part.pin.part === 'list') for (const link of graph.links(node) ?? []) nodes.add(link)
      else if (part.pin.reference !== undefined) nodes.add(this.#nodeOf(part.pin.reference))
    }
    return { found }
  }

  #nodeOf(cid: string): number {
    return this.#parts.content.graph.node(cidToBytes(cid))
  }

  /** The place of a pin is that of its first leaf, because a backup stores the roots of many pins together. */
  #choose({ pin, number }: NumberedPin): void {
    const { content } = this.#parts
    this.#chosen.push(number)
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

  /** The chosen pins but the roots of sharded content, in groups of up to `count`. */
  async *pins(count: number, signal: AbortSignal): AsyncGenerator<ListedPin[]> {
    const limit = this.#init.windowCharacters ?? WINDOW_CHARACTERS
    for (let next = 0; next < this.#chosen.length; ) {
      /** For the number of each pin, its position in the window + 1. */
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

/** A copy, because a line would otherwise keep the text of its whole file in memory. */
const detached = (line: string): string => Buffer.from(line).toString()
