/**
 * Checks the feature level of the group. A leader raises it only when every member, learners included, runs a version
 * that knows the new level. Nodes never forget a committed level, whatever they restart, compact or install.
 */

import { levelOf } from '../../../../raft/src/core/announcements.ts'
import { membersOf } from '../../../../raft/src/core/members.ts'
import { type CoreStatus, type Entry, EntryKind, type Index, type NodeId } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { NodeView } from './view.ts'

export class FeatureLevels {
  /** `#knownFrom[n]` is the lowest commit index with which a node reported level n or a higher one. */
  readonly #knownFrom: (Index | undefined)[] = []

  readonly #views: readonly NodeView[]
  readonly #slotOf: ReadonlyMap<NodeId, number>

  constructor(views: readonly NodeView[], slotOf: ReadonlyMap<NodeId, number>) {
    this.#views = views
    this.#slotOf = slotOf
  }

  /** The highest level at which a node took part. */
  get highest(): number {
    return Math.max(1, this.#knownFrom.length - 1)
  }

  /** The highest level that the version of this node knows. */
  knownBy(id: NodeId): number {
    return this.#views[this.#slotOf.get(id) ?? -1]?.version ?? 1
  }

  /** A leader is about to add these entries to its log. */
  appends(view: NodeView, entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.kind !== EntryKind.level) continue
      const level = levelOf(entry) ?? 0
      const old = membersOf(view.log.config(0)).find((id) => this.knownBy(id) < level)
      if (old === undefined) continue
      throw new Violation(
        'feature-levels',
        `n${view.slot} raises the level to ${level} at ${entry.index}, and ${old} knows ${this.knownBy(old)}`
      )
    }
  }

  reports(view: NodeView, { level, commitIndex, supportedLevel }: CoreStatus): void {
    if (level > supportedLevel) {
      throw new Violation('feature-levels', `n${view.slot} takes part at level ${level}, and knows ${supportedLevel}`)
    }
    for (let n = 1; n <= level; n++) this.#knownFrom[n] = Math.min(this.#knownFrom[n] ?? commitIndex, commitIndex)
    const next = this.#knownFrom[level + 1]
    if (next !== undefined && next <= commitIndex) {
      throw new Violation(
        'feature-levels',
        `n${view.slot} is at level ${level} with commit index ${commitIndex}, and level ${level + 1} was in force at ${next}`
      )
    }
  }
}
