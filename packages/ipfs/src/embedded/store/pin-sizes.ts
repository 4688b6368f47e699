/**
 * Provides the sizes of the embedded node's pins. Normally `pin-fetcher.ts` computes the size while it walks the DAG,
 * and `pin-store.ts` stores it with the pin. This file measures, in the background, the pins that have no stored size.
 */

import type { LevelDatastore } from 'datastore-level'
import type { CID } from 'multiformats/cid'
import type { LargestQuery, PinSizes } from '../../connector.ts'
import { blockKey } from '../../dag/cids.ts'
import { MultihashSet } from '../../dag/multihash-set.ts'
import { pinOfSizeId, SizeTable, sizeIdOf } from '../../sizes/size-table.ts'
import { SizeWorker } from '../../sizes/size-worker.ts'
import type { PinRoot } from '../../types.ts'
import type { BlockStore } from './block-store.ts'
import type { Turn } from './pace.ts'
import { isComplete } from './pin-audit.ts'
import type { PinStore, StoredPin } from './pin-store.ts'

/** Adds up the sizes of blocks, counting each distinct block once. */
export class SizeCount {
  bytes = 0
  #firstKey: string | undefined
  readonly #counted: Pick<MultihashSet, 'add'>

  /** @param counted - an empty set. It is only used once a second block arrives, because many pins have just one. */
  constructor(counted: Pick<MultihashSet, 'add'>) {
    this.#counted = counted
  }

  add(cid: CID, bytes: number): void {
    if (this.#firstKey === undefined) this.#firstKey = blockKey(cid)
    else if (blockKey(cid) === this.#firstKey || !this.#counted.add(cid)) return
    this.bytes += bytes
  }
}

export interface StoredSizesComponents {
  readonly database: LevelDatastore
  readonly blocks: BlockStore
  readonly pins: PinStore
}

export class StoredSizes {
  readonly worker: SizeWorker
  readonly #parts: StoredSizesComponents
  readonly #table: SizeTable
  #turn: Turn | undefined

  constructor(components: StoredSizesComponents) {
    const { database, blocks, pins } = components
    this.#parts = components
    this.#table = new SizeTable(database)
    this.worker = new SizeWorker({
      table: this.#table,
      pins: (after) => pins.sizeIds(after),
      measure: (id, signal) => this.#measure(pinOfSizeId(id), signal),
      save: (changes) => blocks.commit(changes),
      pause: (signal) => this.#pause(signal)
    })
  }

  get(pins: readonly PinRoot[]): ReturnType<PinSizes['get']> {
    return this.#table.get(pins.map(sizeIdOf))
  }

  async largest({ limit, after }: LargestQuery, signal: AbortSignal): ReturnType<PinSizes['largest']> {
    const { isComplete } = this.worker
    return { pins: await this.#table.largest(limit, after, signal), isComplete }
  }

  /** @param signal - the abort signal of the size worker */
  async #pause(signal: AbortSignal): Promise<void> {
    this.#turn ??= this.#parts.blocks.pace.turn(signal)
    if (this.#turn.isOver) await this.#turn.pause()
  }

  /**
   * Computes the size of a pin. Resolves to undefined if a block is missing. In that case, the size is stored later,
   * when the pin is fetched again.
   */
  async #measure(pin: StoredPin, signal: AbortSignal): Promise<number | undefined> {
    const { blocks, pins } = this.#parts
    const size = new SizeCount(new MultihashSet())
    const isWhole = await isComplete(blocks, pin, signal, (cid, bytes) => {
      size.add(cid, bytes)
      return this.#pause(signal)
    })
    return isWhole && pins.get(pin.cid) === pin.mode ? size.bytes : undefined
  }
}
