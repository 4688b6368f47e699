/**
 * Provides the peer's current `DenyList`, which combines the cluster's denials with the rules of the local denylist
 * files. It exists for the whole process, so the HTTP endpoints can watch it before the peer has joined a cluster.
 */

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

  /**
   * Keeps the list in sync with the cluster's replicated denials.
   *
   * @returns a function that stops the updates. The blocks that were denied at that moment stay denied
   */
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

  /** Replaces the rules that come from the denylist files. */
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
