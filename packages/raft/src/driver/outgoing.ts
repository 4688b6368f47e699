/**
 * Sends messages through the transport. All are sent at once, except an AppendEntries without entries, which only tells
 * a follower the leader's commit index: it waits for the next turn. Under load that turn has entries for the same
 * follower, which carry the commit index as well, and the empty message is dropped. This saves a message that would
 * cost each side as much as a full one. Created by `parts.ts`.
 *
 * Dropping it is safe, because Raft tolerates lost messages and the later message carries a commit index and a read
 * position at least as high.
 */

import type { AppendEntriesRequest, Message } from '../core/messages.ts'
import type { NodeId } from '../core/types.ts'

export class Outgoing {
  readonly #send: (to: NodeId, message: Message) => void
  /** Messages of this turn. */
  #fresh = new Map<NodeId, AppendEntriesRequest>()
  /** Messages of the previous turn. */
  #held = new Map<NodeId, AppendEntriesRequest>()

  constructor(send: (to: NodeId, message: Message) => void) {
    this.#send = send
  }

  send(to: NodeId, message: Message): void {
    if (message.type !== 'append-entries-request') {
      this.#send(to, message)
      return
    }
    if (message.entries.length === 0) {
      // A message that has already waited for one turn is sent at the end of this turn, with the newest content. It is
      // not delayed again.
      if (this.#held.has(to)) this.#held.set(to, message)
      else this.#fresh.set(to, message)
      return
    }
    this.#held.delete(to)
    this.#fresh.delete(to)
    this.#send(to, message)
  }

  /** Sends the messages that have waited for one turn. @returns whether messages are waiting for the next turn */
  endTurn(): boolean {
    for (const [to, message] of this.#held) this.#send(to, message)
    const sent = this.#held
    sent.clear()
    this.#held = this.#fresh
    this.#fresh = sent
    return this.#held.size > 0
  }
}
