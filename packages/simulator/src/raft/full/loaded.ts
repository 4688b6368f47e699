/**
 * A judge of the full mode: a node must start with exactly what its disk holds. Called by `full-node.ts` when a core is
 * created.
 */

import type { CoreInit, Index, Term } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { DiskImage } from '../disk.ts'
import type { NodeView } from '../judges/view.ts'

/** The extent of the data on a disk. */
export interface DiskExtent {
  readonly term: Term
  readonly lastIndex: Index
  readonly lastChain: number
}

export const diskExtentOf = ({ hardState, log }: DiskImage): DiskExtent => ({
  term: hardState.term,
  lastIndex: log.lastIndex,
  lastChain: log.lastChain
})

/**
 * Checks that a node starts with exactly the data on its disk, and that the disk still contains everything from before,
 * unless it was damaged.
 */
export function judgeLoaded(
  view: NodeView,
  { hardState, base, entries }: CoreInit,
  before: DiskExtent | undefined
): void {
  const { disk } = view
  const lastIndex = base.index + entries.length
  const lastChain = entries.at(-1)?.chain ?? base.chain
  const wrong = (what: string): Violation => new Violation('loaded', `${view.id} starts with ${what}`)
  if (hardState.term !== disk.hardState.term || hardState.votedFor !== disk.hardState.votedFor) {
    throw wrong(
      `term ${hardState.term} and a vote for ${hardState.votedFor}; its disk says ${disk.hardState.term} and ${disk.hardState.votedFor}`
    )
  }
  if (base.index !== disk.log.base.index || base.chain !== disk.log.base.chain)
    throw wrong(`a log after ${base.index}; on its disk it begins after ${disk.log.base.index}`)
  if (lastIndex !== disk.log.lastIndex || lastChain !== disk.log.lastChain)
    throw wrong(`a log up to ${lastIndex}; on its disk it goes to ${disk.log.lastIndex}`)
  if (before === undefined) return
  if (hardState.term < before.term) throw wrong(`term ${hardState.term}, and ${before.term} was on its disk`)
  if (!disk.log.holds(before.lastIndex, before.lastChain))
    throw wrong(`a log up to ${lastIndex}, and another up to ${before.lastIndex} was on its disk`)
}
