/**
 * The replicated state of a server, stored in LevelDB. It contains the pinset, the trash, the addresses of the peers,
 * the sessions that detect repeated writes, and the tokens, names, owners, denials and trees. Consensus calls `apply`
 * with committed commands, and the pin tracker receives the resulting changes (step 7 of "The life of a pin" in
 * `docs/design/architecture.md`).
 *
 * The state is a deterministic function of the log: it uses no clock, no network and no randomness. Each call of
 * `apply` writes one LevelDB batch, which also contains the applied index. After a crash, the database therefore holds
 * the state at some earlier index, and the remaining commands are replayed from the log. `apply` does not sync to disk.
 * `flush` does, and returns the index up to which the log may be compacted.
 *
 * `pin-batch.ts` defines the effect of each command, `state-store.ts` handles crashes, `snapshot-format.ts` defines
 * snapshots, and `generations.ts` switches to a restored database. A restored snapshot replaces the whole state. IPFS
 * Cluster merges a snapshot into its state instead (`dsstate.Unmarshal`), which makes deleted pins reappear.
 */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type AbortOptions, Lock, orUndefined } from '@quorate/base'
import { assertFree, isDamage, spaceOf } from '@quorate/base/disk'
import type { CidString, PeerIdString, Pin, PinPage, PinSearch } from '@quorate/client/api'
import type { PageOptions, PinRecord, PinRecordReader, PinsetListener, PinsetView, TrashEntry } from '@quorate/ports'
import { type Command, SessionTable, type StateMachine, type StateSnapshot, StorageFailedError } from '@quorate/raft'
import { decodeTokenRecord } from './access/access-token.ts'
import { decodePeerRecord, type PeerRecord } from './access/peer-record.ts'
import { TokenTable } from './access/token-table.ts'
import { decodeFence, FENCE_KEY } from './log/fence.ts'
import type { OpResult } from './log/ops.ts'
import { PinBatch } from './log/pin-batch.ts'
import { decodeOperation } from './log/read-op.ts'
import { decodeSeries, type Series } from './names/series.ts'
import { decodeName, type StoredNames } from './names/stored-name.ts'
import { decodeOwned, type OwnedContent } from './owners/owned-content.ts'
import { OwnersState } from './owners/owners-state.ts'
import type { ClaimedPin } from './pins/claims.ts'
import { isOuterLineage, lineageFor } from './pins/marks.ts'
import { cidToBytes, decodePin, idOfCid } from './pins/pin-codec.ts'
import { scanPins } from './pins/pin-scan.ts'
import { pinKey, trashKey } from './pins/pin-writes.ts'
import { decodeEntry } from './pins/removed-pin.ts'
import {
  decodeClaims,
  hasSuperseded,
  isHidden,
  listedRecordIn,
  recordIn,
  recordWithoutOwners
} from './pins/stored-claims.ts'
import { keepAsDamaged, makeCurrent, nextGeneration, openCurrentGeneration } from './store/generations.ts'
import { readKey, scan, scanPages } from './store/level-store.ts'
import { writeSnapshot } from './store/snapshot-format.ts'
import { fill, recordsOf } from './store/snapshot-records.ts'
import {
  NAME_PREFIX,
  type OnDamagedTable,
  OWNED_PREFIX,
  PEER_PREFIX,
  PIN_PREFIX,
  SERIES_PREFIX,
  SESSION_PREFIX,
  StateStore,
  SUPERSEDED_PREFIX,
  TOKEN_PREFIX,
  TRASH_PREFIX,
  TREE_PREFIX
} from './store/state-store.ts'
import { DenialsState } from './takedown/denials-state.ts'
import { decodePurged, decodeTree, purgedKey, type StoredTree, type StoredTrees } from './trees/stored-tree.ts'

/** The replicated records of the members, with the name and addresses that each member has published. */
export interface PeerRecords {
  /** Returns all records, sorted by peer ID. It returns the same array until a record changes. */
  list(): readonly PeerRecord[]
  get(peer: PeerIdString): PeerRecord | undefined
}

/** The pin of a CID and its trash entry. Either may be missing. */
export interface PinAndEntry {
  readonly pin: Pin | undefined
  readonly entry: TrashEntry | undefined
}

