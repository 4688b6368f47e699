/**
 * Lets a client receive the changes of all pins, through a stream from its server. If the server fails, the stream
 * resumes at another server after the last log index received. `api/events/event-hub.ts` uses this while a caller reads
 * events from this client.
 */

import { pause } from '@quorate/base'
import type { FollowPins } from '@quorate/ports'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import { publishChange } from './follower.ts'
import type { ServerLink } from './server-link.ts'

/** The stream counts as failed after this long without a row. A healthy server sends a row every second. */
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
    // This client has no record of changes before `after`, so it reports `restored`. If `after` is undefined, the
    // server sends that event itself.
    if (after !== undefined) listener({ type: 'restored' }, after)
    void repeat()
    await begun.promise.catch((error: unknown) => {
      stopping.abort()
      throw error
    })
    return () => stopping.abort()
  }
}
