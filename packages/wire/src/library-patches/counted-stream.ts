/** Counts the bytes of a libp2p stream, to measure the bandwidth of each protocol in the cluster network. */

import type { Stream, StreamMessageEvent } from '@libp2p/interface'

const receivedMs = new WeakMap<Stream, number>()

/** Returns when a counted stream last received bytes, on the clock of `performance.now`. */
export const lastReceivedMs = (stream: Stream): number => receivedMs.get(stream) ?? Number.NEGATIVE_INFINITY

/** Adds the bytes that the stream receives and sends to `count`. */
export function countBytes(stream: Stream, count: { in: number; out: number }): void {
  const send = stream.send.bind(stream)
  stream.send = (data) => {
    count.out += data.byteLength
    return send(data)
  }
  // Wrap `dispatchEvent` instead of adding a listener. A listener would start the flow of data before the stream's
  // handler is listening, and the first bytes would be lost.
  const dispatch = stream.dispatchEvent.bind(stream)
  stream.dispatchEvent = (event) => {
    if (event.type === 'message') {
      count.in += (event as StreamMessageEvent).data.byteLength
      receivedMs.set(stream, performance.now())
    }
    return dispatch(event)
  }
}