/** A consistent view of the pinset and of the owners' records at one log index. */
export interface StateView extends PinsetView {
  /**
   * Like `pages`, but each pin is derived without the claims of owners and trees. Pins that have no other claims are
   * omitted, so a page may be empty.
   */
  pagesWithoutOwners(options?: AbortOptions): AsyncIterable<readonly PinRecord[]>
  /** Yields the records of all owners, sorted by owner and then by CID. */
  ownedPages(options?: AbortOptions): AsyncIterable<readonly OwnedContent[]>
  treePages(options?: AbortOptions): AsyncIterable<readonly StoredTree[]>
}

/** The state without the methods that only this file may call. */
export interface PinsetState extends Omit<LevelPinsetState, 'load' | 'owners' | 'denials'> {
  readonly owners: Omit<OwnersState, 'load' | 'publish'>
  readonly denials: Omit<DenialsState, 'load' | 'publish'>
}

export interface PinsetStateInit {
  /** The folder for the exclusive use of the state. It is created if it does not exist. */
  readonly folder: string
  /**
   * Called for each change of the pinset, in log order, after the batch with that change was written. Must not throw.
   */
  readonly onChange?: PinsetListener
  /**
   * Called if a table file of the database has a wrong checksum. Without this callback, the checksums are not verified
   * at all. Offline commands omit the callback, so that they can salvage what is left of a damaged state.
   */
  readonly onDamagedTable?: OnDamagedTable | undefined
}

/**
 * Opens the state in a folder, or creates it.
 * @throws {NewerFormatError} if a newer release has written it
 * @throws {Error} if another process uses it, or on a system error
 */
export async function openPinsetState(init: PinsetStateInit): Promise<PinsetState> {
  const { folder, onChange = () => {}, onDamagedTable } = init
  const name = await openCurrentGeneration(folder)
  const state = await openGeneration({ folder, name, discarded: false, onChange, onDamagedTable })
  if (state !== undefined) return state
  const next = await nextGeneration(folder, name)
  const empty = await openGeneration({ folder, name: next, discarded: true, onChange })
  if (empty === undefined) throw new Error(`cannot open the state: ${join(folder, next)} is not empty`)
  await makeCurrent(folder, next)
  await keepAsDamaged(folder, name)
  return empty
}

interface Generation extends PinsetStateInit {
  readonly onChange: PinsetListener
  readonly name: string
  readonly discarded: boolean
}

/**
 * Opens one generation of the state, which is one database in its own subfolder. Returns undefined if the database is
 * damaged, or has lost a batch of writes.
 */
async function openGeneration({
  folder,
  name,
  discarded,
  onChange,
  onDamagedTable
}: Generation): Promise<LevelPinsetState | undefined> {
  const store = await StateStore.open(join(folder, name), name, onDamagedTable)
  if (store === undefined) return undefined
  const state = new LevelPinsetState(folder, store, discarded, onChange)
  try {
    await state.load()
    return state
  } catch (error) {
    await store.close()
    if (isDamage(error)) return undefined
    throw error
  }
}

