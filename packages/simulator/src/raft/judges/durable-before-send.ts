/**
 * What a message promises must be on the sender's disk when it is sent: the vote it grants, the entries it
 * acknowledges, the term in which the sender campaigns or leads. Otherwise a crash right after the message would break
 * the promise. Pre-votes and refusals promise nothing.
 */

import type { Message } from '../../../../raft/src/core/messages.ts'
import type { NodeId } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { NodeView } from './view.ts'

const broken = (view: NodeView, message: Message, what: string): Violation =>
  new Violation('durable-before-send', `n${view.slot} sends ${message.type} of term ${message.term}, but ${what}`)

/** @throws {Violation} when the message is sent too early */
export function durableBeforeSend(view: NodeView, to: NodeId, message: Message): void {
  const { hardState, log } = view.disk
  switch (message.type) {
    case 'vote-response':
      if (
        message.granted &&
        (hardState.term < message.term || (hardState.term === message.term && hardState.votedFor !== to))
      ) {
        throw broken(
          view,
          message,
          `its disk says term ${hardState.term}, vote for ${hardState.votedFor}, not for ${to}`
        )
      }
      return
    case 'vote-request':
      if (hardState.term < message.term || (hardState.term === message.term && hardState.votedFor !== view.id)) {
        throw broken(view, message, `its disk says term ${hardState.term}, vote for ${hardState.votedFor}`)
      }
      // If the candidate has lost the election in the meantime, the winner may have cut its log. The answers no longer
      // count then.
      if (view.role === 'candidate' && hardState.term === message.term && log.lastIndex < message.lastIndex) {
        throw broken(
          view,
          message,
          `it claims a log up to ${message.lastIndex}, but the log on its disk ends at ${log.lastIndex}`
        )
      }
      return
    case 'append-entries-response':
      if (!message.success) return
      if (hardState.term < message.term) throw broken(view, message, `its disk says term ${hardState.term}`)
      // In a later term, the log may have been cut since the answer was created.
      if (hardState.term === message.term && log.lastIndex < message.index) {
        throw broken(view, message, `it acknowledges ${message.index}, with ${log.lastIndex} on disk`)
      }
      return
    case 'install-snapshot-response':
      if (message.outcome === 'installed' && hardState.term === message.term && log.lastIndex < message.index) {
        throw broken(view, message, `it acknowledges ${message.index}, with ${log.lastIndex} on disk`)
      }
      return
    case 'append-entries-request':
    case 'install-snapshot-request':
    case 'timeout-now':
      if (hardState.term < message.term) throw broken(view, message, `its disk says term ${hardState.term}`)
      return
    default:
      return
  }
}
