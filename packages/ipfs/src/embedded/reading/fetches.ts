/**
 * Implements `IpfsConnector.openFetch` inside the embedded node. A fetch obtains blocks in the same way as a pin, but
 * the caller requests each block itself. The blocks are protected from garbage collection until the fetch ends. Created
 * by `node.ts`.
 */

import type { CID } from 'multiformats/cid'
import { parseCid } from '../../dag/cids.ts'
import { IpfsUnavailableError } from '../../errors.ts'
import type { CidString, MultiaddrString } from '../../types.ts'
import type { AskStrangers } from '../exchange/exchange.ts'
import type { PinSupply, PinSupplyInit } from '../network/network.ts'
import type { Receipt, Receipts } from '../receiving/receipts.ts'

export interface FetchesComponents {
  readonly holds: Pick<Receipts, 'open' | 'close'>
  readonly supplyOf: (init: PinSupplyInit, signal: AbortSignal) => PinSupply
  /** Reads a block from disk. If the block is not there, fetches it from other nodes and stores it. */
  readonly read: (cid: CID, signal: AbortSignal, ask: AskStrangers, mustStore: true) => Promise<Uint8Array>
}

export class Fetches {
  readonly #parts: FetchesComponents
  readonly #open = new Map<string, { hold: Receipt; supply: PinSupply; ended: AbortController }>()

  constructor(components: FetchesComponents) {
    this.#parts = components
  }

  open(id: string, root: CidString, origins: readonly MultiaddrString[]): void {
    const ended = new AbortController()
    const init = { root: parseCid(root), origins, originTrust: 'stranger', isStoredBefore: false } as const
    this.#open.set(id, { supply: this.#parts.supplyOf(init, ended.signal), hold: this.#parts.holds.open(), ended })
  }

  async getBlock(id: string, text: CidString, signal: AbortSignal): Promise<Uint8Array> {
    const fetch = this.#open.get(id)
    if (fetch === undefined) throw new IpfsUnavailableError('the IPFS node has restarted')
    const cid = parseCid(text)
    fetch.hold.blocks.add(cid)
    return await this.#parts.read(cid, signal, fetch.supply.ask, true)
  }

  end(id: string): void {
    const fetch = this.#open.get(id)
    if (fetch === undefined) return
    this.#open.delete(id)
    fetch.ended.abort()
    fetch.supply[Symbol.dispose]()
    this.#parts.holds.close(fetch.hold)
  }
}
