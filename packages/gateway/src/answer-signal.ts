/** The signal of one answer of the gateway. `AbortSignal.any` and a new exception for each request would cost as much as sending a small file. */

import type { ServerResponse } from 'node:http'

const CLIENT_GONE = new DOMException('the client went away', 'AbortError')

/** Aborts the controller when the answer closes before its end, or when one of the outer signals aborts. */
export function answerSignal(
  response: ServerResponse,
  controller: AbortController,
  outer: readonly AbortSignal[]
): AbortSignal {
  const follow = (): void => controller.abort(outer.find(({ aborted }) => aborted)?.reason)
  for (const signal of outer) {
    if (signal.aborted) follow()
    signal.addEventListener('abort', follow)
  }
  const close = (): void => {
    for (const signal of outer) signal.removeEventListener('abort', follow)
    // The listener may have ended the answer with an error of its own, such as a timeout.
    if (!response.writableEnded || response.statusCode >= 400) controller.abort(CLIENT_GONE)
  }
  if (response.closed) close()
  else response.once('close', close)
  return controller.signal
}
