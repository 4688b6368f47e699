/**
 * Reads many blocks from the disk of this peer's IPFS node. It serves this peer's block reader, and the block readers
 * of other members.
 */

import { threadTurns } from '@quorate/base'
import type { ReadPrivacy } from '@quorate/ipfs'
import { type IpfsConnector, IpfsRequestError, isKuboRefusal } from '@quorate/ipfs'
import type { CID } from 'multiformats/cid'

/** Maximum number of blocks that one request loads concurrently. */
const CONCURRENT_LOADS = 16
/** Number of CIDs that are checked with `hasStored` at a time. They are sent to the embedded node in one message. */
const CHECKS_AT_ONCE = 256

/** A block that was found, and the position of its CID in the request. */
export type Found = [at: number, bytes: Uint8Array]

export type LocalNode = Pick<IpfsConnector, 'embedded' | 'getBlock'>

/**
 * Reads local blocks, and loads a limited number of blocks ahead. All requests that use the same instance share that
 * limit. A request whose caller has stopped reading may use up the limit. That slows the other requests down but never
 * blocks them, because each request may always load one block.
 */
export class LocalBlocks {
  readonly #node: LocalNode
  readonly #privacy: ReadPrivacy | undefined
  /** Number of additional blocks that may still be read ahead. */
  #spare: number

  /** @param onlyPublic - whether blocks that are not public count as missing */
  constructor(node: LocalNode, readAhead: number, onlyPublic = false) {
    this.#privacy = onlyPublic ? 'only-public' : undefined
    this.#node = node
    this.#spare = readAhead
  }

  /**
   * Yields the blocks that the node has, in the order of `cids`. A damaged block is treated as missing.
   *
   * @param isThorough - if false, only the blocks for which the embedded node's `hasStored` returns true are read. That
   *   can miss a block, but is much faster when the node lacks many of the blocks
   */
  async *read(cids: readonly CID[], isThorough: boolean, signal: AbortSignal): AsyncGenerator<Found> {
    for (let from = 0; from < cids.length; from += CHECKS_AT_ONCE) {
      await threadTurns.next()
      signal.throwIfAborted()
      const page = cids.slice(from, from + CHECKS_AT_ONCE)
      // These calls also cache the location of each block, which `readStored` then uses.
      const isStored = await Promise.all(
        page.map((cid) => this.#node.embedded?.hasStored?.(cid, { privacy: this.#privacy }))
      )
      const positions = [...page.keys()].filter((at) => isThorough || isStored[at])
      // The blocks that are being loaded. The first one is always allowed. Each further one is read ahead, and is
      // subtracted from `#spare`.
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
    const privacy = this.#privacy
    const stored = isStored ? (await this.#node.embedded?.readStored([cid], { privacy }))?.[0] : undefined
    try {
      return stored ?? (await this.#node.getBlock(cid.toString(), { signal, isLocal: true, privacy }))
    } catch (error) {
      // These errors mean that the node works, but the block is missing or damaged. Kubo has no error code for that, so
      // the text of its error message is checked.
      if (
        error instanceof IpfsRequestError &&
        (error.code === 'corrupt' || error.code === 'not-found' || isKuboRefusal(error, 'missing-or-damaged'))
      )
        return undefined
      throw error
    }
  }
}
