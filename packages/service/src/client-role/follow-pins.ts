/**
 * Follows all changes of the pinset on a client, through a stream from its server. If the server fails, the next one continues after the last log
 * index. Used by `api/events/event-hub.ts` while somebody reads the events of this client.
 */

import { pause } from '@quorate/base'
import type { FollowPins } from '@quorate/ports'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import { publishChange } from './follower.ts'
import type { ServerLink } from './server-link.ts'

/** A server sends something each second. */
const SILENCE_MS = 6_000
const RETRY_MS = 1_000

export function createFollowPins(link: ServerLink): FollowPins {
  return async (listener, after) => {
    const stopping = new AbortController()
    const { signal } = stopping
    const begun = Promise.withResolvers<void>()
    let last = after
    const run = async (): Promise<void> => {
      const request = () => ({ after: last })
      const rows = link.stream(
        'follow the pins',
        rpcMethods.pins.changes,
        request,
        { signal },
        { timeoutMs: SILENCE_MS }
      )
      for await (const { index, changes } of rows) {
        for (const change of changes) publishChange(listener, change, index)
        last = index
        begun.resolve()
      }
    }
    const repeat = async (): Promise<void> => {
      do await run().catch(begun.reject)
      while (await pause(RETRY_MS, signal))
    }
    // Everything before is unknown. Without `after`, the server says so.
    if (after !== undefined) listener({ type: 'restored' }, after)
    void repeat()
    await begun.promise.catch((error: unknown) => {
      stopping.abort()
      throw error
    })
    return () => stopping.abort()
  }
}
