/** Fetches and measures the content of owners' follows, on a server. */

import { Backoff, BoundedMap, Tasks } from '@quorate/base'
import type { ClusterPeer } from '@quorate/ports'
import { measureOf } from '../versions/owner-view.ts'
import type { LocalFollowsComponents } from './local-follows.ts'
import { MAX_OWNER_FOLLOWS } from './local-follows.ts'

/** After this time without copies the blocks may be collected here. The holders then fetch them from the network. */
const HOLD_MS = 3_600_000

export function measuredFollows(api: ClusterPeer): Pick<LocalFollowsComponents, 'measure'> & { stop(): Promise<void> } {
  const tasks = new Tasks()
  /** By owner and CID, so that the attempts for content that does not fit count once as waste. */
  const progresses = new BoundedMap<string, { bytes: number }>(MAX_OWNER_FOLLOWS.all)
  return {
    /** Calls `claim` with the size, and keeps the blocks until the claim has its copies. */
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
