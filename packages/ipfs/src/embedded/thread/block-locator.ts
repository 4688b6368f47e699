/** Asks the thread of the node where blocks are, for many blocks with one message. Used by `pack-reader.ts`. */

import type { Place } from '../store/pack-format.ts'

/** The locations of blocks, given as `packCid` makes them. Undefined for a block that is not on disk. */
export type Locate = (cids: readonly string[]) => Promise<readonly (Place | undefined)[]>

export class BlockLocator {
  readonly #locate: Locate
  #wanted: { readonly cid: string; readonly resolve: (place: Place | undefined) => void }[] = []
  #isAsking = false

  constructor(locate: Locate) {
    this.#locate = locate
  }

  /** Resolves to undefined also if the node does not answer. The caller limits how many calls wait. */
  find(cid: string): Promise<Place | undefined> {
    return new Promise((resolve) => {
      this.#wanted.push({ cid, resolve })
      this.#askSoon()
    })
  }

  /** One call runs at a time. It asks for all blocks that were wanted since the previous one began. */
  #askSoon(): void {
    if (this.#isAsking || this.#wanted.length === 0) return
    this.#isAsking = true
    setImmediate(() => void this.#ask())
  }

  async #ask(): Promise<void> {
    const all = this.#wanted
    this.#wanted = []
    const places = await this.#locate(all.map(({ cid }) => cid)).catch(() => [])
    this.#isAsking = false
    this.#askSoon()
    for (const [at, { resolve }] of all.entries()) resolve(places[at])
  }
}
