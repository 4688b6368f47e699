/**
 * Groups the pins of a restore into batches, one batch per request. The size of a batch is limited, because the cluster
 * keeps all its blocks on one peer until the pins have their copies.
 */

import { withRoom } from '../format/block-graph.ts'
import type { PinRoot } from '../format/pin-list.ts'
import type { ListedPin } from './listed-pin.ts'
import type { StoredContent } from './stored-content.ts'

const BATCH_BYTES = 256 * 1024 * 1024
const BATCH_PINS = 2000

export interface Batch {
  readonly pins: ListedPin[]
  /** The graph nodes of the blocks that these pins need, without duplicates. */
  readonly nodes: number[]
}

/** Walks the DAGs of several pins, and visits each graph node only once until `reset` is called. */
export class NodeWalk {
  readonly #content: StoredContent
  /**
   * The state of each node: `#round` if it was visited, and `#round + 1` if its links were followed too. A lower value
   * means that the node was not visited since the last reset.
   */
  #marks = new Int32Array(0)
  #round = 1

  constructor(content: StoredContent) {
    this.#content = content
  }

  reset(): void {
    this.#round += 2
  }

  /**
   * Walks the content of a pin.
   *
   * @param visit - called for each node of the pin that was not visited for an earlier pin
   */
  add(pin: PinRoot, roots: readonly number[], visit: (node: number) => void): void {
    const { graph } = this.#content
    this.#marks = withRoom(this.#marks, graph.size)
    const mark = pin.needs === 'dag' ? this.#round + 1 : this.#round
    for (const left = [...roots]; left.length > 0; ) {
      const node = left.pop()!
      if (this.#marks[node]! >= mark) continue
      if (this.#marks[node]! < this.#round) visit(node)
      this.#marks[node] = mark
      if (pin.needs === 'dag') for (const link of graph.links(node) ?? []) left.push(link)
    }
  }
}

export class Batcher {
  readonly #content: StoredContent
  readonly #walk: NodeWalk
  readonly #maxBytes: number
  #open: Batch = { pins: [], nodes: [] }
  /**
   * The size of the open batch, not counting the blocks of its first pin. This lets several versions of a large DAG
   * share one batch, so that their common blocks are sent only once.
   */
  #bytes = 0

  constructor(content: StoredContent, maxBytes: number = BATCH_BYTES) {
    this.#content = content
    this.#walk = new NodeWalk(content)
    this.#maxBytes = maxBytes
  }

  /**
   * Adds a pin to the open batch, or starts a new batch if the pin does not fit.
   *
   * @returns the previous batch if this pin started a new one, and otherwise undefined
   */
  add(pin: ListedPin, roots: readonly number[]): Batch | undefined {
    const { pins, nodes } = this.#open
    const before = nodes.length
    this.#walk.add(pin, roots, (node) => {
      nodes.push(node)
      if (pins.length > 0) this.#bytes += this.#content.locations(node)[0]?.length ?? 0
    })
    if (pins.length < BATCH_PINS && this.#bytes <= this.#maxBytes) return void pins.push(pin)
    nodes.length = before
    const full = this.take()
    this.add(pin, roots)
    return full
  }

  /** Closes the open batch and returns it. Returns undefined if the batch is empty. */
  take(): Batch | undefined {
    const batch = this.#open
    this.#open = { pins: [], nodes: [] }
    this.#bytes = 0
    this.#walk.reset()
    return batch.pins.length > 0 ? batch : undefined
  }
}
