/**
 * Assigns an index to each change of the catalog, so that callers of Consul's HTTP API can wait for the next change (a
 * blocking query).
 *
 * The catalog is computed on demand, and emits no event when it changes. Changes are therefore detected by comparing
 * the catalog with its previous state. This happens on every request, and ten times per second while any request is
 * waiting.
 */

import { Wakeup } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { CatalogReader } from './interfaces.ts'
import type { CatalogSnapshot } from './snapshot.ts'

const COMPARE_MS = 100

export interface Revision {
  readonly created: number
  readonly modified: number
}

export class Revisions {
  readonly #catalog: Pick<CatalogReader, 'read'>
  readonly #nodes = new Map<PeerIdString, Revision & { readonly text: string }>()
  readonly #waiting = new Set<Wakeup>()
  #timer: NodeJS.Timeout | undefined
  #index = 0

  constructor(catalog: Pick<CatalogReader, 'read'>) {
    this.#catalog = catalog
  }

  /**
   * Compares the catalog with its previous state, and returns the index of the most recent change. If this call detects
   * a change, it wakes all waiting requests.
   *
   * The index is the time at which the change was detected, in milliseconds since 1970. It therefore keeps growing
   * across restarts of this node, and is similar on all nodes.
   *
   * @param snapshot - the current snapshot of the catalog
   */
  index({ nodes }: Pick<CatalogSnapshot, 'nodes'> = this.#catalog.read()): number {
    const before = this.#index
    const next = Math.max(Date.now(), before + 1)
    for (const node of nodes) {
      const text = JSON.stringify(node)
      const known = this.#nodes.get(node.id)
      if (known?.text === text) continue
      this.#nodes.set(node.id, { text, created: known?.created ?? next, modified: next })
      this.#index = next
    }
    if (this.#nodes.size > nodes.length) {
      const ids = new Set(nodes.map(({ id }) => id))
      for (const id of this.#nodes.keys()) if (!ids.has(id)) this.#nodes.delete(id)
      this.#index = next
    }
    if (this.#index !== before) for (const wakeup of this.#waiting) wakeup.wake()
    return this.#index
  }

  /** Returns the indexes at which a node first appeared in the catalog and at which it last changed. */
  of(node: PeerIdString): Revision {
    return this.#nodes.get(node) ?? { created: this.#index, modified: this.#index }
  }

  /** Returns the number of calls of `changed` that are currently waiting. */
  waitingCount(): number {
    return this.#waiting.size
  }

  /** Resolves at the next change, or when the signal aborts. */
  async changed(signal: AbortSignal): Promise<void> {
    const wakeup = new Wakeup()
    this.#waiting.add(wakeup)
    this.#timer ??= setInterval(() => this.index(), COMPARE_MS).unref()
    await wakeup.wait(undefined, signal)
    this.#waiting.delete(wakeup)
    if (this.#waiting.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }
}
