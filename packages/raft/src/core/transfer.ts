/**
 * Transfers of leadership (dissertation §3.10). The leader brings the target up to date and tells it to campaign at once. Meanwhile it refuses
 * proposals. It gives up after an election timeout, or after half of one if no caller requested the transfer.
 *
 * A leader that must step down because it was removed, or because its disk hangs, sends the same message without waiting. `fitness.ts` chooses the
 * target, and starts transfers for health and priority.
 */

import { bestSuccessor, isClearlyWell } from './fitness.ts'
import { timeoutMs } from './pace.ts'
import { becomeFollower } from './roles.ts'
import type { CoreState, Leading } from './state.ts'
import type { NodeId } from './types.ts'

/** A transfer without a request ends after this many election timeouts. The successor has almost all entries already, and clients are waiting. */
const OWN_ACCORD_TIMEOUTS = 0.5

/** Begins a requested transfer to `to`, or to the best voter. */
export function beginTransfer(s: CoreState, ticket: number, to: NodeId | undefined): void {
  if (s.leading === undefined) {
    s.refuseNotLeader(ticket)
    return
  }
  if (s.transfer !== undefined) {
    s.refuse(ticket, 'transferring', `leadership is already being transferred to ${s.transfer.to}`)
    return
  }
  const target = to ?? bestSuccessor(s, s.leading)?.id
  if (target === undefined || target === s.id || !s.log.config.config.voters.includes(target)) {
    const why =
      target === undefined
        ? 'no other voter is fit to lead'
        : target === s.id
          ? 'it is already the leader'
          : 'it is not a voter'
    s.refuse(
      ticket,
      'illegal-change',
      `cannot transfer leadership${target === undefined ? '' : ` to ${target}`}: ${why}`
    )
    return
  }
  handOver(s, target, ticket, to !== undefined)
}

/**
 * Begins a transfer.
 *
 * @param ticket - of the request, if there is one
 */
export function handOver(s: CoreState, to: NodeId, ticket: number | undefined, named: boolean): void {
  const timeouts = ticket === undefined ? OWN_ACCORD_TIMEOUTS : 1
  s.transfer = { ticket, to, named, deadlineMs: s.nowMs + timeouts * timeoutMs(s), sent: false }
}

/** Tells the successor to campaign once it has all entries, because then it can win. Called at the end of each step of a leader. */
export function continueTransfer(s: CoreState, leading: Leading): void {
  const { transfer } = s
  if (transfer === undefined || transfer.sent) return
  let successor = leading.peers.get(transfer.to)
  if (transfer.ticket === undefined && successor !== undefined && !isClearlyWell(successor)) {
    // The successor is no longer well, and there is no request to fulfil.
    s.transfer = undefined
    return
  }
  if (!transfer.named && successor?.health === 'unfit') {
    // The successor is no longer fit. Chooses another one; without any, this leader stays.
    successor = bestSuccessor(s, leading)
    transfer.to = successor?.id ?? transfer.to
  }
  if (successor?.matchIndex !== s.log.lastIndex) return
  transfer.sent = true
  s.send(transfer.to, { type: 'timeout-now', term: s.term })
}

/** Answers the request once another node leads, or the time is over. */
export function settleTransfer(s: CoreState): void {
  const { transfer } = s
  if (transfer === undefined) return
  if (s.leading === undefined && s.leader !== undefined) {
    s.transfer = undefined
    if (transfer.ticket !== undefined) s.out.push({ type: 'transferred', ticket: transfer.ticket })
  } else if (s.nowMs >= transfer.deadlineMs) {
    s.transfer = undefined
    if (transfer.ticket === undefined) return
    s.refuse(
      transfer.ticket,
      'transfer-failed',
      `${transfer.to} did not take over within ${Math.round(timeoutMs(s))} ms`
    )
  }
}

/** Stops leading now, and asks the best voter to campaign at once instead of after an election timeout. */
export function stepDownInFavour(s: CoreState, leading: Leading): void {
  const target = bestSuccessor(s, leading)
  if (target !== undefined) s.send(target.id, { type: 'timeout-now', term: s.term })
  becomeFollower(s, s.term, undefined)
}
