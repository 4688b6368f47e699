/**
 * Provides read access to the owners and their claims, and notifies listeners of changes. It is a part of
 * `pinset-state.ts`, which changes the owners through `owner-writes.ts`.
 */

import { type AbortOptions, FairSlots, threadTurns } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { OwnedChange, OwnedPin, PageOptions, PinsetChange } from '@quorate/ports'
import { decodePin } from '../pins/pin-codec.ts'
import { approximateBytes, RecentList, type Sized } from '../pins/recent-list.ts'
import { keepsAllOf } from '../pins/removed-pin.ts'
import { recordIn } from '../pins/stored-claims.ts'
import { scanPages } from '../store/level-store.ts'
import { OWNED_PREFIX, OWNER_PREFIX, PENDING_PREFIX, PIN_PREFIX, type StateStore } from '../store/state-store.ts'
import {
  decodeOwned,
  listedPin,
  type OwnedContent,
  type OwnedTrashEntry,
  ownedKey,
  ownedPinOf
} from './owned-content.ts'
import type { OwnerChange, OwnerWrites } from './owner-writes.ts'
import { decodeOwner, type StoredOwner } from './stored-owner.ts'

/** Limits on the number and total size of the changes kept in memory, for all owners together. */
const REMEMBERED_CHANGES = 10_000
const REMEMBERED_BYTES = 16 * 1024 * 1024

/** `pending` stops reading records after about this many bytes. */
const PENDING_BYTES = 256 * 1024

/**
 * Maximum number of pages that are read concurrently, for the lists of all owners together. More reads would occupy the
 * thread pool that also writes the log, and the peer would conclude that its disk is slow.
 */
const PAGES_AT_ONCE = 2

type ChangeListener = (change: OwnedChange) => void
type PendingListener = (owner: string, cid: CidString, expireAtMs?: number) => void

