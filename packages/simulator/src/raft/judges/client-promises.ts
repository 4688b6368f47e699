/**
 * Checks what clients were promised. An acknowledged write stays in the committed history forever, once, at the index
 * in the answer. A read sees every write acknowledged before it began, and every state that an earlier read has shown
 * (dissertation §6.4). With one totally ordered history this is linearizability for reads by index.
 */

import type { Index } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { Committed } from './committed.ts'

export class ClientPromises {
  readonly #committed: Committed
  /** The acknowledged writes, as index → chain. */
  readonly #acknowledged = new Map<Index, number>()
  /** The highest index that a client knows to be committed. */
  known: Index = 0

  constructor(committed: Committed) {
    this.#committed = committed
  }

  /** A client received the answer that its command at `index` is committed and applied. */
  acknowledged(slot: number, index: Index, chain: number): void {
    const committed = this.#committed.chainAt(index)
    if (committed !== chain) {
      throw new Violation(
        'client-promises',
        `n${slot} acknowledged a write at ${index} that is not the committed one there`
      )
    }
    const known = this.#acknowledged.get(index)
    if (known !== undefined && known !== chain) {
      throw new Violation('client-promises', `two different writes were acknowledged at ${index}`)
    }
    this.#acknowledged.set(index, chain)
    if (index > this.known) this.known = index
  }

  /** A read may be served from `readIndex` on. It began when clients knew the index `knownAtStart`. */
  readReady(slot: number, readIndex: Index, knownAtStart: Index): void {
    if (readIndex < knownAtStart) {
      throw new Violation(
        'client-promises',
        `n${slot} serves a read from ${readIndex}, though ${knownAtStart} was acknowledged before the read began`
      )
    }
  }

  /** A read was served from the state at `index`. */
  readServed(index: Index): void {
    if (index > this.known) this.known = index
  }

  /**
   * Checks at the end that every acknowledged write is in the log of a node, given by its chains, whose state has
   * reached `appliedIndex`.
   */
  kept(slot: number, appliedIndex: Index, chainAt: (index: Index) => number | undefined): void {
    for (const [index, chain] of this.#acknowledged) {
      const here = chainAt(index)
      if (index > appliedIndex || (here !== undefined && here !== chain)) {
        throw new Violation(
          'client-promises',
          `the write acknowledged at ${index} is lost on n${slot}, whose state is at ${appliedIndex}`
        )
      }
    }
  }
}
