/** The one `DenyList` of a peer. It lasts as long as the process, so the endpoints can watch it before the peer has a cluster. */

import { DenyList, type RuleTable, releaseTables } from '@quorate/ipfs/dag'
import type { CurrentDenyList, Denials, DeniedBlock } from '@quorate/ports'

export class CurrentList implements CurrentDenyList {
  readonly #listeners = new Set<() => void>()
  #blocks: readonly DeniedBlock[] = []
  #tables: readonly RuleTable[] = []
  #list = DenyList.empty

  get(): DenyList {
    return this.#list
  }

  watch(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Takes the blocks from the replicated list. The last ones stay denied afterwards. @returns stops it */
  follow(denials: Pick<Denials, 'blocks' | 'watch'>): () => void {
    const read = (): void => {
      const blocks = denials.blocks()
      if (blocks === this.#blocks) return
      this.#blocks = blocks
      this.#update()
    }
    read()
    return denials.watch(read)
  }

  /** Replaces the rules of the denylist files. */
  setRules(tables: readonly RuleTable[]): void {
    if (tables.length === 0 && this.#tables.length === 0) return
    releaseTables(this.#tables, tables)
    this.#tables = tables
    this.#update()
  }

  #update(): void {
    this.#list = DenyList.of(this.#blocks, this.#tables)
    for (const listener of this.#listeners) listener()
  }
}
