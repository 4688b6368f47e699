/** Reads the locks of trees from a server's state (`state/trees/lock-table.ts`), and changes them on the leader. */

import { type AbortOptions, FairSlots } from '@quorate/base'
import type { FileLock, LockRequest } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { LOCKS_LEVEL } from '../../state/feature-levels.ts'
import type { LockChange } from '../../state/trees/lock-ops.ts'
import { LOCK_LIMITS, type LockMoment, LockTable } from '../../state/trees/lock-table.ts'
import type { Server } from './needs.ts'

type Parts = Pick<Server, 'state' | 'consensus'>

const CONCURRENT_COMMITS = 8

/** While the cluster's time is unknown, as after a restart, a lock binds for up to an hour after its end. */
const momentOf = (state: Parts['state']): LockMoment => ({
  nowMs: Math.floor(clusterClock.now()) - (clusterClock.isKnown ? 0 : 1000 * LOCK_LIMITS.seconds),
  tokens: state.tokens()
})

/** Returns the locks that the changes of a tree must respect. */
export const bindingLocks = (state: Parts['state'], tree: string): FileLock[] =>
  // For 0.26.0: such a client names no issuer, and does not send the lock's token with its own changes.
  state
    .locks()
    .held(tree, momentOf(state))
    .filter(({ issuer }) => issuer !== undefined)

export class LocalLocks {
  readonly #parts: Parts
  /** For 0.26.0: below `LOCKS_LEVEL`, only the leader has the locks, and they end with its term. */
  #ofTerm = new LockTable()
  /** Each command stores all locks of its tree again, so the trees take turns. */
  readonly #commits = new FairSlots(CONCURRENT_COMMITS, 1)

  constructor(components: Parts) {
    this.#parts = components
  }

  endTerm(): void {
    this.#ofTerm = new LockTable()
  }

  /** Answers a request for which this server need not ask the leader. Returns undefined for any other. */
  read(tree: string, request: LockRequest): readonly FileLock[] | undefined {
    const { state, consensus } = this.#parts
    if (request.op !== 'list' || !consensus.hasLevel(LOCKS_LEVEL)) return undefined
    return state.locks().answer(tree, request, momentOf(state))
  }

  /** Answers any request. The queue checks the leader's state, so only the leader can tell when a lock is released. */
  async lead(tree: string, request: LockRequest, call: Required<AbortOptions>): Promise<readonly FileLock[]> {
    const { state, consensus } = this.#parts
    if (!consensus.hasLevel(LOCKS_LEVEL)) {
      const [table, at] = [this.#ofTerm, { nowMs: performance.now(), tokens: state.tokens() }]
      return await perform(
        () => table,
        tree,
        request,
        at,
        async (change) => table.apply(tree, change, at)
      )
    }
    await consensus.readBarrier(call)
    await clusterClock.whenKnown(call.signal)
    const at = momentOf(state)
    return await perform(
      () => state.locks(),
      tree,
      request,
      at,
      async (change) => {
        const command = { kind: 'tree-lock', tree, nowMs: at.nowMs, change } as const
        const { result } = await this.#commits.run(tree, () => consensus.commit(command, call))
        if (!result.ok) throw new Error(`cannot change the locks of the tree: ${result.message}`)
      }
    )
  }
}

/** @param apply - is not called for a request that would change nothing */
async function perform(
  table: () => LockTable,
  tree: string,
  request: LockRequest,
  at: LockMoment,
  apply: (change: LockChange) => Promise<unknown>
): Promise<readonly FileLock[]> {
  const before = table().answer(tree, request, at)
  if (request.op === 'list' || before.length === 0) return before
  const token = request.op === 'take' ? request.lock.token : request.op === 'renew' ? request.token : undefined
  if (token !== undefined && before[0]!.token !== token) return before
  await apply(request)
  if (token === undefined) return before
  // Another request may have come first, or there was no room.
  const isHeld = table()
    .held(tree, at)
    .some((lock) => lock.token === token)
  return table()
    .answer(tree, request, at)
    .filter((lock) => isHeld || lock.token !== token)
}
