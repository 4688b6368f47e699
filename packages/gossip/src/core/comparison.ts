/**
 * Reconciles the member tables of two linked nodes (anti-entropy). A node that joins also learns all members in this
 * way.
 *
 * Each message carries a hash of the sender's table. The hashes differ if the link is new or a message was lost. The
 * two nodes then exchange three messages:
 *
 * - `summary` has the hash of each bucket of the table.
 * - `digest` lists the members in the buckets whose hashes differ.
 * - `want` requests the records that the receiver of the digest lacks. That node also sends the records that the other
 *   side lacks.
 */

import type { Link, Links, Step } from './links.ts'
import type { GossipOptions } from './options.ts'
import { claimOf, isNewer, type MemberTable } from './table.ts'
import type { DigestEntry, Message } from './types.ts'

/**
 * Maximum number of members in a digest that covers several buckets. A digest of a single bucket may have up to
 * `MAX_BUCKET_ENTRIES`.
 */
const DIGEST_ENTRIES = 1000
const MAX_BUCKET_ENTRIES = 3000

export class Comparison {
  readonly #table: MemberTable
  readonly #links: Links
  readonly #self: string
  readonly #options: GossipOptions
  readonly #step: Step

  constructor(table: MemberTable, links: Links, self: string, options: GossipOptions, step: Step) {
    this.#table = table
    this.#links = links
    this.#self = self
    this.#options = options
    this.#step = step
  }

  /**
   * Handles the table hash that arrived with a message. If the hashes differ on a new link, or have differed for
   * `compareAfterMs`, a comparison starts. Only the node with the lower peer ID starts it.
   */
  onHash(link: Link, tableHash: number): void {
    const { nowMs } = this.#step
    if (tableHash === this.#table.hash) {
      link.differsSinceMs = undefined
      link.comparedMs ??= nowMs
      if (link.exchanged) return
      link.exchanged = true
      // This message carries our hash, so that the peer also learns that the tables are equal.
      this.#links.send(link, { type: 'news' })
      return
    }
    link.differsSinceMs ??= nowMs
    if (this.#self > link.peerId) return
    const { compareAfterMs } = this.#options
    const isDue =
      link.comparedMs === undefined ||
      (nowMs - link.differsSinceMs >= compareAfterMs && nowMs - link.comparedMs >= compareAfterMs)
    if (!isDue) return
    link.comparedMs = nowMs
    this.#links.send(link, { type: 'summary', buckets: this.#table.summary() })
  }

  onMessage(link: Link, { body }: Message): void {
    if (body.type === 'summary') this.#sendDigest(link, this.#table.differing(body.buckets))
    else if (body.type === 'digest') this.#onDigest(link, body.buckets, body.entries)
    else if (body.type === 'want') {
      // The peer sends the records that this node lacks before it sends `want`, so they have all arrived.
      link.exchanged = true
      for (const peerId of body.peerIds) this.#links.tell(link, peerId, 'record')
      // The records are sent immediately, so that they arrive before the `ack` for the ping that follows the peer's
      // `want`.
      this.#links.sendNews(link)
    } else if (body.type === 'ack' && link.exchangePing !== undefined && body.sequence >= link.exchangePing) {
      link.exchanged = true
    }
  }

  #sendDigest(link: Link, buckets: readonly number[]): void {
    let covered: number[] = []
    let entries: DigestEntry[] = []
    const send = (): void => {
      this.#links.send(link, { type: 'digest', buckets: covered, entries })
      covered = []
      entries = []
    }
    const byBucket = this.#table.byBucket(buckets)
    for (const [bucket, members] of byBucket) {
      if (covered.length > 0 && entries.length + members.length > DIGEST_ENTRIES) send()
      covered.push(bucket)
      // An attacker could generate many peer IDs that fall into one bucket, so the list is capped to keep the message
      // small. The only cost is that the peer resends the records of the omitted members.
      for (const entry of members.slice(0, MAX_BUCKET_ENTRIES)) {
        entries.push({ peerId: entry.record.peerId, incarnation: entry.record.incarnation, claim: claimOf(entry) })
      }
    }
    // The peer is waiting for a digest, so one is sent even if no bucket differs any more.
    if (covered.length > 0 || buckets.length === 0) send()
  }

  #onDigest(link: Link, buckets: readonly number[], entries: readonly DigestEntry[]): void {
    const theirs = new Map(entries.map((entry) => [entry.peerId, entry]))
    for (const [, members] of this.#table.byBucket(buckets)) {
      for (const entry of members) {
        if (isNewer(entry, theirs.get(entry.record.peerId))) this.#links.tell(link, entry.record.peerId, 'record')
      }
    }
    this.#links.sendNews(link)
    const wanted = entries.filter((theirEntry) => {
      const entry = this.#table.get(theirEntry.peerId)
      if (entry === undefined || entry.record.incarnation < theirEntry.incarnation) return true
      return entry.record.incarnation === theirEntry.incarnation && claimOf(entry) < theirEntry.claim
    })
    this.#links.send(link, { type: 'want', peerIds: wanted.map(({ peerId }) => peerId) })
    this.#links.ping(link)
    link.exchangePing = this.#links.sequence
  }
}
