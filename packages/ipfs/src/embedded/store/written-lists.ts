/**
 * Lists the blocks of each new pack while it is written, so that `pack-sealer.ts` need not scan the pack. A list that
 * is dropped or is missing only costs that scan.
 */

import { type PackEntry, PackList } from './pack-tables.ts'

/** All lists together have at most this size, which is about 80,000 blocks. */
const MAX_BYTES = 4 * 1024 * 1024
/** Older lists are dropped, because a small pack is never sealed. */
const MAX_LISTS = 64

export class WrittenLists {
  readonly #lists = new Map<number, { readonly list: PackList; end: number }>()

  /** Records the blocks that were appended to a pack between two offsets. */
  add(pack: number, start: number, end: number, entries: readonly PackEntry[]): void {
    if (start === 0) this.#lists.set(pack, { list: new PackList(pack), end: 0 })
    const written = this.#lists.get(pack)
    if (written?.end !== start) return
    for (const entry of entries) written.list.add(entry)
    written.end = end
    let bytes = this.#lists.values().reduce((sum, { list }) => sum + list.encoded.length, 0)
    for (const [oldest, { list }] of this.#lists) {
      if (bytes <= MAX_BYTES && this.#lists.size <= MAX_LISTS) break
      bytes -= list.encoded.length
      this.#lists.delete(oldest)
      list.clear()
    }
  }

  /** Hands over the list of a pack, if it covers exactly this many bytes. */
  take(pack: number, bytes: number): PackList | undefined {
    const written = this.#lists.get(pack)
    this.#lists.delete(pack)
    return written?.end === bytes ? written.list : undefined
  }

  /** Must be called when a block is lost. A list would call that block intact. */
  clear(): void {
    this.#lists.clear()
  }
}
