/**
 * Remembers the last start of each member, the highest term of its messages, and how much of the log it acknowledged.
 * With this a node detects a member whose disk was restored from an older copy. Such a member could vote twice in a
 * term, or no longer have entries that it acknowledged.
 *
 * The transport checks each hello and records each message. The application stores the table on disk from time to time,
 * without a sync (`seen-file.ts`). It is needed only to detect a restored disk after all peers were restarted.
 *
 * A start is valid if its number is higher than any seen before, or if it is the last one seen. Two starts with the
 * same number mean that a copy was restored; the random boot ID distinguishes them. If the number is higher, the disk
 * must also contain the recorded term, because terms never decrease. If it has the same term, it must contain the
 * entries acknowledged in that term, because acknowledged entries are not cut within a term. In a later term they may
 * be.
 */

import { BoundedMap } from '@quorate/base'
import type { Message } from '../core/messages.ts'
import type { Index, NodeId, Term } from '../core/types.ts'
import type { NodeStart } from '../ports.ts'
import { peerOf } from './node-name.ts'

/** The most names remembered. When there are more, the least recently connected one is forgotten. */
const MAX_NAMES = 1024

/** What this node remembers of one member. */
export interface Seen {
  boot: number
  bootId: string
  /** The highest term that the member must have on disk, according to its messages. */
  term: Term
  /**
   * The member acknowledged the log up to `matchIndex` to this node, which was the leader of `matchTerm`.
   * `matchTerm <= term`.
   */
  matchTerm: Term
  matchIndex: Index
  /** Why this member is refused. Undefined if it is not. */
  lost: string | undefined
}

export class PeersSeen {
  readonly #seen = new BoundedMap<NodeId, Seen>(MAX_NAMES)
  /** Increases with each change that should be written to disk. */
  changeCount = 0

  constructor(records: Iterable<readonly [NodeId, Seen]> = []) {
    for (const [name, seen] of records) this.#seen.set(name, { ...seen })
  }

  /** @returns why this start contradicts what the member sent before; undefined if it does not */
  objection(name: NodeId, nodeStart: NodeStart): string | undefined {
    const seen = this.#seen.get(name)
    if (seen === undefined) return undefined
    if (seen.lost !== undefined) return seen.lost
    if (nodeStart.bootId === seen.bootId) return undefined
    const older = 'its data was put back to an older copy, or it runs twice'
    if (nodeStart.boot <= seen.boot)
      return `start ${nodeStart.boot} of ${name} comes after start ${seen.boot} was seen: ${older}`
    if (nodeStart.term < seen.term)
      return `${name} has term ${nodeStart.term} on disk, and spoke in term ${seen.term}: ${older}`
    if (
      nodeStart.lastIndex !== undefined &&
      nodeStart.term === seen.matchTerm &&
      nodeStart.lastIndex < seen.matchIndex
    ) {
      return `${name} has ${nodeStart.lastIndex} entries on disk, and acknowledged ${seen.matchIndex} in term ${seen.matchTerm}: ${older}`
    }
    return undefined
  }

  /** Records an accepted hello. @returns the record, to be passed to `recordMessage` */
  recordHello(name: NodeId, nodeStart: NodeStart): Seen {
    const known = this.#seen.get(name)
    const record = known ?? { boot: 0, bootId: '', term: 0, matchTerm: 0, matchIndex: 0, lost: undefined }
    if (record.bootId !== nodeStart.bootId) this.changeCount++
    record.boot = nodeStart.boot
    record.bootId = nodeStart.bootId
    record.term = Math.max(record.term, nodeStart.term)
    // Reinserts the record, so that the map stays sorted from the least to the most recently connected.
    this.#seen.set(name, record)
    return record
  }

  /** Records the term and the acknowledged entries of a message. */
  recordMessage(record: Seen, message: Message): void {
    switch (message.type) {
      case 'append-entries-response':
        if (message.success && (message.term > record.matchTerm || message.index > record.matchIndex)) {
          if (message.term < record.matchTerm) return
          record.matchTerm = message.term
          record.matchIndex = message.index
          this.changeCount++
        }
        break
      case 'vote-response':
      case 'append-entries-request':
      case 'install-snapshot-response':
        break
      default:
        // The term of a pre-vote has not begun yet. The other messages contain nothing to record.
        return
    }
    if (message.term > record.term) {
      record.term = message.term
      this.changeCount++
    }
  }

  /** Refuses this member from now on, because a leader found that it does not have the data that it acknowledged. */
  refuse(name: NodeId, why: string): void {
    const record = this.#seen.get(name) ?? this.recordHello(name, { boot: 0, bootId: '', term: 0, lastIndex: 0 })
    record.lost = why
    this.changeCount++
  }

  /** Whether any name of this peer is recorded. */
  knowsPeer(peer: string): boolean {
    for (const name of this.#seen.keys()) if (peerOf(name) === peer) return true
    return false
  }

  entries(): IterableIterator<[NodeId, Seen]> {
    return this.#seen.entries()
  }
}
