/**
 * The member table, which stores what this node knows about each member. It also maintains hashes, with which two nodes
 * can find out whether their tables are equal. The table is divided into buckets that each have a hash, so that the
 * nodes need to compare only the buckets that differ.
 */

import { hashText, mix32 } from './hash.ts'
import type { Accusation, Claim, DigestEntry, MemberRecord } from './types.ts'

/** Number of buckets. It is part of the protocol, because both sides of a comparison must use the same number. */
export const BUCKETS = 64

export interface Entry {
  record: MemberRecord
  status: 'alive' | 'suspect' | 'failed' | 'left'
  /** When the member got its current status. */
  sinceMs: number
  /**
   * The accusation against the incarnation in `record`. It is set while the member is suspect or failed, and after an
   * administrator has declared that the member left.
   */
  accusation: Accusation | undefined
  /** The result of `hashText` for the peer ID. */
  readonly idHash: number
}

export const claimOf = ({ accusation }: Entry): Claim =>
  accusation === undefined ? 0 : accusation.forced === 'pruned' ? 3 : accusation.forced === 'left' ? 2 : 1

/** Returns the amount that an entry contributes to the hash of its bucket. */
function hashOf(entry: Entry): number {
  const { incarnation } = entry.record
  const low = incarnation | 0
  const high = Math.floor(incarnation / 0x1_0000_0000)
  return mix32(entry.idHash ^ mix32(low + Math.imul(high, 3) + Math.imul(claimOf(entry), 0x9e37_79b9)))
}

export class MemberTable {
  readonly #entries = new Map<string, Entry>()
  /** For each bucket, the sum of the hashes of its entries, modulo 2^32. */
  readonly #buckets = new Uint32Array(BUCKETS)
  /** The sum of the hashes of all buckets, modulo 2^32. */
  #hash = 0

  get size(): number {
    return this.#entries.size
  }

  /** The hash of the whole table. Equal tables have equal hashes. */
  get hash(): number {
    return this.#hash
  }

  get(peerId: string): Entry | undefined {
    return this.#entries.get(peerId)
  }

  values(): IterableIterator<Entry> {
    return this.#entries.values()
  }

  /** Adds a member that is not in the table yet. */
  add(record: MemberRecord, status: Entry['status'], sinceMs: number): Entry {
    const entry: Entry = { record, status, sinceMs, accusation: undefined, idHash: hashText(record.peerId) }
    this.#entries.set(record.peerId, entry)
    this.#count(entry, 1)
    return entry
  }

  /**
   * Replaces the record and the accusation of an entry. These two fields must be changed only through this method,
   * because the hashes depend on them.
   */
  update(entry: Entry, record: MemberRecord, accusation: Accusation | undefined): void {
    this.#count(entry, -1)
    entry.record = record
    entry.accusation = accusation
    this.#count(entry, 1)
  }

  remove(entry: Entry): void {
    this.#count(entry, -1)
    this.#entries.delete(entry.record.peerId)
  }

  /** Returns the hash of each bucket. */
  summary(): number[] {
    return [...this.#buckets]
  }

  /** Returns the indexes of the buckets whose hash differs from the hash in another node's `summary`. */
  differing(summary: readonly number[]): number[] {
    const differing: number[] = []
    for (let i = 0; i < BUCKETS; i++) if (this.#buckets[i] !== summary[i]) differing.push(i)
    return differing
  }

  /** Returns the entries in the given buckets, grouped by bucket. */
  byBucket(buckets: readonly number[]): Map<number, Entry[]> {
    const groups = new Map<number, Entry[]>(buckets.map((bucket) => [bucket, []]))
    for (const entry of this.#entries.values()) groups.get(entry.idHash % BUCKETS)?.push(entry)
    return groups
  }

  #count(entry: Entry, sign: 1 | -1): void {
    const hash = sign * hashOf(entry)
    const bucket = entry.idHash % BUCKETS
    this.#buckets[bucket] = this.#buckets[bucket]! + hash
    this.#hash = (this.#hash + hash) >>> 0
  }
}

/** Whether `entry` is newer than `known`, which is another node's digest entry for the same member. */
export const isNewer = (entry: Entry, known: DigestEntry | undefined): boolean =>
  known === undefined ||
  entry.record.incarnation > known.incarnation ||
  (entry.record.incarnation === known.incarnation && claimOf(entry) > known.claim)
