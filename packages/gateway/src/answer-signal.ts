/**
 * Creates the abort signals of the gateway's responses. This file does not use `AbortSignal.any` or a listener for each
 * response, and all responses share one exception object. Each of those would cost a tenth of sending a small file.
 */

import type { ServerResponse } from 'node:http'

const CLIENT_GONE = new DOMException('the client went away', 'AbortError')

/** For each outer signal, the controllers of the responses that end with it. */
const followers = new WeakMap<AbortSignal, Set<AbortController>>()

const withPendingWork = new WeakSet<ServerResponse>()

/** Makes the signal of a response abort even if the response succeeds, to end reads that it has stopped waiting for. */
export const abortWhenSent = (response: ServerResponse): void => void withPendingWork.add(response)

function follow(signal: AbortSignal): Set<AbortController> {
  const all = new Set<AbortController>()
  signal.addEventListener('abort', () => {
    for (const controller of all) controller.abort(signal.reason)
  })
  return all
}

/**
 * Returns the signal of `controller`. The controller is aborted when one of the `outer` signals aborts, or when the
 * response closes without having been sent successfully.
 */
export function answerSignal(
  response: ServerResponse,
  controller: AbortController,
  outer: readonly AbortSignal[]
): AbortSignal {
  for (const signal of outer) {
    if (signal.aborted) controller.abort(signal.reason)
    followers.getOrInsertComputed(signal, follow).add(controller)
  }
  const close = (): void => {
    for (const signal of outer) followers.get(signal)?.delete(controller)
    // Also abort if the response has ended with an error status. The HTTP listener may have sent that error itself, for
    // example on a timeout, while the handler is still working.
    if (!response.writableEnded || response.statusCode >= 400 || withPendingWork.has(response))
      controller.abort(CLIENT_GONE)
  }
  if (response.closed) close()
  else response.on('close', close)
  return controller.signal
}
