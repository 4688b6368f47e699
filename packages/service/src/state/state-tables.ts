/**
 * The parts of the replicated state that are also kept in memory: everything but the pins and the trash.
 * `pinset-state.ts` loads them from the database, and updates them after it has written a batch.
 */

import type { PeerIdString } from '@quorate/client/api'
import type { PinsetListener } from '@quorate/ports'
import { SessionTable } from '@quorate/raft'
import { decodeTokenRecord } from './access/access-token.ts'
import { decodePeerRecord, type PeerRecord } from './access/peer-record.ts'
import { TokenTable } from './access/token-table.ts'
import { decodeFence, FENCE_KEY } from './log/fence.ts'
import { PinBatch } from './log/pin-batch.ts'
import { decodeSeries, type Series } from './names/series.ts'
import { decodeName, type StoredNames } from './names/stored-name.ts'
import { OwnersState } from './owners/owners-state.ts'
import { lineageFor } from './pins/marks.ts'
import { decodePolicy, POLICY_KEY, type StoredPolicy } from './policy/stored-policy.ts'
import { readKey, scan } from './store/level-store.ts'
import {
  LOCKS_PREFIX,
  NAME_PREFIX,
  PEER_PREFIX,
  SERIES_PREFIX,
  SESSION_PREFIX,
  type StateStore,
  TOKEN_PREFIX,
  TREE_PREFIX
} from './store/state-store.ts'
import { DenialsState } from './takedown/denials-state.ts'
import { decodeLocks } from './trees/lock-ops.ts'
import { LockTable } from './trees/lock-table.ts'
import { decodeTree, type StoredTree, type StoredTrees } from './trees/stored-tree.ts'

/** The replicated records of the members, with the name and addresses that each member has published. */
export interface PeerRecords {
  /** Returns all records, sorted by peer ID. It returns the same array until a record changes. */
  list(): readonly PeerRecord[]
  get(peer: PeerIdString): PeerRecord | undefined
}

