/**
 * One node as the judges see it, built only from its effects, its messages and its disk. Its own `status` is compared
 * with this view, and is never part of it.
 */

import type { HardState, Health, Index, Role, Term } from '../../../../raft/src/core/types.ts'
import type { DiskImage } from '../disk.ts'
import { LogImage } from '../log-image.ts'

export class NodeView {
  readonly slot: number
  readonly id: string
  readonly disk: DiskImage
  alive = false
  role: Role = 'follower'
  /** The log in the node's memory: the log on disk at the start, and all persist effects since. */
  log: LogImage
  /** The hard state in the node's memory. */
  hardState: HardState
  /** The last entry that was passed to `apply` since the last start. */
  handedToApply: Index = 0
  /** The highest index that the node considered committed since its last start. */
  commitIndex: Index = 0
  /** The term in which the node was leader before the current step. 0 if it was not. */
  ledInTerm: Term = 0
  /** The index from which the current step truncated the log. 0 if it did not. */
  truncatedFrom: Index = 0
  /**
   * When the oldest write that is not durable yet was requested, in milliseconds of the node's clock. Undefined if
   * there is none.
   */
  oldestWriteMs: number | undefined
  /** Whether a snapshot is being fetched or installed. */
  installing = false
  /** The health that the driver reported to the node, and its configured priority. */
  health: Health = 'good'
  priority = 0
  /** The version that runs under this name, or ran last. Version n knows the feature levels up to n. */
  version = 1
  /** Whether the state of the node was corrupted. */
  broken = false

  constructor(slot: number, id: string, disk: DiskImage) {
    this.slot = slot
    this.id = id
    this.disk = disk
    this.log = new LogImage(disk.log.base, disk.log.entries)
    this.hardState = disk.hardState
  }

  /** The node starts from its disk. */
  started(): void {
    this.alive = true
    this.role = 'follower'
    this.log = new LogImage(this.disk.log.base, this.disk.log.entries)
    this.hardState = this.disk.hardState
    this.handedToApply = this.disk.state.index
    this.commitIndex = this.disk.state.index
    this.ledInTerm = 0
    this.truncatedFrom = 0
    this.oldestWriteMs = undefined
    this.installing = false
    this.health = 'good'
  }
}
