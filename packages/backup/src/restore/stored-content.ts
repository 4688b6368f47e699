/**
 * Tracks the blocks in a target (a backup folder or bucket) and the damage found in its files, and determines which
 * pins the damage affects. Used by restore and verify.
 */

import { each } from '@quorate/base'
import { isDamage } from '../errors.ts'
import { type BlockGraph, type Location, NONE } from '../format/block-graph.ts'
import { decodeIndex, storedLinks } from '../format/block-index.ts'
import { INDEX_PATH, listPaths, readFile, SMALL_FILES_AT_ONCE } from '../format/layout.ts'
import { loadGraph } from '../format/load-graph.ts'
import type { Manifest } from '../format/manifest.ts'
import { type PinRoot, rootCids } from '../format/pin-list.ts'
import type { Block, Target, TargetEntry } from '../ports.ts'
import type { DamageLog } from './damage-log.ts'

/** Takes the place of a CAR file in the location of a block that is only in memory. */
export const IN_MEMORY = -2

/** The reason why the content of a pin is incomplete. */
export interface Gap {
  /** The reason, worded as a clause about the pin, such as "no file has block X". */
  readonly reason: string
  /** The path of the damaged or missing file, if it is known. */
  readonly path: string | undefined
}

export class StoredContent {
  readonly graph: BlockGraph
  /** The size and modification time of each CAR file, in the order of `graph.cars`. */
  readonly files: readonly (TargetEntry | undefined)[]
  /** The bytes of the blocks that `add` was given, each at the `offset` of its location. */
  readonly added: Uint8Array[] = []
  readonly #target: Target
  readonly #damage: DamageLog
  /** For each CAR file, the offsets of its damaged blocks. */
  readonly #badOffsets = new Map<number, Set<number>>()
  /** Maps each graph node that is listed in the index of a missing CAR file to the path of that file. */
  readonly #inMissingFiles = new Map<number, string>()
  /**
   * The cached result of `graph.gapFinder`. That function remembers its answers, so it is discarded whenever more
   * damage is found.
   */
  #findGap: ((root: number) => number) | undefined

  private constructor(target: Target, damage: DamageLog, graph: BlockGraph, listed: Map<string, TargetEntry>) {
    this.#target = target
    this.#damage = damage
    this.graph = graph
    this.files = graph.cars.map((path) => listed.get(path))
  }

  static async load(target: Target, damage: DamageLog, signal: AbortSignal): Promise<StoredContent> {
    const graph = await loadGraph(target, { onDamage: (path, error) => damage.add(path, error.message) }, signal)
    const listed = new Map<string, TargetEntry>()
    for await (const entry of target.list('blocks', signal)) listed.set(entry.path, entry)
    const content = new StoredContent(target, damage, graph, listed)
    await content.#readLoneIndexes(listed, signal)
    return content
  }

  /**
   * Reads the indexes whose CAR file does not exist. An interrupted backup can leave such an index too, so the CAR file
   * is reported as missing only if a pin needs it.
   */
  async #readLoneIndexes(listed: ReadonlyMap<string, unknown>, signal: AbortSignal): Promise<void> {
    await each(await listPaths(this.#target, 'index', INDEX_PATH, signal), SMALL_FILES_AT_ONCE, async (path) => {
      const car = `blocks/${path.slice('index/'.length, -'.idx'.length)}.car`
      if (listed.has(car)) return
      try {
        const index = await readFile(this.#target, path, signal)
        decodeIndex(car, index, ({ cid }) => this.#inMissingFiles.set(this.graph.node(cid), car))
      } catch (error) {
        if (!isDamage(error)) throw error
      }
    })
  }

  /** Adds a block that a restore has created, so that it is found and sent like a block of the target. */
  add({ cid, bytes }: Block): void {
    if (this.locations(this.graph.node(cid.bytes))[0]?.car === IN_MEMORY) return
    const offset = this.added.push(bytes) - 1
    this.graph.add(IN_MEMORY, { cid: cid.bytes, offset, length: bytes.length, links: storedLinks(cid, bytes) })
    this.#findGap = undefined
  }

  /** Returns the graph nodes of a pin's top-level blocks. */
  roots(pin: PinRoot): number[] {
    return (rootCids(pin) ?? []).map((cid) => this.graph.node(cid))
  }

  /** Returns the locations of a block that are not known to be damaged, with the preferred location first. */
  locations(node: number): Location[] {
    const all = this.graph.locations(node)
    return this.#badOffsets.size === 0 ? all : all.filter(({ car, offset }) => !this.#badOffsets.get(car)?.has(offset))
  }

  /**
   * Records that one copy of a block is damaged.
   *
   * @param message - describes the damage to the file that contains the copy
   */
  markDamaged({ car, offset }: Pick<Location, 'car' | 'offset'>, message: string): void {
    this.#damage.add(this.graph.cars[car]!, message)
    this.#badOffsets.set(car, (this.#badOffsets.get(car) ?? new Set<number>()).add(offset))
    this.#findGap = undefined
  }

  /**
   * Returns why the content of a pin is incomplete. Returns undefined if it is complete, judging by the indexes and the
   * damage found so far.
   */
  gapOf(pin: PinRoot, roots: readonly number[] = this.roots(pin)): Gap | undefined {
    const isLost = (node: number): boolean => this.locations(node).length === 0
    this.#findGap ??= this.graph.gapFinder(this.#badOffsets.size === 0 ? undefined : isLost)
    for (const root of roots) {
      const node = pin.needs === 'dag' ? this.#findGap(root) : isLost(root) ? root : NONE
      if (node !== NONE) return this.#describe(node, isLost(node))
    }
    return undefined
  }

  #describe(node: number, isLost: boolean): Gap {
    const block = `block ${this.graph.cid(node)}`
    if (!isLost) return { reason: `the links of ${block} cannot be read`, path: undefined }
    const [stored] = this.graph.locations(node)
    const path = stored === undefined ? this.#inMissingFiles.get(node) : this.graph.cars[stored.car]
    if (path === undefined) return { reason: `no file has ${block}`, path }
    return { reason: `it needs ${block} of the ${stored === undefined ? 'missing' : 'damaged'} file ${path}`, path }
  }

  /** Adds the file that causes a gap to the damage log. Call it once a pin is known to be affected by the gap. */
  reportMissingFile({ path }: Gap): void {
    if (path !== undefined) this.#damage.add(path, `${path} is missing in ${this.#target.name}`)
  }
}

/** Returns a function that reports whether a pin's content was already incomplete when the backup was made. */
export function missingAtBackup({ missing, missingCount }: Manifest): (cid: string, gap: Gap) => boolean {
  const named = new Set(missing.map(({ cid }) => cid))
  return (cid, { path }) => named.has(cid) || (missingCount > missing.length && path === undefined)
}

/** What a restore or a verification needs to read the files of a target and to record their damage. */
export interface ReadComponents {
  readonly target: Target
  readonly content: StoredContent
  readonly damage: DamageLog
}
