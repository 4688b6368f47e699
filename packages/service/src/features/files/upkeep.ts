/**
 * The background worker `trees`. On the leader, it deletes removed files whose retention period has passed, and cancels
 * versions that an earlier leader has left staged. It also makes an owner's default history give way after new pins or
 * a lower quota have taken its room.
 */

import { type AbortOptions, LoopWorker, nextBeat, pause, type WorkerStatus } from '@quorate/base'
import type { IpfsConnector, TreeEdit } from '@quorate/ipfs'
import { clusterClock } from '@quorate/rules'
import type { StoredTree, StoredTrees } from '../../state/trees/stored-tree.ts'
import type { Change } from './change.ts'
import type { TreeQueue } from './queue.ts'
import { RemovedFiles } from './removed-files.ts'
import { readFolders } from './tree-reader.ts'
import type { TreeSpace } from './tree-space.ts'

const INTERVAL_MS = 1000
/** After a failure, the removed files of that tree are left alone for this long. */
const RETRY_MS = 30_000

export interface UpkeepComponents {
  readonly trees: () => StoredTrees
  readonly isLeader: () => boolean
  readonly queue: Pick<TreeQueue, 'tidy'>
  readonly space: Pick<TreeSpace, 'excessOf'>
  readonly connector: IpfsConnector
  readonly send: (tree: string, change: Change, call: AbortOptions) => Promise<unknown>
  /** Returns the time on which the servers agree. The leader's own clock could be far ahead. */
  readonly commonTime: (call: AbortOptions) => Promise<number>
}

export class Upkeep extends LoopWorker {
  readonly #parts: UpkeepComponents
  /** The trees whose removed files are being deleted, or whose last attempt has just failed. */
  readonly #busy = new Set<string>()

  constructor(components: UpkeepComponents) {
    super('trees')
    this.#parts = components
  }

  protected async run(signal: AbortSignal): Promise<void> {
    const { trees, isLeader, queue } = this.#parts
    while (await nextBeat(INTERVAL_MS, signal))
      for (const tree of isLeader() ? trees().values() : []) {
        if (tree.staged !== undefined) queue.tidy(tree.id)
        const isExpired = clusterClock.hasPassed(tree.expiresAtMs ?? Infinity)
        if (this.#busy.has(tree.id) || !(isExpired || tree.past?.softBytes)) continue
        this.#busy.add(tree.id)
        this.tasks.run(() => this.#trim(tree, isExpired, signal).finally(() => this.#busy.delete(tree.id)))
      }
  }

  async #trim(tree: StoredTree, isExpired: boolean, signal: AbortSignal): Promise<void> {
    try {
      const change = await (isExpired ? this.#expiry(tree, signal) : this.#givingWay(tree, signal))
      if (change === undefined) return
      await this.#parts.send(tree.id, change, { signal })
      this.activity.finish()
    } catch (error) {
      this.activity.fail(error)
      await pause(RETRY_MS, signal, { ref: false })
    }
  }

  async #expiry({ current }: StoredTree, signal: AbortSignal): Promise<Change> {
    const { connector, commonTime } = this.#parts
    const nowMs = await commonTime({ signal })
    const buckets = await new RemovedFiles(readFolders(connector, signal), current?.outer).buckets()
    const removed = buckets.flatMap(({ untilMs }): TreeEdit[] =>
      untilMs <= nowMs ? [{ op: 'rm', path: `/${untilMs}`, force: true }] : []
    )
    return { removed, isRewrite: true, isExpiry: true }
  }

  /** The queue decides at the commit how much must go. */
  async #givingWay(tree: StoredTree, signal: AbortSignal): Promise<Change | undefined> {
    return (await this.#parts.space.excessOf(tree, [], tree, signal)) > 0
      ? { freeBytes: 0, isRewrite: true }
      : undefined
  }

  override status(): WorkerStatus {
    return this.#parts.isLeader() ? this.activity.status() : this.activity.standby()
  }
}
