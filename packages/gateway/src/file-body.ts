/**
 * Sends the chunks of a file, and releases each chunk's buffer for reuse once the operating system has accepted its
 * bytes. Called by `content-answer.ts`.
 */

import type { ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { returnPiece } from '@quorate/ipfs/dag'

/**
 * Whether everything written to the socket has reached the operating system. This is certain only for a real socket.
 * Other streams, such as those of libp2p, may still refer to a buffer after they have confirmed the write.
 */
const hasWrittenAll = (socket: unknown): boolean =>
  socket instanceof Socket && !socket.destroyed && socket.writableLength === 0

/** Sends a body that consists of a single chunk, and ends the response. */
export function endWith(response: ServerResponse, piece: Uint8Array): void {
  const { socket } = response
  response.end(piece, () => {
    if (hasWrittenAll(socket)) returnPiece(piece)
  })
}

/**
 * Yields `first` and then the remaining chunks. The consumer must write each chunk to the response before it requests
 * the next one, because the chunk's buffer may be reused from then on.
 */
export async function* piecesFor(
  response: ServerResponse,
  first: Uint8Array,
  rest: AsyncIterator<Uint8Array>
): AsyncGenerator<Uint8Array> {
  for (let piece: Uint8Array | undefined = first; piece !== undefined; piece = (await rest.next()).value) {
    yield piece
    if (response.writableLength === 0 && hasWrittenAll(response.socket)) returnPiece(piece)
  }
}