export class OwnersState {
  readonly #current: () => StateStore
  /** All owners, by name. The map is updated in place after each batch is written. */
  #owners = new Map<string, StoredOwner>()
  #sortedNames: readonly string[] | undefined
  readonly #withPending = new Set<string>()
  readonly #recent = new RecentList<OwnedChange & Sized & { readonly owner: string }>(
    REMEMBERED_CHANGES,
    REMEMBERED_BYTES
  )
  /**
   * For each owner, `#recent` contains every change after the greater of `#loadedAt` and the owner's entry in
   * `#droppedAt`. Dropped changes are tracked per owner, so that a busy owner does not force the readers of other
   * owners to start over.
   */
  #loadedAt = 0
  readonly #droppedAt = new Map<string, number>()
  readonly #listeners = new Map<string, Set<ChangeListener>>()
  readonly #reads = new FairSlots(PAGES_AT_ONCE, PAGES_AT_ONCE)
  readonly #pendingListeners = new Set<PendingListener>()

  /** @param current - returns the current database. Restoring a snapshot replaces the database */
  constructor(current: () => StateStore) {
    this.#current = current
  }

  /** All owners, by name. The map is updated in place. */
  get all(): ReadonlyMap<string, StoredOwner> {
    return this.#owners
  }

  /** The sorted names of all owners. Returns the same array until an owner is created or removed. */
  names(): readonly string[] {
    this.#sortedNames ??= [...this.#owners.keys()].sort()
    return this.#sortedNames
  }

  /** The names of the owners that have pending pins. */
  withPending(): readonly string[] {
    return [...this.#withPending]
  }

  /** Reads the owner's record of a CID. Returns undefined if there is none. */
  async content(owner: string, cid: CidString): Promise<OwnedContent | undefined> {
    const [record] = await this.#getMany([ownedKey(owner, cid)])
    return record && decodeOwned(record)
  }

  /** Yields pages of all the owner's records, sorted by the bytes of their CIDs. */
  async *contentPages(owner: string, options: PageOptions = {}): AsyncGenerator<readonly OwnedContent[]> {
    for await (const page of this.#scan(OWNED_PREFIX, owner, options)) yield page.map(([, value]) => decodeOwned(value))
  }

  /** Reads the owner's pin of a CID. @returns undefined if the owner has no pin, version or request for the CID */
  async pin(owner: string, cid: CidString): Promise<OwnedPin | undefined> {
    const key = ownedKey(owner, cid)
    const [record] = await this.#getMany([key])
    return record && (await this.#pinsOf([[key, record]]))[0]
  }

  /** Yields the owner's pins, sorted by the bytes of their CIDs. No page is empty. */
  async *pages(owner: string, options: PageOptions = {}): AsyncGenerator<readonly OwnedPin[]> {
    for await (const page of this.#scan(OWNED_PREFIX, owner, options)) {
      const pins = await this.#pinsOf(page)
      if (pins.length > 0) yield pins
    }
  }

  /**
   * Yields the entries of the owner's trash, sorted by the bytes of their CIDs. Entries whose content the owner has
   * pinned again are omitted. No page is empty.
   */
  async *trashPages(owner: string, options: PageOptions = {}): AsyncGenerator<readonly OwnedTrashEntry[]> {
    if (!this.#owners.get(owner)?.trashed) return
    for await (const page of this.contentPages(owner, options)) {
      const entries = page.flatMap((content) => visibleEntry(content) ?? [])
      if (entries.length > 0) yield entries
    }
  }

  /**
   * Returns up to `limit` records of the owner that have a pending request. It uses an index, so it does not read the
   * owner's other records.
   */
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

  /**
   * Yields the records of all owners in which the field `part` is set. Each page belongs to one owner, and no page is
   * empty.
   */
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
   * Calls `listener` with each future change of the owner's pins. If `after` is given, first replays the changes after
   * that log index. If some of those changes have been dropped from memory, the listener first gets a `restored`
   * change.
   *
   * @returns a function that unsubscribes the listener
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

  /**
   * Calls `listener` when a pending pin is added, changed or removed. After a snapshot is restored, it is called with
   * an empty CID for each owner that has pending pins.
   *
   * @returns a function that unsubscribes the listener
   */
  onPending(listener: PendingListener): () => void {
    this.#pendingListeners.add(listener)
    return () => void this.#pendingListeners.delete(listener)
  }

  /** Loads the owners from the database. `state-tables.ts` calls this after the database was opened or restored. */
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

  /**
   * Updates the owners in memory and notifies the listeners. `state-tables.ts` calls this after a batch was written.
   */
  publish({ changed, changes, removed }: Pick<OwnerWrites, 'changed' | 'changes' | 'removed'>): void {
    for (const [name, owner] of changed) {
      if (owner === undefined || !this.#owners.has(name)) this.#sortedNames = undefined
      if (owner === undefined) this.#owners.delete(name)
      else this.#owners.set(name, owner)
      if (owner?.pending) this.#withPending.add(name)
      else this.#withPending.delete(name)
    }
    for (const change of changes) this.#publish(change)
    // A later owner with the same name must not be sent the changes of the removed owner.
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
    // Only pins with allocations need the cluster's shared pin. A pin that is replicated to all peers has none.
    const placed = contents.filter(({ content }) => (listedPin(content)?.replicationFactorMax ?? -1) > 0)
    const values = await this.#getMany(placed.map(({ key }) => PIN_PREFIX + key.slice(key.lastIndexOf('/') + 1)))
    const shared = new Map(placed.map(({ key }, at) => [key, values[at] && decodePin(recordIn(values[at])).pin]))
    return contents.flatMap(({ key, content }) => ownedPinOf(content, shared.get(key)) ?? [])
  }

  async #getMany(keys: string[]): Promise<(Uint8Array | undefined)[]> {
    const store = this.#current()
    using _use = store.use()
    return await store.getMany(keys)
  }

  async *#scan(kind: string, owner: string, { after, signal }: PageOptions): ReturnType<typeof scanPages> {
    const store = this.#current()
    using _use = store.use()
    const pages = scanPages(store.store, `${kind}${owner}/`, { after, signal })
    const next = (): ReturnType<typeof pages.next> =>
      this.#reads.run(owner, () => threadTurns.next().then(() => pages.next()))
    try {
      for (let page = await next(); page.done !== true; page = await next()) yield page.value
    } finally {
      await pages.return(undefined)
    }
  }
}

/** Returns the record's trash entry, unless a pin of the owner already keeps all of that content. */
export const visibleEntry = (content: OwnedContent | undefined): OwnedTrashEntry | undefined =>
  content?.removed !== undefined && !keepsAllOf(listedPin(content), content.removed.pin) ? content.removed : undefined
