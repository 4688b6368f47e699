/** Reads the owners and their claims, and publishes their changes. A part of `pinset-state.ts`, which applies the commands (`owner-writes.ts`). */

import { type AbortOptions, Semaphore, threadTurns } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { OwnedChange, OwnedPin, PageOptions, PinsetChange } from '@quorate/ports'
import { scanPages } from './level-store.ts'
import {
  decodeOwned,
  listedPin,
  type OwnedContent,
  type OwnedTrashEntry,
  ownedKey,
  ownedPinOf
} from './owned-content.ts'
import type { OwnerChange, OwnerWrites } from './owner-writes.ts'
import { decodePin } from './pin-codec.ts'
import { approximateBytes, RecentList, type Sized } from './recent-list.ts'
import { keepsAllOf } from './removed-pin.ts'
import { OWNED_PREFIX, OWNER_PREFIX, PENDING_PREFIX, PIN_PREFIX, type StateStore } from './state-store.ts'
import { recordIn } from './stored-claims.ts'
import { decodeOwner, type StoredOwner } from './stored-owner.ts'

/** Limits of the changes that are kept in memory, for all owners together. */
const REMEMBERED_CHANGES = 10_000
const REMEMBERED_BYTES = 16 * 1024 * 1024

/** A list of pending pins ends after about this many bytes. */
const PENDING_BYTES = 256 * 1024

/** Of all lists of owners. More would fill the threads that also write the log, and the peer would take its disk for slow. */
const PAGES_AT_ONCE = 2

type ChangeListener = (change: OwnedChange) => void
type PendingListener = (owner: string, cid: CidString, expireAtMs?: number) => void

