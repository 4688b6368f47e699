/** Groups pins into the requests of a restore. The cluster keeps the blocks of a request on one peer until the pins have their copies, so its size is limited. */

import { withRoom } from '../format/block-graph.ts'
import type { PinRoot } from '../format/pin-list.ts'
import type { ListedPin } from './listed-pin.ts'
import type { StoredContent } from './stored-content.ts'

const BATCH_BYTES = 256 * 1024 * 1024
const BATCH_PINS = 2000

export interface Batch {
  readonly pins: ListedPin[]
  /** Each block that they need, once. */
  readonly nodes: number[]
}

/** Visits each node once, until it is reset. */
export class NodeWalk {
  readonly #content: StoredContent
  /** `#round` if the node was visited, and one more if its links were followed too. */
  #marks = new Int32Array(0)
  #round = 1

  constructor(content: StoredContent) {
    this.#content = content
  }

  reset(): void {
    this.#round += 2
  }

  /** @param visit - gets the nodes of a pin that no earlier pin has */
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
  /** Without those of the first pin, so that the versions of a large DAG share a batch, and their common blocks are sent once. */
  #bytes = 0

  constructor(content: StoredContent, maxBytes: number = BATCH_BYTES) {
    this.#content = content
    this.#walk = new NodeWalk(content)
    this.#maxBytes = maxBytes
  }

  /** @returns the earlier pins, if this one begins a new batch */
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

  /** Ends the batch. Undefined if it is empty. */
  take(): Batch | undefined {
    const batch = this.#open
    this.#open = { pins: [], nodes: [] }
    this.#bytes = 0
    this.#walk.reset()
    return batch.pins.length > 0 ? batch : undefined
  }
}
