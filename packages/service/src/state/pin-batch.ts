/**
 * Applies the commands of one batch in memory, before the batch is written: changed records, changes to publish, sessions and the digest. Called by
 * `pinset-state.ts`.
 *
 * The digest is a CRC-32 over the index, the effect and the result of every command so far. Peers with the same state at the same index have the
 * same digest, also if their batches differ. If a peer applies a command twice or differently, its digest differs from then on.
 */

import { crc32 } from 'node:zlib'
import type { CidString, PeerIdString } from '@quorate/client/api'
import type { SessionTable } from '@quorate/raft'
import type { PinsetChange, Removal, StoredToken } from '../ports.ts'
import { encodeTokenRecord, MAX_TOKENS } from './access-token.ts'
import { decodeResult, encodeResult, type SessionResult } from './op-results.ts'
import {
  type DecodedOperation,
  DIGEST_RESET,
  encodePeerRecord,
  MAX_PEER_RECORDS,
  type OpErrorCode,
  type OpResult,
  type PeerRecord
} from './ops.ts'
import { nextPeerRecord } from './peer-changes.ts'
import { cidToBytes, decodePin, encodePin, idOfCid, isProtected } from './pin-codec.ts'
import { decodeEntry, nextEntry } from './removed-pin.ts'
import {
  cidsOf,
  encodeSeries,
  isEmpty,
  isManaged,
  isNamed,
  neededByAny,
  type Series,
  type SeriesWrite,
  withoutPin
} from './series.ts'
import {
  NAME_PREFIX,
  PEER_PREFIX,
  PIN_PREFIX,
  REVOKED_PREFIX,
  SERIES_PREFIX,
  SESSION_PREFIX,
  type StateStore,
  type StoreWrite,
  TOKEN_PREFIX,
  type Totals,
  TRASH_PREFIX
} from './state-store.ts'
import { encodeName, nextName, type StoredNames, withoutKey } from './stored-name.ts'

export function pinKey(cidBytes: Uint8Array): string {
  return PIN_PREFIX + idOfCid(cidBytes)
}

export const trashKey = (cidBytes: Uint8Array): string => TRASH_PREFIX + idOfCid(cidBytes)

/** How a command ended, as part of the digest. These values must never change, because peers of different releases compare digests. */
const OUTCOME = {
  error: 0,
  pin: 1,
  unpin: 2,
  'peer-record': 3,
  'peer-forget': 4,
  'session-open': 5,
  /** The session already had a result, which was returned again. */
  repeated: 6,
  /** Added after the outcomes of the individual changes. */
  batch: 7,
  token: 8,
  /** Added before the outcome of the unpin. */
  trashed: 9,
  purged: 10,
  revoked: 11,
  name: 12,
  series: 13
} as const

const refusal = (code: OpErrorCode, message: string): SessionResult => ({ ok: false, code, message })

const NOTHING = new Uint8Array(0)

const REFUSALS = {
  'session-expired': refusal('SESSION_EXPIRED', 'the session that the command belongs to has ended'),
  'already-answered': refusal('SESSION_ANSWERED', 'the sender has already received the answer to the command'),
  'window-exceeded': refusal('SESSION_FULL', 'too many commands of the session are in progress')
} as const
const RESULT_GONE = refusal('RESULT_GONE', 'the command was applied before, and its result is no longer stored')

/** Applies commands one after the other in memory, before the result is written. */
export class PinBatch {
  pinCount: number
  digest: number | undefined
  peers: Map<PeerIdString, PeerRecord>
  tokens: ReadonlyMap<string, StoredToken>
  names: StoredNames
  series: ReadonlyMap<string, Series>
  readonly changes: { readonly change: PinsetChange; readonly index: number }[] = []
  /** The current value of each pin, entry of the trash and revoked token that a command names; undefined if there is none. `load` reads them. */
  readonly #values = new Map<string, Uint8Array | undefined>()
  readonly #touched = new Set<string>()
  readonly #touchedPeers = new Set<PeerIdString>()
  readonly #touchedTokens = new Set<string>()

  readonly #sessions: SessionTable
  readonly #digestHead = Buffer.alloc(7)

  /** Changes `sessions` in place. */
  constructor(
    { pinCount, digest }: Totals,
    peers: Map<PeerIdString, PeerRecord>,
    tokens: ReadonlyMap<string, StoredToken>,
    sessions: SessionTable,
    names: StoredNames = new Map(),
    series: ReadonlyMap<string, Series> = new Map()
  ) {
    this.pinCount = pinCount
    this.digest = digest
    this.peers = peers
    this.tokens = tokens
    this.names = names
    this.series = series
    this.#sessions = sessions
  }

