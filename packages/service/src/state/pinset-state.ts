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
 * `state-tables.ts` holds the parts that are in memory, and `pin-reader.ts` and `state-view.ts` read the others.
 * `pin-batch.ts` defines the effect of each command, `state-store.ts` handles crashes, `snapshot-format.ts` defines
 * snapshots, and `generations.ts` switches to a restored database. A restored snapshot replaces the whole state. IPFS
 * Cluster merges a snapshot into its state instead (`dsstate.Unmarshal`), which makes deleted pins reappear.
 */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type AbortOptions, Lock } from '@quorate/base'
import { isDamage } from '@quorate/base/disk'
import type { CidString, Pin, PinPage, PinSearch } from '@quorate/client/api'
import type { PageOptions, PinRecord, PinRecordReader, PinsetListener, TrashEntry } from '@quorate/ports'
import { type Command, type StateMachine, type StateSnapshot, StorageFailedError } from '@quorate/raft'
import type { TokenTable } from './access/token-table.ts'
import type { OpResult } from './log/ops.ts'
import { decodeOperation } from './log/read-op.ts'
import type { Series } from './names/series.ts'
import type { StoredNames } from './names/stored-name.ts'
import type { OwnersState } from './owners/owners-state.ts'
import type { ClaimedPin } from './pins/claims.ts'
import { isOuterLineage } from './pins/marks.ts'
import { type Entry, type PinAndEntry, PinReader } from './pins/pin-reader.ts'
import type { StoredPolicy } from './policy/stored-policy.ts'
import { StateTables } from './state-tables.ts'
import { holdStore, type StateView, viewOf } from './state-view.ts'
import { assertSpace } from './store/flush-space.ts'
import { keepAsDamaged, makeCurrent, nextGeneration, openCurrentGeneration } from './store/generations.ts'
import { readKey } from './store/level-store.ts'
import { writeSnapshot } from './store/snapshot-format.ts'
import { fill, recordsOf } from './store/snapshot-records.ts'
import { type OnDamagedTable, StateStore } from './store/state-store.ts'
import type { DenialsState } from './takedown/denials-state.ts'
import { decodeSyncs, type LastSync, syncsKey } from './trees/last-syncs.ts'
import type { LockTable } from './trees/lock-table.ts'
import { decodePurged, purgedKey, type StoredTree, type StoredTrees } from './trees/stored-tree.ts'

