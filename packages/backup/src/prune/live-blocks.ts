/**
 * Finds the *live* blocks: the blocks that are needed by the backups that a prune keeps. It reads only pin files and
 * indexes, and no content.
 */

import { BackupError, isDamage } from '../errors.ts'
import { type BlockGraph, NONE, withRoom } from '../format/block-graph.ts'
import type { Manifest } from '../format/manifest.ts'
import { pinRoot, readPinFile, rootCids } from '../format/pin-list.ts'
import type { Target } from '../ports.ts'

/**
 * Flags of a graph node. `NEEDED`: a kept pin needs its block. `FOLLOWED`: its links have been walked. `LIVE`: a needed
 * block is stored under this node (see `BlockGraph.storedNode`).
 */
const [NEEDED, FOLLOWED, LIVE] = [1, 2, 4]

/**
 * How much of one CAR file is still in use. If a block is stored several times, only the first copy is live and the
 * others are duplicates.
 */
export interface CarUse {
  bytes: number
  liveBytes: number
  liveCount: number
  /** The other CAR files whose live blocks have a duplicate in this file, as indexes into `graph.cars`. */
  readonly duplicatesOf: Set<number>
}

export class LiveBlocks {
  /** The usage of each CAR file, in the order of `graph.cars`. */
  readonly uses: readonly CarUse[]
  /** True if a needed block is not stored in any file. */
  hasGap = false
  /** True if the links of a needed block are unknown, because the block is missing or cannot be parsed. */
  #hasUnknownLinks = false
  readonly #graph: BlockGraph
  #flags = new Uint8Array(1024)

  constructor(graph: BlockGraph) {
    this.#graph = graph
    this.uses = graph.cars.map(() => ({ bytes: 0, liveBytes: 0, liveCount: 0, duplicatesOf: new Set() }))
  }

  isLive(node: number): boolean {
    return ((this.#flags[node] ?? 0) & LIVE) !== 0
  }

  /**
   * Marks the blocks that the given backups need, and computes `uses`.
   *
   * @param pending - backups that are unfinished but may still finish. Their pin files are allowed to be missing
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
      if (graph.storedNode(node) === node)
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
    const [first, ...duplicates] = this.#graph.locations(node)
    if (first === undefined) {
      this.hasGap = true
      return
    }
    for (const { car } of duplicates) this.uses[car]!.duplicatesOf.add(first.car)
    const stored = this.#graph.storedNode(node)
    if (this.isLive(stored)) return
    this.#flags[stored]! |= LIVE
    this.uses[first.car]!.liveBytes += first.length
    this.uses[first.car]!.liveCount++
  }

  /**
   * Stops the prune if a backup that was complete has lost blocks. The descendants of a lost block look unused, but the
   * backup needs them again once the lost file is put back or the block is stored again.
   */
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
