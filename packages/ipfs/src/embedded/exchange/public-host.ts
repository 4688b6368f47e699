/**
 * The libp2p host as `@helia/bitswap` sees it on a public node, where the library only answers requests. Bitswap has one protocol for requests and answers, so this
 * file reads all streams. It passes the requests to the library, and the answers to `bitswap-client.ts`. Created by `network.ts`.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Connection, Libp2p, Stream, StreamHandler } from '@libp2p/interface'
import type { BitswapClient } from './bitswap-client.ts'
import { requestsOf } from './bitswap-frames.ts'
import { BitswapReader } from './bitswap-reader.ts'

export function publicHost(libp2p: Libp2p, client: BitswapClient): Libp2p {
  const reader = new BitswapReader({
    interestIn: (peer) => (client.isOwedBy(peer) ? 'needed' : 'asked'),
    onProgress: (peer) => client.onProgress(peer)
  })
  const read = (stream: Stream, connection: Connection, handler: StreamHandler): void => {
    const peer = connection.remotePeer.toString()
    let pass: ((frame: Uint8Array) => void) | undefined
    reader.read(stream, peer, (message) => {
      for (const frame of requestsOf(message)) {
        pass ??= standIn(stream, connection, handler)
        pass(frame)
      }
      client.onMessage(peer, message)
    })
  }
  const handle: Libp2p['handle'] = (protocols, handler, options) =>
    libp2p.handle(protocols, (stream, connection) => read(stream, connection, handler), options)
  return Object.create(libp2p, { handle: { value: handle } }) as Libp2p
}

/** Gives the library a stream in place of the real one. Returns the function that writes to it. */
function standIn(real: Stream, connection: Connection, handler: StreamHandler): (frame: Uint8Array) => void {
  const stream = Object.assign(new EventTarget(), {
    close: () => Promise.resolve(),
    abort: (error: Error) => real.abort(error)
  })
  void handler(stream as unknown as Stream, connection)
  // The library listens only after it has closed its side.
  const listening = nextTurn()
  return (data) => void listening.then(() => stream.dispatchEvent(new MessageEvent('message', { data })))
}
