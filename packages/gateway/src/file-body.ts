/** Sends the pieces of a file, and returns the memory of each when the system has its bytes. Called by `content-answer.ts`. */

import type { ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { returnPiece } from '@quorate/ipfs/dag'

/** Other streams, such as those of libp2p, may keep the bytes of a write that they have confirmed. */
const hasWrittenAll = (socket: unknown): boolean =>
  socket instanceof Socket && !socket.destroyed && socket.writableLength === 0

/** Sends a body that has only one piece. */
export function endWith(response: ServerResponse, piece: Uint8Array): void {
  const { socket } = response
  response.end(piece, () => {
    if (hasWrittenAll(socket)) returnPiece(piece)
  })
}

/** The caller must write each piece to the response before it asks for the next one. */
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
