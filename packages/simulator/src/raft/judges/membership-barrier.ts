/**
 * Ongaro's correction of 2015 (raft-dev, "bug in single-server membership changes"): a leader starts a membership
 * change only when the configuration in force and an entry of its own term are committed. Otherwise it may build on a
 * configuration that another leader replaces, and two majorities without a common member may decide.
 */

import { type Entry, EntryKind, type Index } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import { configOf } from '../log-image.ts'
import type { NodeView } from './view.ts'

export class MembershipBarrier {
  /**
   * A leader is about to append entries of its own. `commitIndex` returns the index up to which it considers entries
   * committed.
   */
  appends(view: NodeView, entries: readonly Entry[], commitIndex: () => Index): void {
    for (const entry of entries) {
      if (entry.kind !== EntryKind.config) continue
      const before = view.log.config(0)
      const after = configOf(entry)
      // Leaving a joint configuration ends a change and does not start one.
      if (before.outgoing.length > 0 && after.outgoing.length === 0) continue
      const committed = commitIndex()
      const configIndex = view.log.configIndex(0)
      if (committed < configIndex) {
        throw new Violation(
          'membership-barrier',
          `n${view.slot} begins a change at ${entry.index} on the uncommitted configuration of ${configIndex}`
        )
      }
      if ((view.log.termAt(committed) ?? 0) !== entry.term) {
        throw new Violation(
          'membership-barrier',
          `n${view.slot} begins a change at ${entry.index} in term ${entry.term}, with nothing of that term committed (commit index ${committed})`
        )
      }
    }
  }
}
