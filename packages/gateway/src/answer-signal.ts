/**
 * Creates the abort signal for one gateway response. This file does not use `AbortSignal.any`, and all responses share
 * one exception object. Creating a combined signal and a new exception for each request would cost as much as sending a
 * small file.
 */

import type { ServerResponse } from 'node:http'

const CLIENT_GONE = new DOMException('the client went away', 'AbortError')

/**
 * Returns the signal of `controller`. The controller is aborted when one of the `outer` signals aborts, or when the
 * response closes without having been sent successfully.
 */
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
    // Also abort if the response has ended with an error status. The HTTP listener may have sent that error itself, for
    // example on a timeout, while the handler is still working.
    if (!response.writableEnded || response.statusCode >= 400) controller.abort(CLIENT_GONE)
  }
  if (response.closed) close()
  else response.once('close', close)
  return controller.signal
}
