/**
 * Converts between the database of the state and the records of a snapshot (`snapshot-format.ts`). Used by
 * `pinset-state.ts` to take and to restore snapshots.
 */

import { MalformedError } from '@quorate/base'
import { SessionTable } from '@quorate/raft'
import { decodeTokenRecord } from '../access/access-token.ts'
import { decodePeerRecord } from '../access/peer-record.ts'
import { SnapshotUnreadableError } from '../errors.ts'
import { decodeSeries } from '../names/series.ts'
import { decodeName } from '../names/stored-name.ts'
import { decodeOwned, isPending, ownedKey, pendingKey } from '../owners/owned-content.ts'
import { decodeOwner } from '../owners/stored-owner.ts'
import { decodePin } from '../pins/pin-codec.ts'
import { pinKey, supersededKey, trashKey } from '../pins/pin-writes.ts'
import { decodeEntry } from '../pins/removed-pin.ts'
import { decodeClaims, hasClaims, hasSuperseded, recordIn } from '../pins/stored-claims.ts'
import { chunkKey, decodeChunk } from '../takedown/erase-ops.ts'
import { decodeDenial, hashOfCid } from '../takedown/stored-denial.ts'
import { decodePurged, decodeTree, purgedKey, treeKey } from '../trees/stored-tree.ts'
import { type LevelSnapshot, scan } from './level-store.ts'
import { readSnapshot, type SnapshotRecord, type StoredRecord } from './snapshot-format.ts'
import {
  DENIAL_PREFIX,
  ERASED_PREFIX,
  NAME_PREFIX,
  OWNED_PREFIX,
  OWNER_PREFIX,
  PEER_PREFIX,
  PIN_PREFIX,
  PURGED_PREFIX,
  REVOKED_PREFIX,
  SERIES_PREFIX,
  SESSION_PREFIX,
  type StateStore,
  type StoreWrite,
  TOKEN_PREFIX,
  TRASH_PREFIX,
  TREE_PREFIX
} from './state-store.ts'

/**
 * Maximum number of entries in one write batch of a restore. It is enough for LevelDB's full speed, and amounts to a
 * few hundred kilobytes for typical pins.
 */
const RESTORE_BATCH_ENTRIES = 2000
/** The maximum size of one batch of a restore. */
const RESTORE_BATCH_BYTES = 256 * 1024

/** Yields all records of a database view, in the order of the snapshot format. */
export async function* recordsOf(
  store: StateStore,
  snapshot: LevelSnapshot,
  signal: AbortSignal
): AsyncGenerator<StoredRecord> {
  for await (const [, value] of scan(store.store, PIN_PREFIX, { snapshot, signal })) yield { kind: 'pin', value }
  for await (const [, value] of scan(store.store, PEER_PREFIX, { snapshot, signal })) yield { kind: 'peer', value }
  for await (const [key, value] of scan(store.store, SESSION_PREFIX, { snapshot, signal })) {
    yield { kind: 'session', key: key.slice(SESSION_PREFIX.length), value }
  }
  for await (const [, value] of scan(store.store, TOKEN_PREFIX, { snapshot, signal })) yield { kind: 'token', value }
  for await (const [, value] of scan(store.store, TRASH_PREFIX, { snapshot, signal })) yield { kind: 'removed', value }
  for await (const [, value] of scan(store.store, REVOKED_PREFIX, { snapshot, signal }))
    yield { kind: 'revoked', value }
  for await (const [, value] of scan(store.store, NAME_PREFIX, { snapshot, signal })) yield { kind: 'name', value }
  for await (const [, value] of scan(store.store, SERIES_PREFIX, { snapshot, signal })) yield { kind: 'series', value }
  for await (const [, value] of scan(store.store, OWNER_PREFIX, { snapshot, signal })) yield { kind: 'owner', value }
  for await (const [, value] of scan(store.store, OWNED_PREFIX, { snapshot, signal })) yield { kind: 'owned', value }
  for await (const [, value] of scan(store.store, DENIAL_PREFIX, { snapshot, signal })) yield { kind: 'denial', value }
  for await (const [, value] of scan(store.store, ERASED_PREFIX, { snapshot, signal })) yield { kind: 'erased', value }
  for await (const [, value] of scan(store.store, TREE_PREFIX, { snapshot, signal })) yield { kind: 'tree', value }
  for await (const [, value] of scan(store.store, PURGED_PREFIX, { snapshot, signal })) yield { kind: 'purged', value }
}