export class OwnersState {
  readonly #current: () => StateStore
  /** Changed in place, after each batch is written. */
  #owners = new Map<string, StoredOwner>()
  #sortedNames: readonly string[] | undefined
  readonly #withPending = new Set<string>()
  readonly #recent = new RecentList<OwnedChange & Sized & { readonly owner: string }>(
    REMEMBERED_CHANGES,
    REMEMBERED_BYTES
  )
  /** `#recent` has every change of an owner after both of these indexes. So a busy owner does not interrupt the readers of the others. */
  #loadedAt = 0
  readonly #droppedAt = new Map<string, number>()
  readonly #listeners = new Map<string, Set<ChangeListener>>()
  readonly #reads = new Semaphore(PAGES_AT_ONCE)
  readonly #pendingListeners = new Set<PendingListener>()

  /** @param current - the database, which a restore replaces */
  constructor(current: () => StateStore) {
    this.#current = current
  }

  /** By name. The map changes in place. */
  get all(): ReadonlyMap<string, StoredOwner> {
    return this.#owners
  }

  /** Sorted. The same array until an owner is created or removed. */
  names(): readonly string[] {
    this.#sortedNames ??= [...this.#owners.keys()].sort()
    return this.#sortedNames
  }

  /** The owners that have pending pins. */
  withPending(): readonly string[] {
    return [...this.#withPending]
  }

  /** All that the owner has of a CID. */
  async content(owner: string, cid: CidString): Promise<OwnedContent | undefined> {
    const [record] = await this.#getMany([ownedKey(owner, cid)])
    return record && decodeOwned(record)
  }

  /** The same for all its CIDs, in the order of their bytes. */
  async *contentPages(owner: string, options: PageOptions = {}): AsyncGenerator<readonly OwnedContent[]> {
    for await (const page of this.#scan(OWNED_PREFIX, owner, options)) yield page.map(([, value]) => decodeOwned(value))
  }

  /** @returns undefined unless the owner has a pin or a version of it */
  async pin(owner: string, cid: CidString): Promise<OwnedPin | undefined> {
    const key = ownedKey(owner, cid)
    const [record] = await this.#getMany([key])
    return record && (await this.#pinsOf([[key, record]]))[0]
  }

  /** In the order of the CIDs' bytes. No page is empty. */
  async *pages(owner: string, options: PageOptions = {}): AsyncGenerator<readonly OwnedPin[]> {
    for await (const page of this.#scan(OWNED_PREFIX, owner, options)) {
      const pins = await this.#pinsOf(page)
      if (pins.length > 0) yield pins
    }
  }

  /** The entries of its trash that no pin of the owner hides, in the same order. No page is empty. */
  async *trashPages(owner: string, options: PageOptions = {}): AsyncGenerator<readonly OwnedTrashEntry[]> {
    if (!this.#owners.get(owner)?.trashed) return
    for await (const page of this.contentPages(owner, options)) {
      const entries = page.flatMap((content) => visibleEntry(content) ?? [])
      if (entries.length > 0) yield entries
    }
  }

  /** Some of the CIDs whose `request` is pending, without reading the owner's other claims. */
  async pending(owner: string, limit: number, options: AbortOptions = {}): Promise<readonly OwnedContent[]> {
    const keys: string[] = []
    for await (const page of this.#scan(PENDING_PREFIX, owner, options)) {
      for (const [key] of page) keys.push(OWNED_PREFIX + key.slice(PENDING_PREFIX.length))
      if (keys.length >= limit) break
    }
    keys.splice(limit)
    const found: OwnedContent[] = []
    for (let [bytes, count] = [0, 8]; keys.length > 0 && bytes < PENDING_BYTES; count = Math.min(2 * count, 64)) {
      for (const record of await this.#getMany(keys.splice(0, count))) {
        bytes += record?.length ?? 0
        if (record !== undefined) found.push(decodeOwned(record))
      }
    }
    return found.filter(({ request }) => request?.error === '')
  }

  /** The records of all owners that have such a part. A page is of one owner, and is not empty. */
  async *having(
    part: 'request' | 'removed' | 'left',
    options: AbortOptions = {}
  ): AsyncGenerator<readonly OwnedContent[]> {
    for (const name of this.names()) {
      const { pending = 0, failed = 0, trashed = 0, leftovers = 0 } = this.#owners.get(name) ?? {}
      if ({ request: pending + failed, removed: trashed, left: leftovers }[part] === 0) continue
      for await (const page of this.contentPages(name, options)) {
        const found = page.filter((content) => content[part] !== undefined)
        if (found.length > 0) yield found
      }
    }
  }

  /**
   * Calls `listener` with each change of the owner's pins, from now on or after a log index. If some are no longer in memory, the first call is `restored`.
   *
   * @returns stops the calls
   */
  follow(owner: string, listener: ChangeListener, after?: number): () => void {
    if (after !== undefined) {
      const completeAfter = Math.max(this.#loadedAt, this.#droppedAt.get(owner) ?? 0)
      if (after < completeAfter) listener({ change: { type: 'restored' }, index: completeAfter })
      for (const { owner: of, change, index } of this.#recent.items)
        if (of === owner && index > Math.max(after, completeAfter)) listener({ change, index })
    }
    const listeners = this.#listeners.get(owner) ?? new Set()
    this.#listeners.set(owner, listeners.add(listener))
    return () => {
      if (listeners.delete(listener) && listeners.size === 0) this.#listeners.delete(owner)
    }
  }

  /** @param listener - is called when a pending pin is added, changed or removed. After a restore, the CID is empty @returns stops the calls */
  onPending(listener: PendingListener): () => void {
    this.#pendingListeners.add(listener)
    return () => void this.#pendingListeners.delete(listener)
  }

  /** For `pinset-state.ts`: the database is new. */
  async load(): Promise<void> {
    const { store, totals } = this.#current()
    const owners = new Map<string, StoredOwner>()
    for await (const page of scanPages(store, OWNER_PREFIX))
      for (const owner of page.map(([, value]) => decodeOwner(value))) owners.set(owner.name, owner)
    this.#owners = owners
    this.#sortedNames = undefined
    this.#withPending.clear()
    for (const { name, pending } of owners.values()) if (pending > 0) this.#withPending.add(name)
    this.#recent.clear()
    this.#droppedAt.clear()
    this.#loadedAt = totals.appliedIndex
    for (const listeners of this.#listeners.values())
      for (const listener of listeners) listener({ change: { type: 'restored' }, index: this.#loadedAt })
    for (const owner of this.#withPending) for (const listener of this.#pendingListeners) listener(owner, '')
  }

  /** For `pinset-state.ts`: a batch is written. */
  publish({ changed, changes, removed }: Pick<OwnerWrites, 'changed' | 'changes' | 'removed'>): void {
    for (const [name, owner] of changed) {
      if (owner === undefined || !this.#owners.has(name)) this.#sortedNames = undefined
      if (owner === undefined) this.#owners.delete(name)
      else this.#owners.set(name, owner)
      if (owner?.pending) this.#withPending.add(name)
      else this.#withPending.delete(name)
    }
    for (const change of changes) this.#publish(change)
    // A later owner of the same name must not get these changes.
    for (const [name, index] of removed) this.#droppedAt.set(name, Math.max(index, this.#droppedAt.get(name) ?? 0))
  }

  #publish({ owner, cid, before, after, index }: OwnerChange): void {
    const change: PinsetChange =
      after === undefined
        ? { type: 'unpin', cid, pin: before!.pin }
        : { type: 'pin', pin: after.pin, ...(before && { before: before.pin }) }
    for (const dropped of this.#recent.push({ owner, change, index, bytes: approximateBytes(change) }))
      this.#droppedAt.set(dropped.owner, Math.max(dropped.index, this.#droppedAt.get(dropped.owner) ?? 0))
    for (const listener of this.#listeners.get(owner) ?? []) listener({ change, index })
    if (before?.state === 'pending' || after?.state === 'pending')
      for (const listener of this.#pendingListeners) listener(owner, cid, after?.pin.expireAtMs)
  }

  async #pinsOf(page: readonly (readonly [key: string, value: Uint8Array])[]): Promise<OwnedPin[]> {
    const contents = page.map(([key, value]) => ({ key, content: decodeOwned(value) }))
    // A pin that all peers hold has no allocations to look up.
    const placed = contents.filter(({ content }) => (listedPin(content)?.replicationFactorMax ?? -1) > 0)
    const values = await this.#getMany(placed.map(({ key }) => PIN_PREFIX + key.slice(key.lastIndexOf('/') + 1)))
    const shared = new Map(placed.map(({ key }, at) => [key, values[at] && decodePin(recordIn(values[at])).pin]))
    return contents.flatMap(({ key, content }) => ownedPinOf(content, shared.get(key)) ?? [])
  }

  async #getMany(keys: string[]): Promise<(Uint8Array | undefined)[]> {
    const store = this.#current()
    const done = store.use()
    try {
      return await store.getMany(keys)
    } finally {
      done()
    }
  }

  async *#scan(kind: string, owner: string, { after, signal }: PageOptions): ReturnType<typeof scanPages> {
    const store = this.#current()
    const done = store.use()
    const prefix = `${kind}${owner}/`
    const pages = scanPages(store.store, prefix, { ...(signal && { signal }), ...(after && { after: prefix + after }) })
    const next = (): ReturnType<typeof pages.next> => this.#reads.run(() => threadTurns.next().then(() => pages.next()))
    try {
      for (let page = await next(); page.done !== true; page = await next()) yield page.value
    } finally {
      await pages.return(undefined).finally(done)
    }
  }
}

/** The entry of the trash, unless a pin of the owner keeps as much. */
export const visibleEntry = (content: OwnedContent | undefined): OwnedTrashEntry | undefined =>
  content?.removed !== undefined && !keepsAllOf(listedPin(content), content.removed.pin) ? content.removed : undefined
