/**
 * A leader must refuse proposals while more entries wait to be applied than its limits allow. Otherwise a group under
 * too much load falls behind without end. Called by a simulated node for each accepted proposal.
 */

import type { CoreOptions, Effect, Index } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { NodeView } from './view.ts'

/**
 * @param effect - the indexes of the proposal
 * @param appliedIndex - the applied index of the leader when it accepted the proposal
 * @throws {Violation} when more than `maxUncommittedEntries` wait, and at least one waited before
 */
export function intakeBounded(
  view: NodeView,
  { first, last }: Extract<Effect, { type: 'proposed' }>,
  appliedIndex: Index,
  { maxUncommittedEntries }: CoreOptions
): void {
  if (last - appliedIndex <= maxUncommittedEntries || first - 1 <= appliedIndex) return
  throw new Violation(
    'intake',
    `n${view.slot} accepted a proposal at ${first}, so that ${last - appliedIndex} entries wait, but only ${maxUncommittedEntries} may`
  )
}
