/** The signal of one answer of the gateway. `AbortSignal.any` and a new exception for each request would cost as much as sending a small file. */

import type { ServerResponse } from 'node:http'

const CLIENT_GONE = new DOMException('the client went away', 'AbortError')

/**
 * Aborts when the answer closes before its end, or when one of the outer signals aborts.
 *
 * @param response - must have its socket. An answer that waits behind another one on its connection may never close
 */
export function answerSignal(response: ServerResponse, outer: readonly AbortSignal[]): AbortSignal {
  const controller = new AbortController()
  const follow = (): void => controller.abort(outer.find(({ aborted }) => aborted)?.reason)
  for (const signal of outer) {
    if (signal.aborted) follow()
    signal.addEventListener('abort', follow)
  }
  const close = (): void => {
    for (const signal of outer) signal.removeEventListener('abort', follow)
    if (!response.writableEnded) controller.abort(CLIENT_GONE)
  }
  if (response.closed) close()
  else response.once('close', close)
  return controller.signal
}
