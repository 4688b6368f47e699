/** Runs the requests of an upload into the tree, with the same sizes and retries as `quorate-ctl`. */

import { pauseOrThrow } from '@quorate/base/pause'
import { mayNeedSmallerParts, PartSizer, type QuorateClient, retryPauseMs, TransportError } from '@quorate/client'
import { uploadClient } from '../api.ts'

/** The defaults of an upload. */
export const [CHUNK_BYTES, MAX_LINKS] = [256 * 1024, 174]
/** The content below one node, about 46 MB. */
export const REQUEST_BYTES = CHUNK_BYTES * MAX_LINKS

/** Uploads run one at a time, and each begins with what the earlier ones have learned about the link. */
export const sizer = new PartSizer({ first: REQUEST_BYTES, most: REQUEST_BYTES })

export interface Sending {
  readonly signal: AbortSignal
  readonly onProgress: (sentBytes: number) => void
}

/** Repeats a request while it fails for a reason that may pass. */
export async function repeated<T>(send: () => Promise<T>, signal: AbortSignal): Promise<T> {
  for (let failures = 0; ; failures++) {
    try {
      return await send()
    } catch (error) {
      const pauseMs = retryPauseMs(error, failures)
      if (pauseMs === undefined) throw error
      await pauseOrThrow(pauseMs, signal)
    }
  }
}

export interface SizedRequest {
  readonly bytes: number
  /** Whether the caller can send the same content in smaller requests. */
  readonly canSplit: boolean
  readonly signal: AbortSignal
  /** Called with the fraction of the request that has left, from 0 to 1. */
  readonly onProgress: (fraction: number) => void
  readonly send: (sender: QuorateClient, signal: AbortSignal) => Promise<unknown>
}

/** Sends a request once. Returns false if it has failed, and the caller must split it by the new `sizer.limit`. */
export async function sendSized({ bytes, canSplit, signal, onProgress, send }: SizedRequest): Promise<boolean> {
  const [sinceMs, slow] = [performance.now(), new AbortController()]
  const elapsedMs = (): number => performance.now() - sinceMs
  const sender = uploadClient((sent, total) => {
    onProgress(sent / total)
    // A browser cannot end a body early, so a request that would take far too long is given up.
    if (canSplit && bytes > 2 * CHUNK_BYTES && elapsedMs() > sizer.targetMs && sent < total / 3)
      slow.abort(new TransportError('broken-off', 'the connection is too slow for a request of this size'))
  })
  try {
    await send(sender, AbortSignal.any([signal, slow.signal]))
    sizer.succeeded(bytes, elapsedMs())
    return true
  } catch (error) {
    sizer.failed(error, bytes, elapsedMs())
    if (canSplit && bytes > sizer.limit && mayNeedSmallerParts(error)) return false
    throw error
  }
}
