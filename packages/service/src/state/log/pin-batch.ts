/**
 * Applies the commands of one batch in memory, before the batch is written to the database. It collects the changed
 * records, the changes to publish, the sessions and the new digest. Called by `pinset-state.ts`. The commands that
 * change pins are in `pin-writes.ts`.
 *
 * The *digest* lets peers detect that their states have diverged. It is a running CRC-32 over the index, the outcome
 * and the effect of every command so far. Peers with the same state at the same index have the same digest, even if
 * they grouped the commands into different batches. If a peer applies a command twice or differently, its digest
 * differs from then on.
 */

import { crc32 } from 'node:zlib'
import type { PeerIdString } from '@quorate/client/api'
import type { StoredToken } from '@quorate/ports'
import type { SessionTable } from '@quorate/raft'
import { ownerIn } from '@quorate/rules'
import { encodeTokenRecord } from '../access/access-token.ts'
import { nextPeerRecord, withPrivateAllowed } from '../access/peer-changes.ts'
import { encodePeerRecord, type PeerRecord } from '../access/peer-record.ts'
import { addToken, spendUpload, type TokenTable } from '../access/token-table.ts'
import { cidsOf, pointsInto, type Series } from '../names/series.ts'
import {
  encodeName,
  type NameOperation,
  nextName,
  type StoredName,
  type StoredNames,
  withoutKey
} from '../names/stored-name.ts'
import type { StoredOwner } from '../owners/stored-owner.ts'
import { linkedKeys, PinWrites } from '../pins/pin-writes.ts'
import { setRules } from '../policy/policy-writes.ts'
import { POLICY_KEY } from '../policy/stored-policy.ts'
import {
  NAME_PREFIX,
  PEER_PREFIX,
  REVOKED_PREFIX,
  SESSION_PREFIX,
  type StateStore,
  type StoreWrite,
  TOKEN_PREFIX,
  type Totals
} from '../store/state-store.ts'
import { DenialWrites } from '../takedown/denial-writes.ts'
import { performErase } from '../takedown/erase-writes.ts'
import type { StoredDenials } from '../takedown/stored-denial.ts'
import { syncsKey } from '../trees/last-syncs.ts'
import { encodeLocks, locksKey } from '../trees/lock-ops.ts'
import { LockTable } from '../trees/lock-table.ts'
import type { StoredTrees } from '../trees/stored-tree.ts'
import type { BatchAccess } from './batch-access.ts'
import { FENCE_KEY, moveFence } from './fence.ts'
import { type CommandOutcome, decodeResult, encodeResult, OUTCOME, refusal, type SessionResult } from './op-results.ts'
import type { Refused } from './ops.ts'
import { DIGEST_RESET, MAX_PEER_RECORDS, type OpErrorCode, type OpResult } from './ops.ts'
import type { DecodedOperation } from './read-op.ts'

const NOTHING = new Uint8Array(0)

const REFUSALS = {
  'session-expired': refusal('SESSION_EXPIRED', 'the session that the command belongs to has ended'),
  'already-answered': refusal('SESSION_ANSWERED', 'the sender has already received the answer to the command'),
  'window-exceeded': refusal('SESSION_FULL', 'too many commands of the session are in progress')
} as const
const RESULT_GONE = refusal('RESULT_GONE', 'the command was applied before, and its result is no longer stored')

/** Applies commands one after the other in memory, before the result is written. */
export class PinBatch {
  readonly pins: PinWrites
  readonly denials: DenialWrites
  digest: number | undefined
  peers: Map<PeerIdString, PeerRecord>
  tokens: TokenTable
  names: StoredNames
  /**
   * The current value of each database key that the commands of this batch use, or undefined if the key does not exist.
   * `load` reads the values in advance.
   */
  readonly #values = new Map<string, Uint8Array | undefined>()
  readonly #touched = new Set<string>()
  readonly #touchedPeers = new Set<PeerIdString>()
  readonly #tokensBefore: TokenTable

  readonly #access: BatchAccess
  readonly #sessions: SessionTable
  readonly #locks: LockTable
  readonly #digestHead = Buffer.alloc(7)

