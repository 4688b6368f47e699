/**
 * Pins a stream of CIDs, one per line, while the request body is still arriving (`POST /pins`). Called by
 * `api/operations/pins.ts`.
 *
 * Lines that arrive together are committed as one batch. The number of batches in progress is limited, both for each
 * request and across all requests. When a limit is reached, no more lines are read, so a fast sender cannot exhaust the
 * memory.
 */

import { errorMessage, type Semaphore } from '@quorate/base'
import type { CidString, PinAnswer, PinRequest } from '@quorate/client/api'
import type { PinLine, WarnOptions } from '@quorate/ports'

/** Maximum number of batches in progress for one request. This is enough to keep the disks of all peers busy. */
const CONCURRENT_BATCHES = 8
/**
 * Maximum number of batches in progress across all requests. A batch contains up to 64 KiB of input, or a single longer
 * line.
 */
export const MAX_BATCHES = 64

/**
 * Pins a batch of requests.
 *
 * @returns for each request the error with which it was rejected, or undefined if it was pinned
 */
type PinRequests = (
  requests: readonly PinRequest[],
  warn: WarnOptions['warn']
) => Promise<readonly (Error | undefined)[]>

/**
 * Pins the CID of each line, and yields the results in the order of the lines.
 *
 * @param slots - limits the number of batches in progress. It is shared by all requests
 * @throws any error that `pin` throws. Lines that have no result by then may or may not have been pinned
 */
export async function* pinLines(
  lines: AsyncIterable<readonly PinLine[]>,
  pin: PinRequests,
  slots: Pick<Semaphore, 'acquire'>
): AsyncGenerator<readonly PinAnswer[]> {
  const source = lines[Symbol.asyncIterator]()
  const pinInOrder = inOrder(pin)
  const batches: Promise<readonly PinAnswer[]>[] = []
  let next: Promise<IteratorResult<readonly PinLine[]>> | undefined = source.next()
  try {
    while (next !== undefined || batches.length > 0) {
      const [oldest] = batches
      // Send results as soon as they are ready, because a caller may wait for them before it sends more lines.
      const step: IteratorResult<readonly PinLine[]> | 'answered' =
        next === undefined || batches.length >= CONCURRENT_BATCHES
          ? 'answered'
          : await Promise.race(oldest === undefined ? [next] : [next, oldest.then(() => 'answered' as const)])
      if (step === 'answered') yield await batches.shift()!
      else if (step.done === true) next = undefined
      else {
        const release = await slots.acquire()
        const batch = pinBatch(step.value, pinInOrder).finally(release)
        batch.catch(() => undefined)
        batches.push(batch)
        next = source.next()
      }
    }
  } finally {
    next?.catch(() => undefined)
    await source.return?.()
  }
}

/**
 * Wraps `pin` so that batches which contain the same CID run in order. A batch must see the pins that earlier batches
 * create, so it waits for every earlier batch with which it shares a CID.
 */
function inOrder(pin: PinRequests): PinRequests {
  const latest = new Map<CidString, Promise<unknown>>()
  return async (requests, warn) => {
    const earlier = new Set(requests.map(({ cid }) => latest.get(cid)))
    const pinning = Promise.all(earlier).then(() => pin(requests, warn))
    for (const { cid } of requests) latest.set(cid, pinning)
    try {
      return await pinning
    } finally {
      for (const { cid } of requests) if (latest.get(cid) === pinning) latest.delete(cid)
    }
  }
}

async function pinBatch(lines: readonly PinLine[], pin: PinRequests): Promise<readonly PinAnswer[]> {
  const requests = lines.flatMap(({ request }) => (request instanceof Error ? [] : [request]))
  const warnings = new Map<CidString, string>()
  const refusals = requests.length === 0 ? [] : await pin(requests, (message, cid) => warnings.set(cid, message))
  let at = 0
  return lines.map(({ line, request }) => {
    if (request instanceof Error) return { line, cid: '', error: errorMessage(request) }
    const refusal = refusals[at++]
    if (refusal !== undefined) return { line, cid: request.cid, error: errorMessage(refusal) }
    const warning = warnings.get(request.cid)
    return { line, cid: request.cid, error: '', ...(warning && { warning }) }
  })
}
