/**
 * Requests the status of pins from another peer, and retries temporary errors. A peer that has just joined or restarted cannot answer yet,
 * because it does not know the caller as a member or its tracker is still starting. A connection may also break during the request. Called by
 * `cluster-status.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import { errorCode, retry } from '@quorate/base'

const PAUSE_MS = 100

const passingCodes: ReadonlySet<unknown> = new Set(['forbidden', 'unknown-method', 'not-ready', 'connection-lost'])

/**
 * @param ask - must be safe to repeat
 * @param timeoutMs - no new attempt starts after this time
 * @throws the error of the last attempt
 */
export async function askAgain<T>(ask: () => Promise<T>, timeoutMs: number, { signal }: AbortOptions = {}): Promise<T> {
  return await retry(ask, {
    firstPauseMs: PAUSE_MS,
    timeoutMs,
    isTemporary: (error) => passingCodes.has(errorCode(error)),
    ...(signal === undefined ? {} : { signal })
  })
}

/** Like `askAgain`, for a stream of items. Retries until the first item arrives. */
export async function* listAgain<T>(
  ask: () => AsyncIterable<T>,
  timeoutMs: number,
  options: AbortOptions = {}
): AsyncGenerator<T> {
  const begin = async () => {
    const iterator = ask()[Symbol.asyncIterator]()
    return { iterator, first: await iterator.next() }
  }
  const { iterator, first } = await askAgain(begin, timeoutMs, options)
  try {
    for (let item = first; item.done !== true; item = await iterator.next()) yield item.value
  } finally {
    await iterator.return?.()
  }
}
