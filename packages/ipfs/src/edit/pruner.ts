/**
 * Removes entries from a tree whose folders may be linked many times. Thirty copies of a folder into itself give a file
 * a billion paths, but only 31 distinct folders lead to it. So the caller names enough paths to pass through each of
 * those folders once, and each folder is then changed once, for all links to it.
 */

import type { EditBlocks, Link } from './edit-blocks.ts'
import { Folder, linkOf } from './folder.ts'

/** All sets and maps have packed CIDs as their keys. */
export class Pruner {
  readonly #blocks: EditBlocks
  readonly #gone = new Set<string>()
  /** The folders on the marked paths, and their shards on those paths. */
  readonly #folders = new Map<string, Folder>()
  readonly #shards = new Set<string>()
  readonly #pruned = new Map<string, Link>()

  constructor(blocks: EditBlocks) {
    this.#blocks = blocks
  }

  get hasWork(): boolean {
    return this.#gone.size > 0
  }

  /** Marks the content at a path for removal. Returns its link, or undefined if the path does not exist. */
  async mark(root: Link, names: readonly string[]): Promise<Link | undefined> {
    const blocks = this.#blocks
    let link = root
    for (const name of names) {
      const folder = this.#folders.get(link.packedCid) ?? Folder.of({ blocks, undo: [] }, await blocks.open(link))
      const slot = await folder?.get(name)
      if (slot === undefined) return undefined
      this.#folders.set(link.packedCid, folder!)
      for (const shard of await folder!.shardsTo(name)) this.#shards.add(shard.packedCid)
      link = linkOf(slot.target)
    }
    this.#gone.add(link.packedCid)
    return link
  }

  /** Returns what takes the place of a link. That is the link itself, unless it leads to a marked folder. */
  async prune(link: Link): Promise<Link> {
    const [folder, known] = [this.#folders.get(link.packedCid), this.#pruned.get(link.packedCid)]
    if (folder === undefined || known !== undefined) return known ?? link
    const changes = new Map<string, Link | undefined>()
    for (const slot of await folder.entriesIn(this.#shards)) {
      const { packedCid } = linkOf(slot.target)
      if (!this.#gone.has(packedCid) && !this.#folders.has(packedCid)) continue
      // In a malformed folder, the name may lead to another entry.
      if ((await folder.get(slot.name!)) !== slot) continue
      changes.set(slot.name!, this.#gone.has(packedCid) ? undefined : await this.prune(linkOf(slot.target)))
    }
    await folder.rewrite(changes)
    this.#pruned.set(link.packedCid, folder.seal())
    return folder.seal()
  }
}