/**
 * Fills an empty database from a snapshot, and validates every record.
 *
 * @throws {SnapshotUnreadableError} if the snapshot is invalid
 */
export async function fill(store: StateStore, index: number, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  const filling = new Filling()
  try {
    // Only the last batch writes the index, the pin count and the digest. This is safe, because nothing reads the
    // database before `makeCurrent`.
    for await (const record of readSnapshot(index, chunks)) {
      filling.add(record)
      if (filling.writes.length < RESTORE_BATCH_ENTRIES && filling.bytes < RESTORE_BATCH_BYTES) continue
      await store.load(filling.writes)
      filling.begin()
    }
    SessionTable.of(filling.sessions)
  } catch (error) {
    // These errors come from decoding the records or from building the session table, so the snapshot has an invalid
    // record.
    if (!(error instanceof MalformedError || error instanceof RangeError)) throw error
    throw new SnapshotUnreadableError(`cannot read the snapshot at index ${index}: ${error.message}`, { cause: error })
  }
  await store.write(filling.writes, {
    appliedIndex: index,
    pinCount: filling.pinCount,
    digest: filling.digest
  })
}

class Filling {
  /** The writes of the current batch, and the size of their values. */
  writes: StoreWrite[] = []
  bytes = 0
  pinCount = 0
  digest: number | undefined = 0
  /**
   * The session records, collected for validation. There are at most a few hundred, because the size of the session
   * table is limited.
   */
  readonly sessions: { readonly key: string; readonly value: Uint8Array }[] = []

  /** Starts the next batch. */
  begin(): void {
    this.writes = []
    this.bytes = 0
  }

  /** @throws {MalformedError} if it is not a valid record of its kind */
  add(record: SnapshotRecord): void {
    switch (record.kind) {
      case 'digest':
        this.digest = record.digest
        break
      case 'pin': {
        if (hasClaims(record.value)) decodeClaims(record.value, new Map())
        const { cidBytes } = decodePin(recordIn(record.value))
        this.#write(pinKey(cidBytes), record.value)
        if (hasSuperseded(record.value)) this.#write(supersededKey(cidBytes), new Uint8Array(0))
        this.pinCount++
        break
      }
      case 'peer':
        this.#write(PEER_PREFIX + decodePeerRecord(record.value).peerId, record.value)
        break
      case 'token':
        this.#write(TOKEN_PREFIX + decodeTokenRecord(record.value).id, record.value)
        break
      case 'name':
        this.#write(NAME_PREFIX + decodeName(record.value).id, record.value)
        break
      case 'series':
        this.#write(SERIES_PREFIX + decodeSeries(record.value).id, record.value)
        break
      case 'owner':
        this.#write(OWNER_PREFIX + decodeOwner(record.value).name, record.value)
        break
      case 'owned': {
        const content = decodeOwned(record.value)
        this.#write(ownedKey(content.owner, content.cid), record.value)
        if (isPending(content)) this.#write(pendingKey(content.owner, content.cid), new Uint8Array(0))
        break
      }
      case 'denial':
        this.#write(DENIAL_PREFIX + hashOfCid(decodeDenial(record.value).cid), record.value)
        break
      case 'erased': {
        const { erased, number } = decodeChunk(record.value)
        this.#write(chunkKey(erased, number), record.value)
        break
      }
      case 'tree':
        this.#write(treeKey(decodeTree(record.value).id), record.value)
        break
      case 'purged':
        this.#write(purgedKey(decodePurged(record.value).id), record.value)
        break
      case 'revoked':
        this.#write(REVOKED_PREFIX + Buffer.from(record.value).toString(), record.value)
        break
      case 'removed':
        this.#write(trashKey(decodeEntry(record.value).cidBytes), record.value)
        break
      case 'session':
        this.#write(SESSION_PREFIX + record.key, record.value)
        this.sessions.push(record)
        break
    }
  }

  #write(key: string, value: Uint8Array): void {
    this.writes.push({ key, value })
    this.bytes += value.length
  }
}
