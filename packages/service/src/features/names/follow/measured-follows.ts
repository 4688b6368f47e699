/**
 * Fetches and measures the content of an owner's follow on a server, so that it can be charged to the owner's quota.
 */

import { Backoff, BoundedMap, Tasks } from '@quorate/base'
import type { ClusterPeer } from '@quorate/ports'
import { measureOf } from '../versions/owner-view.ts'
import { type LocalFollowsComponents, MAX_OWNER_FOLLOWS } from './local-follows.ts'

/**
 * Maximum time for which fetched blocks are protected from garbage collection while the holders copy them. After that,
 * the holders have to fetch them from the network.
 */
const HOLD_MS = 3_600_000

export function measuredFollows(api: ClusterPeer): Pick<LocalFollowsComponents, 'measure'> & { stop(): Promise<void> } {
  const tasks = new Tasks()
  /**
   * The bytes fetched so far, by owner and CID. Repeated attempts at content that exceeds the quota are thus charged as
   * waste only once (see `features/owners/room.ts`).
   */
  const progresses = new BoundedMap<string, { bytes: number }>(MAX_OWNER_FOLLOWS.all)
  return {
    /**
     * Calls `claim` with the measured size, and then protects the blocks in the background until the pin has its
     * copies.
     */
    async measure(owner, cid, { mode, origins }, claim, call) {
      const progress = progresses.get(`${owner} ${cid}`) ?? { bytes: 0 }
      progresses.set(`${owner} ${cid}`, progress)
      const fetched = await measureOf(api, owner)({ cid, mode }, claim, { ...call, origins, progress })
      tasks.run(async (signal) => {
        using _held = fetched
        const endMs = performance.now() + HOLD_MS
        for (const backoff = new Backoff(100, 30_000); performance.now() < endMs && (await backoff.wait(signal)); ) {
          const verdict = await api
            .ofOwner(owner)
            .copiesOf(cid, { signal })
            .catch(() => undefined)
          if (verdict !== undefined && verdict.type !== 'waiting') return
        }
      })
    },
    stop: () => tasks.stop()
  }
}
