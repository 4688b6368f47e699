/**
 * Numbers the changes of the catalog, so that clients can wait for the next one. Used by Consul's HTTP API.
 *
 * The catalog is made from what this node knows at the moment, so nothing tells when it changes. It is compared with its last state when a client asks,
 * and ten times a second while one waits.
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
   * The number of the last change. It is the time of the change in milliseconds, so that it also grows when this node restarts, and is similar on all
   * nodes. Every call may find the change for which others wait, so it ends their wait.
   *
   * @param snapshot - the current one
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

  /** When a node appeared and changed last, in the numbers of `index`. */
  of(node: PeerIdString): Revision {
    return this.#nodes.get(node) ?? { created: this.#index, modified: this.#index }
  }

  /** Number of callers of `changed` that wait. */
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
