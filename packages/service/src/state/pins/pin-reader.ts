/** Reads the pins and the trash from the database of the state. `pinset-state.ts` offers and describes each read. */

import { type AbortOptions, orUndefined } from '@quorate/base'
import type { CidString, Pin, PinPage, PinSearch } from '@quorate/client/api'
import type { PageOptions, PinRecord, TrashEntry } from '@quorate/ports'
import type { Series } from '../names/series.ts'
import { scanPages } from '../store/level-store.ts'
import { PIN_PREFIX, type StateStore, SUPERSEDED_PREFIX, TRASH_PREFIX } from '../store/state-store.ts'
import type { ClaimedPin } from './claims.ts'
import { cidToBytes, decodePin, idOfCid } from './pin-codec.ts'
import { scanPins } from './pin-scan.ts'
import { pinKey, trashKey } from './pin-writes.ts'
import { decodeEntry } from './removed-pin.ts'
import {
  decodeClaims,
  hasSuperseded,
  isHidden,
  listedRecordIn,
  recordIn,
  recordWithoutOwners
} from './stored-claims.ts'

/** The pin of a CID and its trash entry. Either may be missing. */
export interface PinAndEntry {
  readonly pin: Pin | undefined
  readonly entry: TrashEntry | undefined
}

export type Entry = [key: string, record: Uint8Array]

export const toRecord = ([key, stored]: Entry): PinRecord => ({
  id: key.slice(PIN_PREFIX.length),
  record: recordIn(stored)
})

export class PinReader {
  readonly #store: () => StateStore
  readonly #series: () => ReadonlyMap<string, Series>

  /** Both arguments return the current value, which a batch or a restore may replace during a read. */
  constructor(store: () => StateStore, series: () => ReadonlyMap<string, Series>) {
    this.#store = store
    this.#series = series
  }

  async get(cid: CidString): Promise<Pin | undefined> {
    const stored = await this.#stored(cid)
    return stored && decodePin(recordIn(stored)).pin
  }

  async claims(cid: CidString): Promise<ClaimedPin | undefined> {
    const stored = await this.#stored(cid)
    return stored && decodeClaims(stored, this.#series())
  }

  async *listClaims(options: AbortOptions = {}): AsyncGenerator<ClaimedPin> {
    for await (const page of this.#storedPages(PIN_PREFIX, options))
      for (const [, stored] of page) yield decodeClaims(stored, this.#series())
  }

  async listed(cid: CidString): Promise<Pin | undefined> {
    const stored = await this.#stored(cid)
    const record = stored && listedRecordIn(stored)
    return record && decodePin(record).pin
  }

  async isHidden(cid: CidString): Promise<boolean> {
    return isHidden(await this.#stored(cid))
  }

  async *supersededPages(options: AbortOptions = {}): AsyncGenerator<readonly ClaimedPin[]> {
    const store = this.#store()
    using _use = store.use()
    for await (const page of scanPages(store.store, SUPERSEDED_PREFIX, options)) {
      const values = await store.getMany(page.map(([key]) => PIN_PREFIX + key.slice(SUPERSEDED_PREFIX.length)))
      yield values.flatMap((stored) => (hasSuperseded(stored) ? decodeClaims(stored!, this.#series()) : []))
    }
  }

  async #stored(cid: CidString): Promise<Uint8Array | undefined> {
    const key = orUndefined(() => pinKey(cidToBytes(cid)))
    if (key === undefined) return undefined
    using _use = this.#store().use()
    return await this.#store().get(key)
  }

  async *list(options: AbortOptions = {}): AsyncGenerator<Pin> {
    for await (const page of this.#pages(options)) for (const [, record] of page) yield decodePin(record).pin
  }

  async *pages(options: PageOptions = {}): AsyncGenerator<readonly PinRecord[]> {
    for await (const page of this.#pages(options)) yield page.map(toRecord)
  }

  async *recordsWithoutOwners(options: AbortOptions = {}, withSuperseded = true): AsyncGenerator<Entry> {
    for await (const page of this.#storedPages(PIN_PREFIX, options))
      for (const [key, stored] of page) {
        const record = recordWithoutOwners(stored, withSuperseded)
        if (record !== undefined) yield [key, record]
      }
  }

  async scan(query: PinSearch, options: AbortOptions = {}): Promise<PinPage> {
    const after = query.after === undefined ? undefined : idOfCid(cidToBytes(query.after))
    return await scanPins(this.#pages({ ...options, after }, false), query)
  }

  async withEntry(cid: CidString): Promise<PinAndEntry> {
    const cidBytes = cidToBytes(cid)
    using _use = this.#store().use()
    // Read the pin first and the trash entry second, because the pin may be removed between the two reads. In the
    // opposite order, the first read could come before the removal and the second after it, and neither would find
    // anything.
    const [record, entry] = await this.#store().getMany([pinKey(cidBytes), trashKey(cidBytes)])
    return { pin: record && decodePin(recordIn(record)).pin, entry: entry && decodeEntry(entry) }
  }

  async *trashPages(options: PageOptions = {}): AsyncGenerator<readonly TrashEntry[]> {
    for await (const page of this.#storedPages(TRASH_PREFIX, options)) yield page.map(([, entry]) => decodeEntry(entry))
  }

  async *#pages(options: PageOptions, withHidden = true): AsyncGenerator<Entry[]> {
    for await (const all of this.#storedPages(PIN_PREFIX, options)) {
      const page = withHidden ? all : all.filter(([, stored]) => !isHidden(stored))
      if (page.length === 0) continue
      for (const entry of page) entry[1] = withHidden ? recordIn(entry[1]) : listedRecordIn(entry[1])!
      yield page
    }
  }

  async *#storedPages(prefix: string, options: PageOptions): AsyncGenerator<Entry[]> {
    const store = this.#store()
    using _use = store.use()
    yield* scanPages(store.store, prefix, options)
  }
}
