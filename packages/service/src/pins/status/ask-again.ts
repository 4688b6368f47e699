/**
 * Retries status requests to another peer after temporary errors. Used by `cluster-status.ts` and `chosen-copies.ts`.
 *
 * A peer that has just joined or restarted may reject a request, because it does not know the requester as a member yet
 * or because its tracker is still starting. The connection may also break during the request.
 */

import { type AbortOptions, errorCode, retry } from '@quorate/base'

const PAUSE_MS = 100

const passingCodes: ReadonlySet<unknown> = new Set(['forbidden', 'unknown-method', 'not-ready', 'connection-lost'])

/**
 * Calls `ask`, and retries it after a temporary error.
 *
 * @param ask - sends the request. It must be safe to repeat
 * @param timeoutMs - how long to keep retrying. An attempt that has already started is not interrupted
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

/** Like `askAgain`, for a request that returns a stream. It retries only until the first item has arrived. */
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