  /** The tables `sessions` and `locks` are not copied. Applying a command modifies them directly. */
  constructor(
    { pinCount, digest }: Totals,
    peers: Map<PeerIdString, PeerRecord>,
    tokens: TokenTable,
    sessions: SessionTable,
    names: StoredNames = new Map(),
    series: ReadonlyMap<string, Series> = new Map(),
    owners: ReadonlyMap<string, StoredOwner> = new Map(),
    denials: StoredDenials = new Map(),
    trees: StoredTrees = new Map(),
    fence?: Uint8Array,
    policy?: Uint8Array,
    locks = new LockTable()
  ) {
    if (policy !== undefined) this.#values.set(POLICY_KEY, policy)
    if (fence !== undefined) this.#values.set(FENCE_KEY, fence)
    const access: BatchAccess = {
      get: (key) => this.#values.get(key),
      set: (key, value) => this.#set(key, value),
      chain: (index, outcome, effect) => this.#chain(index, outcome, effect),
      names: () => this.names,
      changeName: (index, operation) => this.#changeName(index, operation),
      endTokensOf: (owner) => this.#endTokensOf(owner),
      isErased: (cid) => (this.denials.get(cid)?.erasedIndex ?? 0) > 0
    }
    this.#access = access
    this.denials = new DenialWrites(access, denials)
    this.pins = new PinWrites(access, pinCount, series, owners, trees)
    this.digest = digest
    this.peers = peers
    this.tokens = tokens
    this.#tokensBefore = tokens
    this.names = names
    this.#sessions = sessions
    this.#locks = locks
  }

  get fence(): Uint8Array | undefined {
    return this.#values.get(FENCE_KEY)
  }

  get policy(): Uint8Array | undefined {
    return this.#values.get(POLICY_KEY)
  }

  async load(store: StateStore, operations: readonly DecodedOperation[]): Promise<void> {
    const keys = new Set<string>()
    for (const operation of operations) {
      if (operation.kind === 'token-restore') keys.add(REVOKED_PREFIX + operation.record.id)
      if (operation.kind === 'owner-count') await this.pins.owners.loadCount(store, operation.owner)
      if ('syncs' in operation && operation.syncs !== undefined) keys.add(syncsKey(operation.tree))
      this.pins.addKeys(operation, keys)
    }
    await this.#read(store, [...keys])
    const linked = new Set([...this.#values].flatMap(([key, value]) => linkedKeys(key, value)))
    if (linked.size > 0) await this.#read(store, [...linked.difference(keys)])
  }

  async #read(store: StateStore, keys: string[]): Promise<void> {
    const values = await store.getMany(keys)
    values.forEach((value, position) => {
      if (value !== undefined) this.#values.set(keys[position]!, value)
    })
  }

  /**
   * Applies the command at log index `index`.
   *
   * A command may belong to a session, which numbers the commands of one sender in order to detect retries. If the
   * command is a retry of one that was already applied, the stored result is returned instead. If the session rejects
   * the command, for example because the session has expired, a refusal is returned.
   */
  apply(index: number, operation: DecodedOperation): OpResult {
    const { stamp } = operation
    if (operation.kind === 'session-open') {
      this.#sessions.open(index)
      this.#chain(index, OUTCOME['session-open'])
      return { ok: true, kind: 'session-open' }
    }
    if (stamp === undefined) return this.#perform(index, operation).result
    const admission = this.#sessions.admit(index, stamp)
    switch (admission.type) {
      case 'new': {
        const { result, record } = this.#perform(index, operation)
        this.#sessions.record(stamp, encodeResult(result, record))
        return result
      }
      case 'repeated':
        this.#chain(index, OUTCOME.repeated)
        return admission.result === undefined ? RESULT_GONE : decodeResult(admission.result)
      case 'refused':
        return this.#failed(index, REFUSALS[admission.reason])
    }
  }

  #failed(index: number, result: SessionResult): SessionResult {
    this.#chain(index, OUTCOME.error, result.ok ? undefined : Buffer.from(result.code))
    return result
  }