class LevelPinsetState implements Required<StateMachine<OpResult>>, PinRecordReader, AsyncDisposable {
  /**
   * True if the state on disk was found damaged, for example after a power loss, and was discarded. The new state
   * starts empty at index 0. It is rebuilt from the log and the newest snapshot, which comes from another peer if
   * necessary. The damaged database is kept in the folder `damaged`.
   */
  readonly discarded: boolean
  readonly peerRecords: PeerRecords = { list: () => this.#listPeers(), get: (peer) => this.#peers.get(peer) }
  readonly owners = new OwnersState(() => this.#store)
  readonly denials = new DenialsState(() => this.#store)
  readonly #folder: string
  readonly #onChange: PinsetListener
  #store: StateStore
  /** All peer records, cached in memory because every dial reads them. There are at most a few hundred. */
  #peers = new Map<PeerIdString, PeerRecord>()
  #sortedPeers: { readonly of: ReadonlyMap<PeerIdString, PeerRecord>; readonly list: readonly PeerRecord[] } | undefined
  #tokens = TokenTable.empty
  #names: StoredNames = new Map()
  #series: ReadonlyMap<string, Series> = new Map()
  #fence: Uint8Array | undefined
  #trees = new Map<string, StoredTree>()
  /** The ID of each tree, by the lineage of its root. */
  #lineages = new Map<string, string>()
  readonly #nameListeners = new Set<() => void>()
  readonly #tokenListeners = new Set<() => void>()
  /**
   * The sessions that detect repeated writes, cached in memory. `apply` changes this table before it writes the batch,
   * so the table is ahead of the database if the write fails. That is safe, because the state is not used again after a
   * failed write.
   */
  #sessions = new SessionTable()
  /** Runs `apply`, `flush`, `restore` and `close` one at a time. */
  readonly #lock = new Lock()

  constructor(folder: string, store: StateStore, discarded: boolean, onChange: PinsetListener) {
    this.#folder = folder
    this.#store = store
    this.discarded = discarded
    this.#onChange = onChange
  }

  /** Returns the access tokens and upload URLs. Each change produces a new table. */
  tokens(): TokenTable {
    return this.#tokens
  }

  /**
   * Returns the cluster's own IPNS names with their private keys. Each change produces a new map, in which the
   * unchanged names are still the same objects.
   */
  names(): StoredNames {
    return this.#names
  }

  /** Returns all series (`series.ts`) by ID. Each change produces a new map. */
  series(): ReadonlyMap<string, Series> {
    return this.#series
  }

  /** See `log/fence.ts`. */
  fence(): number {
    return decodeFence(this.#fence)
  }

  /** Returns the records of all trees by ID. The map is updated in place, and each change produces a new record. */
  trees(): StoredTrees {
    return this.#trees
  }

  /** Returns the record of the tree with this lineage, if there is such a tree. */
  treeOf(lineage: string): StoredTree | undefined {
    const id = this.#lineages.get(lineage.replace(/^outer/, 'files'))
    return id === undefined ? undefined : this.#trees.get(id)
  }

  /** Returns the record of the files that were purged from a tree (`purged-files.ts`), if it has one. */
  async purgedFrom(tree: string): Promise<Uint8Array | undefined> {
    const record = await readKey(this.#store.store, purgedKey(tree))
    return record && decodePurged(record).purged
  }

  /** Returns the pin of the current root of the tree with this lineage (`marks.ts`), if there is such a tree. */
  async latestRoot(lineage: string): Promise<Pin | undefined> {
    for (;;) {
      const version = this.treeOf(lineage)?.current
      if (version === undefined) return undefined
      const pin = await this.get((isOuterLineage(lineage) && version.outer) || version.root)
      if (pin !== undefined) return pin
      // A batch that replaces this root is being applied. The record of the tree changes when it has finished.
      await this.#lock.run(async () => undefined)
      if (this.treeOf(lineage)?.current === version) return undefined
    }
  }

  /**
   * Calls `listener` after each change of the names. The listener must not throw.
   *
   * @returns a function that unsubscribes the listener
   */
  watchNames(listener: () => void): () => void {
    this.#nameListeners.add(listener)
    return () => void this.#nameListeners.delete(listener)
  }

  /** Calls `listener` after each change of the access tokens. @returns a function that unsubscribes the listener */
  watchTokens(listener: () => void): () => void {
    this.#tokenListeners.add(listener)
    return () => void this.#tokenListeners.delete(listener)
  }

  #setTokens(tokens: TokenTable): void {
    if (tokens === this.#tokens) return
    this.#tokens = tokens
    for (const listener of this.#tokenListeners) listener()
  }

  #setNames(names: StoredNames): void {
    if (names === this.#names) return
    this.#names = names
    for (const listener of this.#nameListeners) listener()
  }

  /** Loads the peer records, tokens, names, owners, denials and sessions into memory. */
  async load(): Promise<void> {
    const readAll = <T>(prefix: string, decode: (value: Uint8Array) => T): Promise<T[]> =>
      Array.fromAsync(scan(this.#store.store, prefix), ([, value]) => decode(value))
    const peers = await readAll(PEER_PREFIX, decodePeerRecord)
    this.#peers = new Map(peers.map((record) => [record.peerId, record]))
    this.#setTokens(TokenTable.of(await readAll(TOKEN_PREFIX, decodeTokenRecord)))
    const names = await readAll(NAME_PREFIX, decodeName)
    const series = await readAll(SERIES_PREFIX, decodeSeries)
    this.#series = new Map(series.map((one) => [one.id, one]))
    this.#fence = await readKey(this.#store.store, FENCE_KEY)
    const trees = await readAll(TREE_PREFIX, decodeTree)
    this.#trees = new Map(trees.map((tree) => [tree.id, tree]))
    this.#lineages = new Map(trees.map(({ id }) => [lineageFor(id, false), id]))
    this.#setNames(new Map(names.map((name) => [name.id, name])))
    await this.owners.load()
    await this.denials.load(this.#store)
    this.#sessions = await SessionTable.fromRows(sessionRows(this.#store))
  }

  // --- PinRecordReader

  async get(cid: CidString): Promise<Pin | undefined> {
    const stored = await this.#stored(cid)
    return stored && decodePin(recordIn(stored)).pin
  }

  async claims(cid: CidString): Promise<ClaimedPin | undefined> {
    const stored = await this.#stored(cid)
    return stored && decodeClaims(stored, this.#series)
  }

  /** Like `list`, but yields each pin with its claims. */
  async *listClaims(options: AbortOptions = {}): AsyncGenerator<ClaimedPin> {
    for await (const page of this.#storedPages(PIN_PREFIX, options))
      for (const [, stored] of page) yield decodeClaims(stored, this.#series)
  }

  /** Like `get`, but ignores superseded claims. Returns undefined if the pin has only superseded claims. */
  async listed(cid: CidString): Promise<Pin | undefined> {
    const stored = await this.#stored(cid)
    const record = stored && listedRecordIn(stored)
    return record && decodePin(record).pin
  }

  async isHidden(cid: CidString): Promise<boolean> {
    return isHidden(await this.#stored(cid))
  }

  /** Yields pages of the pins that have a superseded claim. */
  async *supersededPages(options: AbortOptions = {}): AsyncGenerator<readonly ClaimedPin[]> {
    const store = this.#store
    using _use = store.use()
    for await (const page of scanPages(store.store, SUPERSEDED_PREFIX, options)) {
      const values = await store.getMany(page.map(([key]) => PIN_PREFIX + key.slice(SUPERSEDED_PREFIX.length)))
      yield values.flatMap((stored) => (hasSuperseded(stored) ? decodeClaims(stored!, this.#series) : []))
    }
  }

  async #stored(cid: CidString): Promise<Uint8Array | undefined> {
    const key = orUndefined(() => pinKey(cidToBytes(cid)))
    if (key === undefined) return undefined
    using _use = this.#store.use()
    return await this.#store.get(key)
  }

  async *list(options: AbortOptions = {}): AsyncGenerator<Pin> {
    for await (const page of this.#pages(options)) for (const [, record] of page) yield decodePin(record).pin
  }

  async *pages(options: PageOptions = {}): AsyncGenerator<readonly PinRecord[]> {
    for await (const page of this.#pages(options)) yield page.map(toRecord)
  }

  /**
   * Yields the encoded pins with their database keys, in the same order as `list`. Each pin is derived without the
   * claims of owners.
   *
   * @param withSuperseded - whether to include superseded claims and the operators' tree. The default is true
   */
  async *recordsWithoutOwners(options: AbortOptions = {}, withSuperseded = true): AsyncGenerator<Entry> {
    for await (const page of this.#storedPages(PIN_PREFIX, options))
      for (const [key, stored] of page) {
        const record = recordWithoutOwners(stored, withSuperseded)
        if (record !== undefined) yield [key, record]
      }
  }

  async view(): Promise<StateView> {
    const { store, snapshot, totals, close } = await this.#view()
    async function* read<T>(prefix: string, options: PageOptions | undefined, convert: (page: Entry[]) => T[]) {
      for await (const page of scanPages(store.store, prefix, { ...options, snapshot })) yield convert(page)
    }
    return {
      index: totals.appliedIndex,
      pages: (options) => read(PIN_PREFIX, options, (page) => page.map(toRecord)),
      pagesWithoutOwners: (options) => read(PIN_PREFIX, options, (page) => page.flatMap(toRecordWithoutOwners)),
      ownedPages: (options) => read(OWNED_PREFIX, options, (page) => page.map(([, value]) => decodeOwned(value))),
      treePages: (options) => read(TREE_PREFIX, options, (page) => page.map(([, value]) => decodeTree(value))),
      close
    }
  }

  /** Searches the pins by name and metadata. Pins that have only superseded claims are omitted. */
  async scan(query: PinSearch, options: AbortOptions = {}): Promise<PinPage> {
    const after = query.after === undefined ? undefined : idOfCid(cidToBytes(query.after))
    return await scanPins(this.#pages({ ...options, after }, false), query)
  }

  async withEntry(cid: CidString): Promise<PinAndEntry> {
    const cidBytes = cidToBytes(cid)
    using _use = this.#store.use()
    // Read the pin first and the trash entry second, because the pin may be removed between the two reads. In the
    // opposite order, the first read could come before the removal and the second after it, and neither would find
    // anything.
    const [record, entry] = await this.#store.getMany([pinKey(cidBytes), trashKey(cidBytes)])
    return { pin: record && decodePin(recordIn(record)).pin, entry: entry && decodeEntry(entry) }
  }

  /**
   * Yields all entries of the trash, in the same order as `list`. This includes entries whose CID has been pinned
   * again.
   */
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
    const store = this.#store
    using _use = store.use()
    yield* scanPages(store.store, prefix, options)
  }

  count(): number {
    return this.#store.totals.pinCount
  }

  #listPeers(): readonly PeerRecord[] {
    const peers = this.#peers
    if (this.#sortedPeers?.of !== peers) {
      const list = [...peers.values()].sort((a, b) => (a.peerId < b.peerId ? -1 : a.peerId > b.peerId ? 1 : 0))
      this.#sortedPeers = { of: peers, list }
    }
    return this.#sortedPeers.list
  }

  // --- StateMachine

  appliedIndex(): number {
    return this.#store.totals.appliedIndex
  }

  digest(): number | undefined {
    return this.#store.totals.digest
  }

  apply(commands: readonly Command[], throughIndex: number): Promise<readonly OpResult[]> {
    return this.#lock.run(() => this.#apply(commands, throughIndex))
  }

  flush(): Promise<number> {
    return this.#lock.run(async () => {
      assertSpace(this.#folder)
      return await this.#store.flush()
    })
  }

  async #apply(commands: readonly Command[], throughIndex: number): Promise<readonly OpResult[]> {
    const store = this.#store
    const { appliedIndex } = store.totals
    const first = commands[0]?.index ?? throughIndex
    if (first <= appliedIndex || throughIndex <= appliedIndex) {
      throw new Error(`cannot apply ${first} to ${throughIndex}: the state is at index ${appliedIndex}`)
    }
    const operations = commands.map((command) => decodeOperation(command.payload))
    const batch = new PinBatch(
      store.totals,
      this.#peers,
      this.#tokens,
      this.#sessions,
      this.#names,
      this.#series,
      this.owners.all,
      this.denials.all,
      this.#trees,
      this.#fence
    )
    await batch.load(store, operations)
    const results = operations.map((operation, position) => batch.apply(commands[position]!.index, operation))
    const { pins, digest } = batch
    await store.write(batch.writes(), { appliedIndex: throughIndex, pinCount: pins.pinCount, digest })
    this.#peers = batch.peers
    this.#fence = batch.fence
    this.#setTokens(batch.tokens)
    this.#series = pins.series
    for (const [id, tree] of pins.trees.changed) {
      if (tree === undefined) this.#lineages.delete(lineageFor(id, false))
      else if (!this.#trees.has(id)) this.#lineages.set(lineageFor(id, false), id)
      if (tree === undefined) this.#trees.delete(id)
      else this.#trees.set(id, tree)
    }
    this.#setNames(batch.names)
    this.denials.publish(batch.denials.all)
    for (const { change, index } of pins.changes) this.#onChange(change, index)
    this.owners.publish(pins.owners)
    return results
  }

  async snapshot(): Promise<StateSnapshot> {
    const { store, snapshot, totals, close } = await this.#view()
    return {
      index: totals.appliedIndex,
      chunks: (signal: AbortSignal) => writeSnapshot(totals, recordsOf(store, snapshot, signal)),
      close
    }
  }

  async #view() {
    const store = this.#store
    await using held = new AsyncDisposableStack()
    held.use(store.use())
    const { snapshot, totals } = await store.view()
    held.defer(() => snapshot.close())
    const kept = held.move()
    return { store, snapshot, totals, close: () => kept.disposeAsync() }
  }

  restore(index: number, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    return this.#lock
      .run(() => this.#restore(index, chunks))
      .catch((error: unknown) => {
        throw isOfDatabase(error) ? new StorageFailedError('cannot restore the state', error) : error
      })
  }

  async #restore(index: number, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const old = this.#store
    const name = await nextGeneration(this.#folder, old.name)
    let fresh: StateStore | undefined
    try {
      await StateStore.fill(join(this.#folder, name), (store) => fill(store, index, chunks))
      fresh = await StateStore.open(join(this.#folder, name), name)
      if (fresh === undefined) throw new Error(`cannot restore the state: ${join(this.#folder, name)} is damaged`)
      await makeCurrent(this.#folder, name)
    } catch (error) {
      await fresh?.close()
      await rm(join(this.#folder, name), { recursive: true, force: true })
      throw error
    }
    this.#store = fresh
    await this.load()
    // Close and delete the old database once its readers have finished, without making consensus wait. Any files that
    // remain are deleted at the next start.
    void old
      .retire()
      .then(() => rm(join(this.#folder, old.name), { recursive: true, force: true }))
      .catch(() => {})
    this.#onChange({ type: 'restored' }, index)
  }

  /**
   * Discards the state by switching to an empty database, which takes effect at the next start. Until then, reads use
   * the old database.
   */
  discard(): Promise<void> {
    return this.#lock.run(async () => {
      const name = await nextGeneration(this.#folder, this.#store.name)
      const fresh = await StateStore.open(join(this.#folder, name), name)
      await fresh?.close()
      await makeCurrent(this.#folder, name)
    })
  }

  /** Flushes and closes the state. Lists that are still being read fail. */
  close(): Promise<void> {
    return this.#lock.run(async () => {
      try {
        await this.#store.flush()
      } finally {
        await this.#store.close()
      }
    })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

type Entry = [key: string, record: Uint8Array]

const toRecord = ([key, stored]: Entry): PinRecord => ({ id: key.slice(PIN_PREFIX.length), record: recordIn(stored) })

function toRecordWithoutOwners([key, stored]: Entry): PinRecord | [] {
  const record = recordWithoutOwners(stored, true, false)
  return record === undefined ? [] : { id: key.slice(PIN_PREFIX.length), record }
}

async function* sessionRows(store: StateStore): AsyncGenerator<{ key: string; value: Uint8Array }> {
  for await (const [key, value] of scan(store.store, SESSION_PREFIX)) {
    yield { key: key.slice(SESSION_PREFIX.length), value }
  }
}

/**
 * The free disk space that a flush requires. A flush writes LevelDB's write buffer to a table file, so this must exceed
 * the size of that buffer.
 */
const FLUSH_BYTES = 20 * 1024 * 1024
/**
 * On a small volume, a flush requires only this fraction of the volume to be free, instead of `FLUSH_BYTES`. The
 * fraction is smaller than the disk reserve of consensus (`disk-reserve.ts` of `@quorate/base`).
 */
const FLUSH_PART = 1 / 32

/**
 * Checks that the disk has enough free space for a flush. If LevelDB runs out of space while it writes a table, it
 * rejects all writes until it is opened again.
 *
 * @throws {Error} with the code `ENOSPC` if too little space is free
 */
function assertSpace(folder: string): void {
  assertFree(folder, Math.min(FLUSH_BYTES, Math.floor((spaceOf(folder)?.totalBytes ?? 0) * FLUSH_PART)))
}

/**
 * Whether an error comes from LevelDB. `restore` reports such an error as a `StorageFailedError`. This tells consensus
 * that the local database has failed and the snapshot is not at fault, so that consensus keeps the snapshot.
 */
function isOfDatabase(error: unknown): boolean {
  return (
    error instanceof Error &&
    (('code' in error && String(error.code).startsWith('LEVEL_')) || isOfDatabase(error.cause))
  )
}