export class StateTables {
  readonly peerRecords: PeerRecords = { list: () => this.#listPeers(), get: (peer) => this.#peers.get(peer) }
  readonly owners: OwnersState
  readonly denials: DenialsState
  readonly #store: () => StateStore
  /** All peer records, cached in memory because every dial reads them. There are at most a few hundred. */
  #peers = new Map<PeerIdString, PeerRecord>()
  #sortedPeers: { readonly of: ReadonlyMap<PeerIdString, PeerRecord>; readonly list: readonly PeerRecord[] } | undefined
  #tokens = TokenTable.empty
  #names: StoredNames = new Map()
  #series: ReadonlyMap<string, Series> = new Map()
  #fence: Uint8Array | undefined
  #policy: Uint8Array | undefined
  #decodedPolicy: StoredPolicy | undefined
  #trees = new Map<string, StoredTree>()
  /** The ID of each tree, by the lineage of its root. */
  #lineages = new Map<string, string>()
  readonly #nameListeners = new Set<() => void>()
  readonly #tokenListeners = new Set<() => void>()
  readonly #policyListeners = new Set<() => void>()
  /**
   * The sessions that detect repeated writes, cached in memory. `apply` changes this table before it writes the batch,
   * so the table is ahead of the database if the write fails. That is safe, because the state is not used again after a
   * failed write.
   */
  #sessions = new SessionTable()
  /** Like the sessions, the locks are changed before the batch is written. */
  #locks = new LockTable()

  /** @param store - returns the current database, which a restore replaces */
  constructor(store: () => StateStore) {
    this.#store = store
    this.owners = new OwnersState(store)
    this.denials = new DenialsState(store)
  }

  tokens(): TokenTable {
    return this.#tokens
  }

  names(): StoredNames {
    return this.#names
  }

  series(): ReadonlyMap<string, Series> {
    return this.#series
  }

  fence(): number {
    return decodeFence(this.#fence)
  }

  policy(): StoredPolicy | undefined {
    return this.#decodedPolicy
  }

  trees(): StoredTrees {
    return this.#trees
  }

  locks(): LockTable {
    return this.#locks
  }

  treeOf(lineage: string): StoredTree | undefined {
    const id = this.#lineages.get(lineage.replace(/^outer/, 'files'))
    return id === undefined ? undefined : this.#trees.get(id)
  }

  watchNames(listener: () => void): () => void {
    this.#nameListeners.add(listener)
    return () => void this.#nameListeners.delete(listener)
  }

  watchPolicy(listener: () => void): () => void {
    this.#policyListeners.add(listener)
    return () => void this.#policyListeners.delete(listener)
  }

  watchTokens(listener: () => void): () => void {
    this.#tokenListeners.add(listener)
    return () => void this.#tokenListeners.delete(listener)
  }

  /** Loads the peer records, tokens, names, owners, denials and sessions into memory. */
  async load(): Promise<void> {
    const store = this.#store()
    const readAll = <T>(prefix: string, decode: (value: Uint8Array) => T): Promise<T[]> =>
      Array.fromAsync(scan(store.store, prefix), ([, value]) => decode(value))
    const peers = await readAll(PEER_PREFIX, decodePeerRecord)
    this.#peers = new Map(peers.map((record) => [record.peerId, record]))
    this.#setTokens(TokenTable.of(await readAll(TOKEN_PREFIX, decodeTokenRecord)))
    const names = await readAll(NAME_PREFIX, decodeName)
    const series = await readAll(SERIES_PREFIX, decodeSeries)
    this.#series = new Map(series.map((one) => [one.id, one]))
    this.#fence = await readKey(store.store, FENCE_KEY)
    this.#setPolicy(await readKey(store.store, POLICY_KEY))
    const locks = new LockTable()
    for (const record of await readAll(LOCKS_PREFIX, decodeLocks)) locks.set(record.id, record.locks)
    this.#locks = locks
    const trees = await readAll(TREE_PREFIX, decodeTree)
    this.#trees = new Map(trees.map((tree) => [tree.id, tree]))
    this.#lineages = new Map(trees.map(({ id }) => [lineageFor(id, false), id]))
    this.#setNames(new Map(names.map((name) => [name.id, name])))
    await this.owners.load()
    await this.denials.load(store)
    this.#sessions = await SessionTable.fromRows(sessionRows(store))
  }

  /** Begins a batch of commands on the current state. */
  newBatch(): PinBatch {
    return new PinBatch(
      this.#store().totals,
      this.#peers,
      this.#tokens,
      this.#sessions,
      this.#names,
      this.#series,
      this.owners.all,
      this.denials.all,
      this.#trees,
      this.#fence,
      this.#policy,
      this.#locks
    )
  }

  /** Takes over the changes of a batch that has been written, and notifies the listeners. */
  publish(batch: PinBatch, onChange: PinsetListener): void {
    const { pins } = batch
    this.#peers = batch.peers
    this.#fence = batch.fence
    this.#setPolicy(batch.policy)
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
    for (const { change, index } of pins.changes) onChange(change, index)
    this.owners.publish(pins.owners)
  }

  #setPolicy(record: Uint8Array | undefined): void {
    if (record === this.#policy) return
    this.#policy = record
    this.#decodedPolicy = record && decodePolicy(record)
    for (const listener of this.#policyListeners) listener()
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

  #listPeers(): readonly PeerRecord[] {
    const peers = this.#peers
    if (this.#sortedPeers?.of !== peers) {
      const list = [...peers.values()].sort((a, b) => (a.peerId < b.peerId ? -1 : a.peerId > b.peerId ? 1 : 0))
      this.#sortedPeers = { of: peers, list }
    }
    return this.#sortedPeers.list
  }
}

async function* sessionRows(store: StateStore): AsyncGenerator<{ key: string; value: Uint8Array }> {
  for await (const [key, value] of scan(store.store, SESSION_PREFIX)) {
    yield { key: key.slice(SESSION_PREFIX.length), value }
  }
}