  #refused(index: number, code: OpErrorCode, message: string): CommandOutcome {
    return { result: this.#failed(index, refusal(code, message)) }
  }

  #done(
    index: number,
    result: Extract<SessionResult, { kind: keyof typeof OUTCOME }>,
    effect: Uint8Array
  ): CommandOutcome {
    this.#chain(index, OUTCOME[result.kind], effect)
    return { result }
  }

  /**
   * Adds the outcome of a command to the digest, the running checksum by which servers compare their states.
   *
   * @param effect - the bytes that were written or deleted
   */
  #chain(index: number, outcome: number, effect?: Uint8Array): void {
    if (this.digest === undefined) return
    const head = this.#digestHead
    head.writeUIntLE(index, 0, 6)
    head[6] = outcome
    this.digest = crc32(head, this.digest)
    if (effect !== undefined) this.digest = crc32(effect, this.digest)
  }

  #perform(index: number, operation: Exclude<DecodedOperation, { kind: 'session-open' }>): CommandOutcome {
    switch (operation.kind) {
      case 'pin':
      case 'unpin':
      case 'unpin-unchanged':
      case 'replace':
      case 'purge':
      case 'reallocate':
      case 'protect':
      case 'switch-shards':
      case 'batch':
      case 'series-write':
        return this.pins.perform(index, operation)
      case 'owner-create':
      case 'owner-set':
      case 'owner-claim':
      case 'owner-settle':
      case 'owner-sweep':
      case 'owner-count':
        return this.pins.owners.perform({ index, removal: operation.removal }, operation)
      case 'owner-remove':
        return this.pins.removeOwner(index, operation.owner)
      case 'tree-stage':
      case 'tree-switch':
      case 'tree-commit':
      case 'tree-remove':
      case 'tree-purged':
      case 'tree-keep':
      case 'tree-public':
        return this.pins.trees.perform(index, operation)
      case 'tree-lock':
        return this.#changeLocks(index, operation)
      case 'privacy-begin':
        this.pins.trees.beginPrivacy(index, operation.beganAtMs)
        return this.#done(index, { ok: true, kind: 'batch' }, NOTHING)
      case 'policy-set':
        setRules(this.#access, index, operation)
        return this.#done(index, { ok: true, kind: 'batch' }, NOTHING)
      case 'fence':
        moveFence(this.#access, index, operation.to)
        return { result: { ok: true, kind: 'batch' } }
      case 'deny-add':
      case 'deny-remove':
      case 'deny-restore':
        return this.denials.perform(index, operation)
      case 'erase-begin':
      case 'erase-list':
      case 'erase':
        return performErase({ batch: this.#access, pins: this.pins, denials: this.denials }, index, operation)
      case 'peer-record':
      case 'client-join':
      case 'peer-admit':
        return this.#recordPeer(index, operation.kind, operation.record)
      case 'peer-drain':
        return this.#drainPeer(index, operation.peerId, operation.draining)
      case 'peer-node':
        return this.#changePeer(index, operation.peerId, (record) => ({ ...record, node: operation.node }))
      case 'peer-allow-private':
        return this.#changePeer(index, operation.peerId, (record) => withPrivateAllowed(record, operation.isAllowed))
      case 'peer-forget':
        return this.#forgetPeer(index, operation.peerId)
      case 'token-create':
        return this.#createToken(index, operation.record)
      case 'token-restore':
        return this.#restoreToken(index, operation.record)
      case 'upload-spend':
        return this.#setTokens(index, spendUpload(this.tokens, operation.id), Buffer.from(operation.id))
      case 'token-revoke':
        return this.#revokeToken(index, operation.id, operation.isRemembered === true)
      case 'name-create':
      case 'name-update':
        return this.#refuseBorrowed(index, operation.name) ?? this.#changeName(index, operation)
      case 'name-remove':
        return this.#changeName(index, operation)
      case 'error':
        return this.#refused(index, operation.code, operation.message)
    }
  }

  #changeLocks(index: number, { tree, change, nowMs }: DecodedOperation & { kind: 'tree-lock' }): CommandOutcome {
    for (const id of this.#locks.apply(tree, change, { nowMs, tokens: this.tokens })) {
      const locks = this.#locks.stored(id)
      this.#set(locksKey(id), locks.length === 0 ? undefined : encodeLocks(id, locks))
    }
    return this.#done(index, { ok: true, kind: 'batch' }, this.#values.get(locksKey(tree)) ?? NOTHING)
  }

  #recordPeer(index: number, kind: Parameters<typeof nextPeerRecord>[0], given: PeerRecord): CommandOutcome {
    const before = this.peers.get(given.peerId)
    const record = nextPeerRecord(kind, given, before, index)
    if ('code' in record) return this.#refused(index, record.code, record.message)
    if (!this.peers.has(record.peerId) && this.peers.size >= MAX_PEER_RECORDS) {
      const message = `cannot store the addresses of ${record.peerId}: there are already records of ${this.peers.size} peers`
      return this.#refused(index, 'TOO_MANY_PEERS', message)
    }
    if (before?.session !== record.session) {
      if (before?.session !== undefined) this.#sessions.close(before.session)
      if (record.session !== undefined) this.#sessions.open(record.session)
    }
    return this.#putPeer(index, record)
  }

  #drainPeer(index: number, peerId: PeerIdString, draining: boolean): CommandOutcome {
    const record = this.peers.get(peerId)
    if (record === undefined)
      return this.#refused(index, 'PEER_NOT_FOUND', `cannot drain ${peerId}: it is not a member`)
    const { draining: _before, ...rest } = record
    return this.#putPeer(index, draining ? { ...rest, draining: true } : rest)
  }

  #changePeer(
    index: number,
    peerId: PeerIdString,
    change: (record: PeerRecord) => PeerRecord | Refused
  ): CommandOutcome {
    const before = this.peers.get(peerId)
    if (before === undefined) return this.#refused(index, 'PEER_NOT_FOUND', `${peerId} is not a member`)
    const record = change(before)
    return 'code' in record ? this.#refused(index, record.code, record.message) : this.#putPeer(index, record)
  }

  #putPeer(index: number, record: PeerRecord): CommandOutcome {
    this.#ownPeers().set(record.peerId, record)
    this.#touchedPeers.add(record.peerId)
    return this.#done(index, { ok: true, kind: 'peer-record' }, encodePeerRecord(record))
  }

  #forgetPeer(index: number, peerId: PeerIdString): CommandOutcome {
    if (peerId === DIGEST_RESET.peerId) this.digest = 0
    const before = this.peers.get(peerId)
    if (before !== undefined) {
      if (before.session !== undefined) this.#sessions.close(before.session)
      this.#ownPeers().delete(peerId)
      this.#touchedPeers.add(peerId)
    }
    return this.#done(index, { ok: true, kind: 'peer-forget' }, Buffer.from(peerId))
  }

  #createToken(index: number, record: StoredToken): CommandOutcome {
    if (record.owner !== undefined && this.pins.owners.get(record.owner) === undefined)
      return this.#refused(index, 'TOKEN_WITHOUT_OWNER', `there is no owner ${JSON.stringify(record.owner)}`)
    return this.#setTokens(index, addToken(this.tokens, record), encodeTokenRecord(record))
  }

  #setTokens(index: number, next: ReturnType<typeof addToken>, effect: Uint8Array): CommandOutcome {
    if ('code' in next) return this.#refused(index, next.code, next.message)
    this.tokens = next
    return this.#done(index, { ok: true, kind: 'token' }, effect)
  }

  /**
   * Revokes the tokens and upload URLs of a removed owner. The IDs of the tokens are recorded as revoked. Otherwise,
   * restoring a backup could bring the tokens back, and give them access to a later owner with the same name.
   */
  #endTokensOf(owner: string): void {
    for (const { id, upload } of [...this.tokens.group('limited', owner), ...this.tokens.group('uploads', owner)]) {
      this.tokens = this.tokens.without(id)
      if (upload === undefined) this.#set(REVOKED_PREFIX + id, Buffer.from(id))
    }
  }

  #restoreToken(index: number, record: StoredToken): CommandOutcome {
    if (this.tokens.has(record.id)) return this.#refused(index, 'TOKEN_PRESENT', `the token ${record.id} exists`)
    if (this.#values.get(REVOKED_PREFIX + record.id) !== undefined)
      return this.#refused(index, 'TOKEN_REVOKED', `the token ${record.id} was revoked`)
    return this.#createToken(index, record)
  }

  #revokeToken(index: number, id: string, isRemembered: boolean): CommandOutcome {
    if (this.tokens.has(id)) {
      this.tokens = this.tokens.without(id)
      if (isRemembered) {
        this.#set(REVOKED_PREFIX + id, Buffer.from(id))
        this.#chain(index, OUTCOME.revoked)
      }
    }
    return this.#done(index, { ok: true, kind: 'token' }, Buffer.from(id))
  }

  /**
   * A series keeps retired content while a name points to it. While an owner has borrowed, its names therefore cannot
   * turn to such content, which might be what the allowance expects to go.
   */
  #refuseBorrowed(
    index: number,
    { id, label, published }: Pick<StoredName, 'id' | 'label' | 'published'>
  ): CommandOutcome | undefined {
    const owner = ownerIn(label)
    if (owner === undefined || !this.pins.owners.get(owner)?.borrowedBytes) return undefined
    const before = this.names.get(id)?.published?.value
    const cid = this.pins.series
      .values()
      .flatMap((series) => (ownerIn(series.id) === owner ? cidsOf(series) : []))
      .find((cid) => pointsInto(published?.value, cid) && !pointsInto(before, cid))
    if (cid === undefined) return undefined
    return this.#refused(
      index,
      'OVER_QUOTA',
      `cannot point a name to ${cid} while the owner ${owner} is beyond its quota`
    )
  }

  #changeName(index: number, operation: NameOperation): CommandOutcome {
    const next = nextName(this.names, operation, index)
    if ('code' in next) return this.#refused(index, next.code, next.message)
    const { id, name } = next
    const owner = ownerIn(name?.label ?? '')
    if (owner !== undefined && name?.label !== this.names.get(id)?.label && this.pins.owners.get(owner) === undefined)
      return this.#refused(index, 'OWNER_NOT_FOUND', `there is no owner ${JSON.stringify(owner)}`)
    const names = new Map(this.names)
    if (name === undefined) names.delete(id)
    else names.set(id, name)
    this.names = names
    this.#set(NAME_PREFIX + id, name && encodeName(name))
    // Leave the name's private key out of the digest, which is the checksum of the state, because every caller with
    // read access can see the digest.
    this.#chain(index, OUTCOME.name, name === undefined ? Buffer.from(id) : encodeName(withoutKey(name)))
    return this.#done(index, { ok: true, kind: 'batch' }, NOTHING)
  }

  #set(key: string, value: Uint8Array | undefined): void {
    this.#values.set(key, value)
    this.#touched.add(key)
  }

  *writes(): Generator<StoreWrite> {
    for (const key of this.#touched) yield { key, value: this.#values.get(key) }
    yield* this.pins.owners.writes()
    for (const peerId of this.#touchedPeers) {
      const record = this.peers.get(peerId)
      yield { key: PEER_PREFIX + peerId, value: record === undefined ? undefined : encodePeerRecord(record) }
    }
    for (const [id, record] of this.tokens.changesSince(this.#tokensBefore)) {
      yield { key: TOKEN_PREFIX + id, value: record === undefined ? undefined : encodeTokenRecord(record) }
    }
    for (const { key, value } of this.#sessions.takeChanges()) yield { key: SESSION_PREFIX + key, value }
  }

  /**
   * Returns a peer map that this batch may change. The map is copied before the first change, because readers use the
   * old map until the batch is written.
   */
  #ownPeers(): Map<PeerIdString, PeerRecord> {
    if (this.#touchedPeers.size === 0) this.peers = new Map(this.peers)
    return this.peers
  }
}