export type { PeerRecords } from './state-tables.ts'
export type { StateView } from './state-view.ts'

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
  readonly #tables = new StateTables(() => this.#store)
  readonly #pins = new PinReader(
    () => this.#store,
    () => this.#tables.series()
  )
  readonly peerRecords = this.#tables.peerRecords
  readonly owners = this.#tables.owners
  readonly denials = this.#tables.denials
  readonly #folder: string
  readonly #onChange: PinsetListener
  #store: StateStore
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
    return this.#tables.tokens()
  }

  /**
   * Returns the cluster's own IPNS names with their private keys. Each change produces a new map, in which the
   * unchanged names are still the same objects.
   */
  names(): StoredNames {
    return this.#tables.names()
  }

  /** Returns all series (`series.ts`) by ID. Each change produces a new map. */
  series(): ReadonlyMap<string, Series> {
    return this.#tables.series()
  }

  /** See `log/fence.ts`. */
  fence(): number {
    return this.#tables.fence()
  }

  /** Undefined until the cluster has begun to keep content private. */
  policy(): StoredPolicy | undefined {
    return this.#tables.policy()
  }

  /** Returns the records of all trees by ID. The map is updated in place, and each change produces a new record. */
  trees(): StoredTrees {
    return this.#tables.trees()
  }

  /** Returns the locks of all trees. Only the commands of the log may change them. */
  locks(): LockTable {
    return this.#tables.locks()
  }

  /** Returns the record of the tree with this lineage, if there is such a tree. */
  treeOf(lineage: string): StoredTree | undefined {
    return this.#tables.treeOf(lineage)
  }

  /** Returns the record of the files that were purged from a tree (`purged-files.ts`), if it has one. */
  async purgedFrom(tree: string): Promise<Uint8Array | undefined> {
    const record = await readKey(this.#store.store, purgedKey(tree))
    return record && decodePurged(record).purged
  }

  /** @param destination - the digest of a path in the tree */
  async lastSync(tree: string, destination: string): Promise<LastSync | undefined> {
    const record = await readKey(this.#store.store, syncsKey(tree))
    return record && decodeSyncs(record).syncs.find((one) => one.destination === destination)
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
    return this.#tables.watchNames(listener)
  }

  /** Calls `listener` after each change of `policy`. @returns a function that unsubscribes the listener */
  watchPolicy(listener: () => void): () => void {
    return this.#tables.watchPolicy(listener)
  }

  /** Calls `listener` after each change of the access tokens. @returns a function that unsubscribes the listener */
  watchTokens(listener: () => void): () => void {
    return this.#tables.watchTokens(listener)
  }

  load(): Promise<void> {
    return this.#tables.load()
  }

  // --- PinRecordReader

  get(cid: CidString): Promise<Pin | undefined> {
    return this.#pins.get(cid)
  }

  claims(cid: CidString): Promise<ClaimedPin | undefined> {
    return this.#pins.claims(cid)
  }

  /** Like `list`, but yields each pin with its claims. */
  listClaims(options: AbortOptions = {}): AsyncGenerator<ClaimedPin> {
    return this.#pins.listClaims(options)
  }

  /** Like `get`, but ignores superseded claims. Returns undefined if the pin has only superseded claims. */
  listed(cid: CidString): Promise<Pin | undefined> {
    return this.#pins.listed(cid)
  }

  isHidden(cid: CidString): Promise<boolean> {
    return this.#pins.isHidden(cid)
  }

  /** Yields pages of the pins that have a superseded claim. */
  supersededPages(options: AbortOptions = {}): AsyncGenerator<readonly ClaimedPin[]> {
    return this.#pins.supersededPages(options)
  }

  list(options: AbortOptions = {}): AsyncGenerator<Pin> {
    return this.#pins.list(options)
  }

  pages(options: PageOptions = {}): AsyncGenerator<readonly PinRecord[]> {
    return this.#pins.pages(options)
  }

  /**
   * Yields the encoded pins with their database keys, in the same order as `list`. Each pin is derived without the
   * claims of owners.
   *
   * @param withSuperseded - whether to include superseded claims and the operators' tree. The default is true
   */
  recordsWithoutOwners(options: AbortOptions = {}, withSuperseded = true): AsyncGenerator<Entry> {
    return this.#pins.recordsWithoutOwners(options, withSuperseded)
  }

  async view(): Promise<StateView> {
    return viewOf(await holdStore(this.#store))
  }

  /** Searches the pins by name and metadata. Pins that have only superseded claims are omitted. */
  scan(query: PinSearch, options: AbortOptions = {}): Promise<PinPage> {
    return this.#pins.scan(query, options)
  }

  withEntry(cid: CidString): Promise<PinAndEntry> {
    return this.#pins.withEntry(cid)
  }

  /**
   * Yields all entries of the trash, in the same order as `list`. This includes entries whose CID has been pinned
   * again.
   */
  trashPages(options: PageOptions = {}): AsyncGenerator<readonly TrashEntry[]> {
    return this.#pins.trashPages(options)
  }

  count(): number {
    return this.#store.totals.pinCount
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
    const batch = this.#tables.newBatch()
    await batch.load(store, operations)
    const results = operations.map((operation, position) => batch.apply(commands[position]!.index, operation))
    const { pins, digest } = batch
    await store.write(batch.writes(), { appliedIndex: throughIndex, pinCount: pins.pinCount, digest })
    this.#tables.publish(batch, this.#onChange)
    return results
  }

  async snapshot(): Promise<StateSnapshot> {
    const { store, snapshot, totals, close } = await holdStore(this.#store)
    return {
      index: totals.appliedIndex,
      chunks: (signal: AbortSignal) => writeSnapshot(totals, recordsOf(store, snapshot, signal)),
      close
    }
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
