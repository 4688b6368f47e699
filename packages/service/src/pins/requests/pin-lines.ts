/**
 * Pins many CIDs while their lines arrive (`POST /pins`). The lines that arrive together are committed together, and a few of these batches are
 * in progress at a time, of each request and of all together. No further lines are read meanwhile, so fast senders cannot fill the memory. Called by
 * `api/operations/pins.ts`.
 */

import { errorMessage, type Semaphore } from '@quorate/base'
import type { CidString, PinAnswer, PinRequest } from '@quorate/client/api'
import type { PinLine, WarnOptions } from '@quorate/ports'

/** Enough to keep the disks of all peers busy. */
const CONCURRENT_BATCHES = 8
/** Of all requests. A batch has up to 64 KiB, or one long line. */
export const MAX_BATCHES = 64

/** Pins requests. @returns why each was refused; undefined for each that is pinned */
type PinRequests = (
  requests: readonly PinRequest[],
  warn: WarnOptions['warn']
) => Promise<readonly (Error | undefined)[]>

/**
 * Yields the answers in the order of the lines.
 *
 * @param slots - one for each batch that may be in progress, shared by all requests
 * @throws the error of `pin`. Lines without an answer may be pinned or not
 */
export async function* pinLines(
  lines: AsyncIterable<readonly PinLine[]>,
  pin: PinRequests,
  slots: Semaphore
): AsyncGenerator<readonly PinAnswer[]> {
  const source = lines[Symbol.asyncIterator]()
  const pinInOrder = inOrder(pin)
  const batches: Promise<readonly PinAnswer[]>[] = []
  let next: Promise<IteratorResult<readonly PinLine[]>> | undefined = source.next()
  try {
    while (next !== undefined || batches.length > 0) {
      const [oldest] = batches
      // Answers are sent as soon as they are known, because a caller may wait for them before it sends more.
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

/** Lets a batch wait for the earlier ones that have one of its CIDs, because it must see the pins that they make. */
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
