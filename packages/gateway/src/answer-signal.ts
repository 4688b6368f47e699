/**
 * Creates the abort signal for one gateway response. It avoids `AbortSignal.any` and reuses one exception object,
 * because creating those for each request would cost as much as sending a small file.
 */

import type { ServerResponse } from 'node:http'

const CLIENT_GONE = new DOMException('the client went away', 'AbortError')

/**
 * Returns the signal of `controller`, and aborts it when one of the `outer` signals aborts, or when the response closes
 * without having been sent successfully.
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
    // Also abort after an error status. The listener may have ended the response itself, for example on a timeout,
    // while the handler is still working.
    if (!response.writableEnded || response.statusCode >= 400) controller.abort(CLIENT_GONE)
  }
  if (response.closed) close()
  else response.once('close', close)
  return controller.signal
}
