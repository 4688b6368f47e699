/**
 * Converts between the database of the state and the records of a snapshot (`snapshot-format.ts`). Used by
 * `pinset-state.ts` to take and to restore snapshots.
 */

import { MalformedError } from '@quorate/base'
import { SessionTable } from '@quorate/raft'
import { decodeTokenRecord } from '../access/access-token.ts'
import { decodePeerRecord } from '../access/peer-record.ts'
import { SnapshotUnreadableError } from '../errors.ts'
import { decodeFence, FENCE_KEY } from '../log/fence.ts'
import { decodeSeries } from '../names/series.ts'
import { decodeName } from '../names/stored-name.ts'
import { decodeOwned, isPending, ownedKey, pendingKey } from '../owners/owned-content.ts'
import { decodeOwner } from '../owners/stored-owner.ts'
import { decodePin } from '../pins/pin-codec.ts'
import { pinKey, supersededKey, trashKey } from '../pins/pin-writes.ts'
import { decodeEntry } from '../pins/removed-pin.ts'
import { decodeClaims, hasClaims, hasSuperseded, recordIn } from '../pins/stored-claims.ts'
import { decodePolicy, POLICY_KEY } from '../policy/stored-policy.ts'
import { chunkKey, decodeChunk } from '../takedown/erase-ops.ts'
import { decodeDenial, hashOfCid } from '../takedown/stored-denial.ts'
import { decodeSyncs, syncsKey } from '../trees/last-syncs.ts'
import { decodeLocks, locksKey } from '../trees/lock-ops.ts'
import { decodePurged, decodeTree, purgedKey, treeKey } from '../trees/stored-tree.ts'
import { type LevelSnapshot, scan } from './level-store.ts'
import { RECORD_KINDS, readSnapshot, type StoredRecord } from './snapshot-format.ts'
import {
  DENIAL_PREFIX,
  ERASED_PREFIX,
  FENCE_PREFIX,
  LOCKS_PREFIX,
  NAME_PREFIX,
  OWNED_PREFIX,
  OWNER_PREFIX,
  PEER_PREFIX,
  PIN_PREFIX,
  POLICY_PREFIX,
  PURGED_PREFIX,
  REVOKED_PREFIX,
  SERIES_PREFIX,
  SESSION_PREFIX,
  type StateStore,
  type StoreWrite,
  SYNCS_PREFIX,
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

/** Where the database stores one kind of record. */
interface Storage {
  readonly prefix: string
  /** Validates a record. Returns its key, and its key in an index if it has one. @throws {MalformedError} */
  keysOf(value: Uint8Array): readonly [key: string, indexKey?: string | undefined]
}

const byId = (prefix: string, idOf: (value: Uint8Array) => string): Storage => ({
  prefix,
  keysOf: (value) => [prefix + idOf(value)]
})

const STORAGE: Record<Exclude<StoredRecord['kind'], 'session'>, Storage> = {
  pin: {
    prefix: PIN_PREFIX,
    keysOf(value) {
      if (hasClaims(value)) decodeClaims(value, new Map())
      const { cidBytes } = decodePin(recordIn(value))
      return [pinKey(cidBytes), hasSuperseded(value) ? supersededKey(cidBytes) : undefined]
    }
  },
  peer: byId(PEER_PREFIX, (value) => decodePeerRecord(value).peerId),
  token: byId(TOKEN_PREFIX, (value) => decodeTokenRecord(value).id),
  removed: { prefix: TRASH_PREFIX, keysOf: (value) => [trashKey(decodeEntry(value).cidBytes)] },
  revoked: byId(REVOKED_PREFIX, (value) => Buffer.from(value).toString()),
  name: byId(NAME_PREFIX, (value) => decodeName(value).id),
  series: byId(SERIES_PREFIX, (value) => decodeSeries(value).id),
  owner: byId(OWNER_PREFIX, (value) => decodeOwner(value).name),
  owned: {
    prefix: OWNED_PREFIX,
    keysOf(value) {
      const owned = decodeOwned(value)
      return [ownedKey(owned.owner, owned.cid), isPending(owned) ? pendingKey(owned.owner, owned.cid) : undefined]
    }
  },
  denial: byId(DENIAL_PREFIX, (value) => hashOfCid(decodeDenial(value).cid)),
  erased: {
    prefix: ERASED_PREFIX,
    keysOf(value) {
      const { erased, number } = decodeChunk(value)
      return [chunkKey(erased, number)]
    }
  },
  tree: { prefix: TREE_PREFIX, keysOf: (value) => [treeKey(decodeTree(value).id)] },
  purged: { prefix: PURGED_PREFIX, keysOf: (value) => [purgedKey(decodePurged(value).id)] },
  syncs: { prefix: SYNCS_PREFIX, keysOf: (value) => [syncsKey(decodeSyncs(value).id)] },
  locks: { prefix: LOCKS_PREFIX, keysOf: (value) => [locksKey(decodeLocks(value).id)] },
  fence: {
    prefix: FENCE_PREFIX,
    keysOf: (value) => {
      decodeFence(value)
      return [FENCE_KEY]
    }
  },
  policy: {
    prefix: POLICY_PREFIX,
    keysOf: (value) => {
      decodePolicy(value)
      return [POLICY_KEY]
    }
  }
}

/** Yields all records of a database view, in the order of the snapshot format. */
export async function* recordsOf(
  store: StateStore,
  snapshot: LevelSnapshot,
  signal: AbortSignal
): AsyncGenerator<StoredRecord> {
  for (const kind of RECORD_KINDS) {
    const prefix = kind === 'session' ? SESSION_PREFIX : STORAGE[kind].prefix
    for await (const [key, value] of scan(store.store, prefix, { snapshot, signal }))
      yield kind === 'session' ? { kind, key: key.slice(prefix.length), value } : { kind, value }
  }
}

/**
 * Fills an empty database from a snapshot, and validates every record.
 *
 * @throws {SnapshotUnreadableError} if the snapshot is invalid
 */
export async function fill(store: StateStore, index: number, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  const writes: StoreWrite[] = []
  /** Collected for validation. There are at most a few hundred, because the size of the session table is limited. */
  const sessions: Extract<StoredRecord, { kind: 'session' }>[] = []
  let [batchBytes, pinCount] = [0, 0]
  let digest: number | undefined
  try {
    // Only the last batch writes the index, the pin count and the digest. This is safe, because nothing reads the
    // database before `makeCurrent`.
    for await (const record of readSnapshot(index, chunks)) {
      if (record.kind === 'digest') {
        digest = record.digest
        continue
      }
      const { kind, value } = record
      const [key, indexKey] = kind === 'session' ? [SESSION_PREFIX + record.key] : STORAGE[kind].keysOf(value)
      writes.push({ key, value })
      if (indexKey !== undefined) writes.push({ key: indexKey, value: new Uint8Array(0) })
      if (kind === 'session') sessions.push(record)
      if (kind === 'pin') pinCount++
      batchBytes += value.length
      if (writes.length < RESTORE_BATCH_ENTRIES && batchBytes < RESTORE_BATCH_BYTES) continue
      await store.load(writes.splice(0))
      batchBytes = 0
    }
    SessionTable.of(sessions)
  } catch (error) {
    // These errors come from decoding the records or from building the session table, so the snapshot has an invalid
    // record.
    if (!(error instanceof MalformedError || error instanceof RangeError)) throw error
    throw new SnapshotUnreadableError(`cannot read the snapshot at index ${index}: ${error.message}`, { cause: error })
  }
  await store.write(writes, { appliedIndex: index, pinCount, digest })
}
