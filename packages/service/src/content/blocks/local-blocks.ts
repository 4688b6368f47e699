/** Reads many blocks from the disk of this peer's IPFS node, for the block reader of this peer or of another member. */

import { threadTurns } from '@quorate/base'
import { type IpfsConnector, IpfsRequestError, isKuboRefusal } from '@quorate/ipfs'
import type { CID } from 'multiformats/cid'

/** The most blocks that one request loads at a time. */
const CONCURRENT_LOADS = 16
/** How many CIDs are checked with `hasStored` at a time. The embedded node gets them in one message. */
const CHECKS_AT_ONCE = 256

/** A block that was found, and the position of its CID in the request. */
export type Found = [at: number, bytes: Uint8Array]

export type LocalNode = Pick<IpfsConnector, 'embedded' | 'getBlock'>

/**
 * Several requests share one instance, and with it the limit on blocks that are loaded ahead of time. Each request may
 * always load one block, so requests whose callers have stopped reading can slow the others down but never stop them.
 */
export class LocalBlocks {
  readonly #node: LocalNode
  /** How many more blocks may be loaded ahead of time. */
  #spare: number

  constructor(node: LocalNode, readAhead: number) {
    this.#node = node
    this.#spare = readAhead
  }

  /**
   * Yields the blocks that the node has, in the order of `cids`. A damaged block counts as missing.
   *
   * @param isThorough - if false, it reads only blocks for which the embedded node's `hasStored` is true. That may
   *   overlook a block, but takes much less time for blocks that the node lacks
   */
  async *read(cids: readonly CID[], isThorough: boolean, signal: AbortSignal): AsyncGenerator<Found> {
    for (let from = 0; from < cids.length; from += CHECKS_AT_ONCE) {
      await threadTurns.next()
      signal.throwIfAborted()
      const page = cids.slice(from, from + CHECKS_AT_ONCE)
      // `readStored` remembers the places that these calls find.
      const isStored = await Promise.all(page.map((cid) => this.#node.embedded?.hasStored?.(cid)))
      const positions = [...page.keys()].filter((at) => isThorough || isStored[at])
      // Every load in this list, except for the first, has taken one from `#spare`.
      const loads: Promise<Uint8Array | undefined>[] = []
      try {
        for (const [done, at] of positions.entries()) {
          for (const next of positions.slice(done + loads.length, done + CONCURRENT_LOADS)) {
            if (loads.length > 0 && this.#spare === 0) break
            if (loads.length > 0) this.#spare--
            const load = this.#load(page[next]!, isStored[next] === true, signal)
            load.catch(() => undefined)
            loads.push(load)
          }
          const bytes = await loads[0]
          if (bytes !== undefined) yield [from + at, bytes]
          void loads.shift()
          if (loads.length > 0) this.#spare++
        }
      } finally {
        this.#spare += Math.max(0, loads.length - 1)
      }
    }
  }

  async #load(cid: CID, isStored: boolean, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const stored = isStored ? await this.#node.embedded?.readStored(cid) : undefined
    try {
      return stored ?? (await this.#node.getBlock(cid.toString(), { signal, isLocal: true }))
    } catch (error) {
      // The node has answered, and lacks the block or has a damaged one. Kubo tells this only in words.
      if (
        error instanceof IpfsRequestError &&
        (error.code === 'corrupt' || error.code === 'not-found' || isKuboRefusal(error, 'missing-or-damaged'))
      )
        return undefined
      throw error
    }
  }
}
