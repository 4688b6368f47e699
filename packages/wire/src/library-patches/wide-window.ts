/**
 * Sets the receive window of one yamux stream. The library has only a setting for all streams of a host, and enlarges a
 * window on its own only after several round trips. Used by `framed-stream.ts`.
 *
 * This uses a private field of the stream. If it is not as expected, the stream stays unchanged.
 */

import type { Stream } from '@libp2p/interface'

/** Makes the receive window at least `windowBytes` large, from its next update on. */
export function widenWindow(stream: Stream, windowBytes = 0): void {
  if ('recvWindow' in stream && typeof stream.recvWindow === 'number')
    stream.recvWindow = Math.max(stream.recvWindow, windowBytes)
}
