/**
 * An in-memory index of the roots of sharded content, kept on each server. Status counts and filtered lists use it to
 * find roots with missing shards without scanning the pinset. The index scans the pinset once, and then follows its
 * changes. Used by `cluster-status.ts`.
 */

import { type AbortOptions, threadTurns, untilAborted } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import type { PinRecord, Pins, PinsetChange, ReplicatedPinset } from '@quorate/ports'
import { cidToBytes, encodePin, idOfCid, readPinHead } from '../../state/pins/pin-codec.ts'
import { type ChainComponents, chainOf } from './shard-chain.ts'

const PAGE_ROOTS = 100
const NO_PEER = Buffer.alloc(0)

export interface ShardedRootsComponents extends ChainComponents {
  readonly pins: Pick<Pins, 'get' | 'count' | 'follow'>
  readonly pinset: ReplicatedPinset
}

export class ShardedRoots {
  readonly #parts: ShardedRootsComponents
  /**
   * The CIDs of the roots. The set is complete once `#reading` has resolved, but may also contain CIDs that are no
   * longer roots.
   */
  readonly #cids = new Set<CidString>()
  #reading: Promise<void> | undefined
  #counting: Promise<void> | undefined
  /** True if no root or shard has changed since the last count started. */
  #isCounted = false
  #brokenCount = 0

  constructor(components: ShardedRootsComponents) {
    this.#parts = components
    components.pins.follow((change) => this.#changed(change))
    if (components.pins.count() === 0) this.#reading = Promise.resolve()
    // Ignore a failure here. The first request that needs the index repeats the scan, and gets the error.
    this.#read().catch(() => undefined)
  }

  /**
   * Yields the roots in pages, sorted by ID.
   *
   * @param after - the list starts after this ID
   */
  async *pages(after = ''): AsyncGenerator<readonly PinRecord[]> {
    let page: PinRecord[] = []
    for await (const { id, root } of this.#roots(after)) {
      if (page.push({ id, record: encodePin(root) }) < PAGE_ROOTS) continue
      yield page
      page = []
    }
    yield page
  }

  /**
   * Returns the number of roots that have a shard missing from the pinset. If `signal` is aborted before a recount has
   * finished, the previous number is returned and the recount continues in the background.
   */
  async brokenCount({ signal }: Required<AbortOptions>): Promise<number> {
    if (!this.#isCounted) this.#counting ??= this.#count().finally(() => (this.#counting = undefined))
    if (this.#counting !== undefined) await untilAborted(this.#counting, signal).catch(() => undefined)
    return this.#brokenCount
  }

  async #count(): Promise<void> {
    this.#isCounted = true
    try {
      let count = 0
      for await (const { root } of this.#roots('')) {
        const { gap } = await chainOf(root, this.#parts, {})
        if (gap?.status === 'pin_error') count++
        else if (gap !== undefined) this.#isCounted = false
      }
      this.#brokenCount = count
    } catch {
      this.#isCounted = false
    }
  }

  async *#roots(after: string): AsyncGenerator<{ readonly id: string; readonly root: Pin }> {
    await this.#read()
    const cids = new Map([...this.#cids].map((cid) => [idOfCid(cidToBytes(cid)), cid]))
    for (const id of [...cids.keys()].filter((other) => other > after).sort()) {
      const root = await this.#parts.pins.get(cids.get(id)!)
      if (root?.type === 'meta-pin') yield { id, root }
    }
  }

  #changed(change: PinsetChange): void {
    if (change.type === 'restored') this.#reading = undefined
    else if (change.pin.type === 'pin' && (change.type === 'unpin' || (change.before?.type ?? 'pin') === 'pin')) return
    else if (change.type === 'pin' && change.pin.type === 'meta-pin') this.#cids.add(change.pin.cid)
    else this.#cids.delete(change.pin.cid)
    this.#isCounted = false
  }

  #read(): Promise<void> {
    const read = async (): Promise<void> => {
      const view = await this.#parts.pinset.view()
      try {
        for await (const page of threadTurns.pace(view.pages()))
          for (const { record } of page) {
            const { cid, type } = readPinHead(record, NO_PEER)
            if (type === 'meta-pin') this.#cids.add(cid)
          }
      } finally {
        await view.close()
      }
    }
    this.#reading ??= read().catch((error: unknown) => {
      this.#reading = undefined
      throw error
    })
    return this.#reading
  }
}
