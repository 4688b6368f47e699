/** The libp2p host as `@helia/bitswap` 4.0.19 sees it. Called by `exchange.ts`. */

import type { Libp2p, PeerId, Topology } from '@libp2p/interface'

/** The beginning of the error with which the library aborts a stream. */
const TIMED_OUT = 'Incoming Bitswap stream timed out'

/**
 * Differs from the real host in two ways:
 *
 * - The library aborts the streams on which other nodes request blocks after ten seconds without a message. Here they stay open. Kubo uses one stream as long
 *   as it is connected. When a message on it fails, Kubo requests no more blocks from this node until it connects again. `maxInboundStreams` limits the
 *   streams of each connection, and they end with it.
 * - The library requests each block from all nodes that it knows, and they send it in turn. It does not know those for which `isAskedOtherwise` is true.
 */
export function bitswapHost(libp2p: Libp2p, isAskedOtherwise: (peer: PeerId) => Promise<boolean>): Libp2p {
  const handle: Libp2p['handle'] = (protocols, handler, options) =>
    libp2p.handle(
      protocols,
      (stream, connection) => {
        const abort = stream.abort.bind(stream)
        stream.abort = (error) => {
          if (!error.message.startsWith(TIMED_OUT)) abort(error)
        }
        return handler(stream, connection)
      },
      options
    )
  const register: Libp2p['register'] = (protocol, topology) => {
    const onConnect: Topology['onConnect'] = async (peer, connection) => {
      if (!(await isAskedOtherwise(peer)) && connection.status === 'open') await topology.onConnect?.(peer, connection)
    }
    return libp2p.register(protocol, { ...topology, onConnect })
  }
  return Object.create(libp2p, { handle: { value: handle }, register: { value: register } }) as Libp2p
}
