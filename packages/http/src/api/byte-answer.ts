/** Sends response bodies that consist of bytes, and releases their buffers for reuse (`block-buffers.ts`). */

import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { sendLimit, threadTurns } from '@quorate/base'
import { returnPiece } from '@quorate/ipfs/dag'

/** The largest write while `send_bandwidth` is set. */
const LIMITED_BYTES = 64 * 1024

/**
 * Streams bytes, such as the content of a file. The response starts only when the first chunk is available, so that an
 * error before that can be sent with its own HTTP status.
 *
 * @param start - writes the status and the headers
 * @param chunks - the pieces of one chunk go out in one write
 */
export async function answerBytes(
  response: ServerResponse,
  start: () => void,
  chunks: AsyncIterable<Uint8Array | readonly Uint8Array[]>,
  signal: AbortSignal
): Promise<void> {
  const iterator = chunks[Symbol.asyncIterator]()
  try {
    let step = await iterator.next()
    start()
    while (step.done !== true) {
      let hasRoom = true
      for (const piece of step.value instanceof Uint8Array ? [step.value] : step.value) {
        let rest = piece
        while (sendLimit.isOn) {
          await sendLimit.take(Math.min(rest.length, LIMITED_BYTES), 'stranger', signal)
          if (rest.length <= LIMITED_BYTES) break
          response.write(rest.subarray(0, LIMITED_BYTES))
          rest = rest.subarray(LIMITED_BYTES)
        }
        hasRoom = response.write(rest, onSent(response, piece))
      }
      if (!hasRoom) await once(response, 'drain', { signal })
      await threadTurns.next()
      step = await iterator.next()
    }
    response.end()
  } catch (error) {
    if (response.headersSent && !response.chunkedEncoding) reset(response)
    throw error
  } finally {
    await iterator.return?.()
  }
}

/** The responses that end at the end of this turn of the event loop. */
const endings: (() => void)[] = []

/**
 * Ends a response with its whole body. The responses of one turn of the event loop are written one right after another.
 * A caller on the same machine, such as a reverse proxy, is then woken only once. Waking it costs as much as a write.
 */
export function endWith(response: ServerResponse, pieces: readonly Uint8Array[]): void {
  const end = (): void => {
    for (const piece of pieces.slice(0, -1)) response.write(piece, onSent(response, piece))
    const last = pieces.at(-1) ?? new Uint8Array()
    response.end(last, onSent(response, last))
  }
  if (endings.push(end) > 1) return
  setImmediate(() => {
    for (const next of endings.splice(0)) next()
  })
}

/**
 * Returns the callback of a write. It releases the piece only on a real socket. Other streams, such as those of libp2p,
 * may still refer to a buffer after they have confirmed the write.
 */
const onSent =
  ({ socket }: ServerResponse, piece: Uint8Array) =>
  (): void => {
    if (socket instanceof Socket && !socket.destroyed) returnPiece(piece)
  }

/**
 * Signals a failure with a TCP reset. Without chunked encoding, as in HTTP/1.0, the caller would take a normal close
 * for the end of the content.
 */
export function reset({ socket }: ServerResponse): void {
  try {
    socket?.resetAndDestroy()
  } catch {
    // Only a plain TCP socket can be reset. The calling function destroys other kinds of connection.
  }
}