  async load(store: StateStore, operations: readonly DecodedOperation[]): Promise<void> {
    const keys = new Set<string>()
    for (const operation of operations) {
      if (operation.kind === 'token-restore') keys.add(REVOKED_PREFIX + operation.record.id)
      if (operation.kind === 'purge') for (const { cidBytes } of operation.entries) keys.add(trashKey(cidBytes))
      if (operation.kind === 'series-write') {
        if (operation.pin !== undefined) keys.add(pinKey(cidToBytes(operation.pin.cid)))
        for (const cidBytes of operation.series.retired.map(cidToBytes))
          keys.add(pinKey(cidBytes)).add(trashKey(cidBytes))
      }
      for (const change of operation.kind === 'batch' ? operation.changes : [operation]) {
        if (!('cidBytes' in change)) continue
        keys.add(pinKey(change.cidBytes))
        if (operation.removal !== undefined && change.kind !== 'pin') keys.add(trashKey(change.cidBytes))
      }
    }
    const list = [...keys]
    const values = await store.getMany(list)
    for (const [position, key] of list.entries()) this.#values.set(key, values[position])
  }

  /** Applies the command at `index`. If its session has already applied or rejected the command, this returns that result instead. */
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

  #done(
    index: number,
    result: Extract<SessionResult, { ok: true }>,
    record: Uint8Array
  ): { result: SessionResult; record: Uint8Array } {
    this.#chain(index, OUTCOME[result.kind], record)
    return { result, record }
  }

  /** @param effect - the bytes that were written or deleted */
  #chain(index: number, outcome: number, effect?: Uint8Array): void {
    if (this.digest === undefined) return
    const head = this.#digestHead
    head.writeUIntLE(index, 0, 6)
    head[6] = outcome
    this.digest = crc32(head, this.digest)
    if (effect !== undefined) this.digest = crc32(effect, this.digest)
  }

  #perform(
    index: number,
    operation: Exclude<DecodedOperation, { kind: 'session-open' }>,
    removal = operation.removal
  ): { result: SessionResult; record: Uint8Array | undefined } {
    const failed = (code: OpErrorCode, message: string) => ({
      result: this.#failed(index, refusal(code, message)),
      record: undefined
    })
    switch (operation.kind) {
      case 'pin': {
        const key = pinKey(operation.cidBytes)
        const before = this.#values.get(key)
        if (before === undefined) this.pinCount++
        let { pin, record } = operation
        // Only `protect` removes a protection.
        if (before !== undefined && isProtected(before) && !isProtected(record)) {
          pin = { ...pin, protected: true }
          record = encodePin(pin)
        }
        this.#set(key, record)
        this.changes.push({
          change: before === undefined ? { type: 'pin', pin } : { type: 'pin', pin, before: decodePin(before).pin },
          index
        })
        return this.#done(index, { ok: true, kind: 'pin' }, record)
      }
      case 'unpin':
      case 'unpin-unchanged': {
        const { cid } = operation
        const key = pinKey(operation.cidBytes)
        const record = this.#values.get(key)
        if (record === undefined) return failed('PIN_NOT_FOUND', `cannot unpin ${cid}: it is not part of the pinset`)
        if (operation.kind === 'unpin-unchanged' && Buffer.compare(record, operation.record) !== 0)
          return failed('PIN_CHANGED', `cannot unpin ${cid}: it has changed`)
        if (isProtected(record)) {
          const advice = 'Remove the protection first: quorate-ctl pin unprotect'
          return failed('PIN_PROTECTED', `cannot unpin ${cid}: it is protected. ${advice}`)
        }
        const { pin } = decodePin(record)
        if (removal !== undefined) {
          const entryKey = trashKey(operation.cidBytes)
          const entry = nextEntry(removal, pin, record, this.#values.get(entryKey))
          this.#set(entryKey, entry)
          this.#chain(index, OUTCOME.trashed, entry)
        }
        this.pinCount--
        this.#set(key, undefined)
        this.changes.push({ change: { type: 'unpin', cid, pin }, index })
        this.#dropFromSeries(index, cid)
        return this.#done(index, { ok: true, kind: 'unpin', pin }, record)
      }
      case 'purge':
        for (const { cidBytes, removedAtMs } of operation.entries) {
          const key = trashKey(cidBytes)
          const entry = this.#values.get(key)
          if (entry === undefined || decodeEntry(entry).removedAtMs !== removedAtMs) continue
          this.#set(key, undefined)
          this.#chain(index, OUTCOME.purged, entry)
        }
        return this.#done(index, { ok: true, kind: 'batch' }, NOTHING)
      case 'reallocate': {
        const { cid, from, to } = operation
        const key = pinKey(operation.cidBytes)
        const stored = this.#values.get(key)
        if (stored === undefined) return failed('PIN_NOT_FOUND', `cannot move ${cid}: it is not part of the pinset`)
        const { pin: before } = decodePin(stored)
        if (before.allocations.join() !== from.join())
          return failed('PIN_CHANGED', `cannot move ${cid}: its allocations have changed`)
        const pin = { ...before, allocations: [...to] }
        const record = encodePin(pin)
        this.#set(key, record)
        this.changes.push({ change: { type: 'pin', pin, before }, index })
        return this.#done(index, { ok: true, kind: 'pin' }, record)
      }
      case 'protect': {
        const { cid } = operation
        const key = pinKey(operation.cidBytes)
        const stored = this.#values.get(key)
        if (stored === undefined) return failed('PIN_NOT_FOUND', `cannot protect ${cid}: it is not part of the pinset`)
        const { pin: before } = decodePin(stored)
        const { protected: _before, ...rest } = before
        const pin = operation.protected ? { ...rest, protected: true } : rest
        const record = encodePin(pin)
        this.#set(key, record)
        this.changes.push({ change: { type: 'pin', pin, before }, index })
        return this.#done(index, { ok: true, kind: 'pin' }, record)
      }
      case 'batch':
        for (const change of operation.changes) {
          if (!this.#isNewer(change.cidBytes, operation.untilMs)) this.#perform(index, change, removal)
        }
        return this.#done(index, { ok: true, kind: 'batch' }, NOTHING)
      case 'peer-record':
      case 'client-join':
      case 'peer-admit': {
        const before = this.peers.get(operation.record.peerId)
        const record = nextPeerRecord(operation.kind, operation.record, before, index)
        if ('code' in record) return failed(record.code, record.message)
        if (!this.peers.has(record.peerId) && this.peers.size >= MAX_PEER_RECORDS) {
          return failed(
            'TOO_MANY_PEERS',
            `cannot store the addresses of ${record.peerId}: there are already records of ${this.peers.size} peers`
          )
        }
        if (before?.session !== record.session) {
          if (before?.session !== undefined) this.#sessions.close(before.session)
          if (record.session !== undefined) this.#sessions.open(record.session)
        }
        this.#ownPeers().set(record.peerId, record)
        this.#touchedPeers.add(record.peerId)
        return this.#done(index, { ok: true, kind: 'peer-record' }, encodePeerRecord(record))
      }
      case 'peer-drain': {
        const { peerId, draining } = operation
        const record = this.peers.get(peerId)
        if (record === undefined) return failed('PEER_NOT_FOUND', `cannot drain ${peerId}: it is not a member`)
        const { draining: _before, ...rest } = record
        const next: PeerRecord = draining ? { ...rest, draining: true } : rest
        this.#ownPeers().set(peerId, next)
        this.#touchedPeers.add(peerId)
        return this.#done(index, { ok: true, kind: 'peer-record' }, encodePeerRecord(next))
      }
      case 'peer-forget': {
        if (operation.peerId === DIGEST_RESET.peerId) this.digest = 0
        const before = this.peers.get(operation.peerId)
        if (before !== undefined) {
          if (before.session !== undefined) this.#sessions.close(before.session)
          this.#ownPeers().delete(operation.peerId)
          this.#touchedPeers.add(operation.peerId)
        }
        return this.#done(index, { ok: true, kind: 'peer-forget' }, Buffer.from(operation.peerId))
      }
      case 'token-create':
      case 'token-restore': {
        const { record } = operation
        if (operation.kind === 'token-restore') {
          if (this.tokens.has(record.id)) return failed('TOKEN_PRESENT', `the token ${record.id} exists`)
          if (this.#values.get(REVOKED_PREFIX + record.id) !== undefined)
            return failed('TOKEN_REVOKED', `the token ${record.id} was revoked`)
        }
        if (this.tokens.size >= MAX_TOKENS)
          return failed('TOO_MANY_TOKENS', `cannot create a token: there are already ${MAX_TOKENS}. Revoke some first`)
        // Readers use the old map until the batch is written.
        this.tokens = new Map(this.tokens).set(record.id, record)
        this.#touchedTokens.add(record.id)
        return this.#done(index, { ok: true, kind: 'token' }, encodeTokenRecord(record))
      }
      case 'token-revoke': {
        const { id } = operation
        if (this.tokens.has(id)) {
          this.tokens = new Map([...this.tokens].filter(([other]) => other !== id))
          this.#touchedTokens.add(id)
          if (operation.isRemembered === true) {
            this.#set(REVOKED_PREFIX + id, Buffer.from(id))
            this.#chain(index, OUTCOME.revoked)
          }
        }
        return this.#done(index, { ok: true, kind: 'token' }, Buffer.from(id))
      }
      case 'name-create':
      case 'name-update':
      case 'name-remove': {
        const next = nextName(this.names, operation, index)
        if ('code' in next) return failed(next.code, next.message)
        const { id, name } = next
        const names = new Map(this.names)
        if (name === undefined) names.delete(id)
        else names.set(id, name)
        this.names = names
        this.#set(NAME_PREFIX + id, name && encodeName(name))
        // Digests are shown to readers, so no key may go into them.
        this.#chain(index, OUTCOME.name, name === undefined ? Buffer.from(id) : encodeName(withoutKey(name)))
        return this.#done(index, { ok: true, kind: 'batch' }, NOTHING)
      }
      case 'series-write': {
        const refused = this.#writeSeries(index, operation, removal)
        return refused ? failed(refused.code, refused.message) : this.#done(index, { ok: true, kind: 'batch' }, NOTHING)
      }
      case 'error':
        return failed(operation.code, operation.message)
    }
  }

  /** @returns why nothing was changed */
  #writeSeries(
    index: number,
    { series, pin, name }: SeriesWrite,
    removal: Removal | undefined
  ): { code: OpErrorCode; message: string } | undefined {
    if ((this.series.get(series.id)?.revision ?? 0) !== series.revision)
      return { code: 'SERIES_CHANGED', message: `${series.id} was changed at the same time` }
    if (name !== undefined) {
      const { result } = this.#perform(index, { kind: 'name-update', name })
      if (!result.ok) return result
    }
    if (pin !== undefined) {
      const cidBytes = cidToBytes(pin.cid)
      if (this.#values.get(pinKey(cidBytes)) === undefined)
        this.#perform(index, { kind: 'pin', pin, cidBytes, record: encodePin(pin) })
    }
    const needed = neededByAny(new Map(this.series).set(series.id, series))
    const retired: CidString[] = []
    const unused: CidString[] = []
    for (const cid of new Set(series.retired)) {
      const record = this.#values.get(pinKey(cidToBytes(cid)))
      // Another series that needs the pin retires it later.
      if (record === undefined || needed.has(cid) || isProtected(record) || !isManaged(decodePin(record).pin)) continue
      if (isNamed(this.names, cid)) retired.push(cid)
      else unused.push(cid)
    }
    this.#setSeries(index, { ...series, retired })
    for (const cid of unused) this.#perform(index, { kind: 'unpin', cid, cidBytes: cidToBytes(cid) }, removal)
    return undefined
  }

  #dropFromSeries(index: number, cid: CidString): void {
    if (!neededByAny(this.series).has(cid)) return
    // Sorted, because the order of the map depends on when it was loaded, and the digest must not.
    const holding = [...this.series.values()].filter((series) => cidsOf(series).includes(cid))
    for (const series of holding.sort((a, b) => (a.id < b.id ? -1 : 1))) this.#setSeries(index, withoutPin(series, cid))
  }

  #setSeries(index: number, changed: Series): void {
    const series = { ...changed, revision: index }
    const record = encodeSeries(series)
    const all = new Map(this.series)
    if (isEmpty(series)) all.delete(series.id)
    else all.set(series.id, series)
    this.series = all
    this.#set(SERIES_PREFIX + series.id, isEmpty(series) ? undefined : record)
    this.#chain(index, OUTCOME.series, record)
  }

  #set(key: string, value: Uint8Array | undefined): void {
    this.#values.set(key, value)
    this.#touched.add(key)
  }

  #isNewer(cidBytes: Uint8Array, untilMs: number | undefined): boolean {
    const record = untilMs === undefined ? undefined : this.#values.get(pinKey(cidBytes))
    return record !== undefined && decodePin(record).pin.timestampMs > untilMs!
  }

  *writes(): Generator<StoreWrite> {
    for (const key of this.#touched) yield { key, value: this.#values.get(key) }
    for (const peerId of this.#touchedPeers) {
      const record = this.peers.get(peerId)
      yield { key: PEER_PREFIX + peerId, value: record === undefined ? undefined : encodePeerRecord(record) }
    }
    for (const id of this.#touchedTokens) {
      const record = this.tokens.get(id)
      yield { key: TOKEN_PREFIX + id, value: record === undefined ? undefined : encodeTokenRecord(record) }
    }
    for (const { key, value } of this.#sessions.takeChanges()) yield { key: SESSION_PREFIX + key, value }
  }

  /** Copies the map before the first change, because readers use the old one until the batch is written. */
  #ownPeers(): Map<PeerIdString, PeerRecord> {
    if (this.#touchedPeers.size === 0) this.peers = new Map(this.peers)
    return this.peers
  }
}
