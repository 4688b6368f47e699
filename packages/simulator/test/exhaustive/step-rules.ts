/**
 * Checks the rules that a single step of one node can break, with the judges of the simulator: promises are durable before they are sent, a leader
 * never truncates its log, and a membership change waits until it is allowed. Called once for each distinct step of a core.
 */

import type { Message } from '../../../raft/src/core/messages.ts'
import type { Entry, LogBase, NodeId } from '../../../raft/src/core/types.ts'
import { durableBeforeSend } from '../../src/raft/judges/durable-before-send.ts'
import { LeaderAppendOnly } from '../../src/raft/judges/leader-append-only.ts'
import { MembershipBarrier } from '../../src/raft/judges/membership-barrier.ts'
import { NodeView } from '../../src/raft/judges/view.ts'
import { LogImage } from '../../src/raft/log-image.ts'
import { Violation } from '../../src/violation.ts'
import type { NodeState } from './nodes.ts'

const appendOnly = new LeaderAppendOnly()
const barrier = new MembershipBarrier()

/** @returns the rule that the step from `before` to `after` breaks, or undefined */
export function checkStep(
  id: NodeId,
  before: NodeState,
  after: NodeState,
  sends: readonly { readonly to: NodeId; readonly message: Message }[],
  base: LogBase
): Violation | undefined {
  const log = new LogImage(base, after.disk.entries)
  const disk = { hardState: after.disk.hardState, log, state: { index: 0, digest: 0, registers: [] }, snapshots: [] }
  const view = new NodeView(after.slot, id, disk)
  view.role = after.role
  view.hardState = { term: after.term, votedFor: undefined }
  view.ledInTerm = before.role === 'leader' ? before.term : 0
  view.truncatedFrom = firstDropped(before.log, after.log)
  try {
    for (const { to, message } of sends) durableBeforeSend(view, to, message)
    appendOnly.stepped(view)
    if (before.role === 'leader' && after.role === 'leader') {
      view.log = new LogImage(base, before.log)
      for (const entry of after.log.slice(before.log.length)) {
        barrier.appends(view, [entry], () => after.commitIndex)
        view.log.append(entry)
      }
    }
    return undefined
  } catch (error) {
    if (error instanceof Violation) return error
    throw error
  }
}

/** The first index at which `after` lacks an entry of `before`. 0 if there is none. */
export function firstDropped(before: readonly Entry[], after: readonly Entry[]): number {
  for (let i = 0; i < before.length; i++) {
    if (after[i]?.chain !== before[i]?.chain) return i + 1
  }
  return 0
}
