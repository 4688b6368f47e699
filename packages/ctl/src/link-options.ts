/** Implements the global options `--proxy` and `--limit-rate`. It is loaded only if one of them is given. */

import { Connections, parseProxy } from '@quorate/backup/proxy'
import { SendLimit } from '@quorate/base'
import { parseSize } from '@quorate/base/format-bytes'
import type { BodyPart, ClientOptions, Transport } from '@quorate/client'
import type { Arguments } from './arguments.ts'
import { CtlError } from './io.ts'

/** All clients of the process share one limit, so that it also holds with `--dc all`. */
const limit = new SendLimit()
const PIECES_PER_SECOND = 20

export function readLinkOptions(args: Arguments): Pick<ClientOptions, 'openRequest' | 'wrapTransport'> {
  const proxy = args.has('proxy') ? args.parsed('proxy', (text) => parseProxy(text, '--proxy')) : undefined
  // Idle connections do not keep the process running.
  const connections = new Connections()
  const text = args.has('limit-rate') ? args.text('limit-rate') : '0'
  const rate = text === '0' ? 0 : parseSize(text.replace(/\/s$/, ''))
  if (rate === undefined || (rate !== 0 && rate < 1000))
    throw new CtlError(
      `option --limit-rate must be 0 or at least 1kB, in bytes per second such as 2MB, not ${JSON.stringify(text)}`
    )
  limit.set(rate)
  const pieceBytes = Math.ceil(rate / PIECES_PER_SECOND)

  async function* paced(body: AsyncIterable<BodyPart>, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    for await (const part of body)
      for await (const chunk of part instanceof Uint8Array ? [part] : part.stream())
        for (let at = 0; at < chunk.length; at += pieceBytes) {
          // This is a copy, because the caller may free the memory of whatever has been sent.
          const piece = new Uint8Array(chunk.subarray(at, at + pieceBytes))
          await limit.take(piece.length, 'stranger', signal)
          yield piece
        }
  }
  const wrap =
    (send: Transport): Transport =>
    (request) =>
      send(request.body === undefined ? request : { ...request, body: paced(request.body, request.signal) })
  return {
    openRequest: proxy && ((url, options) => connections.request(url, proxy, options)),
    wrapTransport: rate === 0 ? undefined : wrap
  }
}
