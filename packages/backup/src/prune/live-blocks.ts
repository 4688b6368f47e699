/** Finds the blocks that the kept backups need, from their pin files and the indexes. It reads no content. */

import { BackupError, isDamage } from '../errors.ts'
import { type BlockGraph, NONE, withRoom } from '../format/block-graph.ts'
import type { Manifest } from '../format/manifest.ts'
import { pinRoot, readPinFile, rootCids } from '../format/pin-list.ts'
import type { Target } from '../ports.ts'

/** Flags of a node. `LIVE` is on the holder of the block. */
const [NEEDED, FOLLOWED, LIVE] = [1, 2, 4]

/** What one CAR file contains. Of several copies of a block, only the first is live. */
export interface CarUse {
  bytes: number
  liveBytes: number
  liveCount: number
  /** The other files whose live blocks have a spare copy in this one. */
  readonly spareFor: Set<number>
}

export class LiveBlocks {
  /** In the order of `graph.cars`. */
  readonly uses: readonly CarUse[]
  /** A needed block is not stored. */
  hasGap = false
  /** Such a block may have had links. */
  #hasUnknownLinks = false
  readonly #graph: BlockGraph
  #flags = new Uint8Array(1024)

  constructor(graph: BlockGraph) {
    this.#graph = graph
    this.uses = graph.cars.map(() => ({ bytes: 0, liveBytes: 0, liveCount: 0, spareFor: new Set() }))
  }

  isLive(node: number): boolean {
    return ((this.#flags[node] ?? 0) & LIVE) !== 0
  }

  /**
   * @param pending - backups that may still be finished. Their files may be gone.
   * @throws {BackupError} `damaged` if it is unknown which blocks a kept backup needs
   */
  async mark(
    target: Target,
    kept: readonly Manifest[],
    pending: readonly Manifest[],
    onProgress: (done: number, total: number) => void,
    signal: AbortSignal
  ): Promise<void> {
    const paths = [...new Set([...kept, ...pending].flatMap(({ pinFiles }) => pinFiles))]
    for (const [done, path] of paths.entries()) {
      onProgress(done, paths.length)
      try {
        for (const [node, followsLinks] of await this.#roots(target, path, signal)) this.#markDag(node, followsLinks)
      } catch (error) {
        if (!isDamage(error)) throw error
        const users = kept.filter(({ pinFiles }) => pinFiles.includes(path))
        if (users.length > 0) throw refusal(error.message, users)
      }
    }
    if (this.#hasUnknownLinks) await this.#refuseLostLinks(target, kept, signal)
    const graph = this.#graph
    for (let node = 0; node < graph.size; node++) {
      if (graph.holder(node) === node)
        for (const { car, length } of graph.locations(node)) this.uses[car]!.bytes += length
    }
  }

  async #roots(target: Target, path: string, signal: AbortSignal): Promise<[number, boolean][]> {
    const pins = (await readPinFile(target, path, signal)).map(pinRoot)
    return pins.flatMap((pin) =>
      (rootCids(pin) ?? []).map((cid): [number, boolean] => [this.#graph.node(cid), pin.needs === 'dag'])
    )
  }

  #markDag(root: number, followsLinks: boolean): void {
    const graph = this.#graph
    this.#flags = withRoom(this.#flags, graph.size)
    const flags = this.#flags
    for (const stack = [root]; stack.length > 0; ) {
      const node = stack.pop()!
      if ((flags[node]! & NEEDED) === 0) this.#markBlock(node)
      if (!followsLinks || (flags[node]! & FOLLOWED) !== 0) continue
      flags[node]! |= FOLLOWED
      const links = graph.links(node)
      if (links === undefined && !graph.isLeaf(node)) this.#hasUnknownLinks = true
      for (const link of links ?? []) stack.push(link)
    }
  }

  #markBlock(node: number): void {
    this.#flags[node]! |= NEEDED
    const [first, ...spare] = this.#graph.locations(node)
    if (first === undefined) {
      this.hasGap = true
      return
    }
    for (const { car } of spare) this.uses[car]!.spareFor.add(first.car)
    const holder = this.#graph.holder(node)
    if (this.isLive(holder)) return
    this.#flags[holder]! |= LIVE
    this.uses[first.car]!.liveBytes += first.length
    this.uses[first.car]!.liveCount++
  }

  /** The blocks below a lost one look unused, but the backup needs them when the file is put back or the block is stored again. */
  async #refuseLostLinks(target: Target, kept: readonly Manifest[], signal: AbortSignal): Promise<void> {
    const complete = kept.filter(({ isComplete }) => isComplete)
    const findGap = this.#graph.gapFinder()
    const broken = new Set<string>()
    for (const path of new Set(complete.flatMap(({ pinFiles }) => pinFiles))) {
      const roots = await this.#roots(target, path, signal)
      if (roots.some(([node, followsLinks]) => followsLinks && findGap(node) !== NONE)) broken.add(path)
    }
    const users = complete.filter(({ pinFiles }) => pinFiles.some((path) => broken.has(path)))
    if (users.length > 0)
      throw refusal(`${target.name} has lost blocks. A new backup stores them again if the cluster has them`, users)
  }
}

export const refusal = (cause: string, backups: readonly { readonly id: string }[]): BackupError =>
  new BackupError(
    `${cause}. Nothing was removed, because it is unknown which blocks these backups need: ${backups.map(({ id }) => id).join(', ')}. ` +
      'To give them up, remove them by their IDs',
    'damaged'
  )
