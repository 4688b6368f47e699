/**
 * Makes a yamux stream send a window update only after half the window is used. By default yamux answers every data
 * frame with a window update, which costs one more encryption, write and wake-up per message. Used by
 * `framed-stream.ts`.
 *
 * This uses private fields of the stream. If they are not as expected, the stream stays unchanged.
 */

import type { Stream } from '@libp2p/interface'

interface WindowedStream {
  /** Sends a window update that restores the peer's credit to the full window. */
  sendWindowUpdate: () => void
  /** The size of the full window, in bytes. */
  recvWindow: number
  /** The number of bytes that the peer may still send. */
  readonly recvWindowCapacity: number
}

const isWindowed = (stream: object): stream is WindowedStream => {
  const { sendWindowUpdate, recvWindow, recvWindowCapacity } = stream as Partial<WindowedStream>
  return (
    typeof sendWindowUpdate === 'function' && typeof recvWindow === 'number' && typeof recvWindowCapacity === 'number'
  )
}

/**
 * Makes a yamux stream delay its window updates until half of the window is used.
 *
 * @param stream - a stream whose protocol is already negotiated, because the first window updates also open the stream
 * @param windowBytes - the minimum size of the receive window. Yamux enlarges the window on its own only if round trips
 *   are slow
 */
export function thinWindowUpdates(stream: Stream, windowBytes = 0): void {
  if (!isWindowed(stream)) return
  stream.recvWindow = Math.max(stream.recvWindow, windowBytes)
  const send = stream.sendWindowUpdate.bind(stream)
  stream.sendWindowUpdate = () => {
    if (stream.recvWindowCapacity <= stream.recvWindow / 2) send()
  }
}
