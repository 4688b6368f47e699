/** The libp2p host as `@helia/bitswap` 4.0.19 sees it. Called by `exchange.ts`. */

import type { Libp2p, PeerId, Topology } from '@libp2p/interface'
import { ignoreBitswapTimeout } from '@quorate/wire/library-patches'

/**
 * Differs from the real host in two ways:
 *
 * - The streams on which other nodes request blocks stay open when they are idle.
 * - The library requests each block from all nodes that it knows, and they send it in turn. It does not know those for which `isAskedOtherwise` is true.
 *
 * @param onAsked - called before the library gets a stream of another node
 */
export function bitswapHost(
  libp2p: Libp2p,
  isAskedOtherwise: (peer: PeerId) => Promise<boolean>,
  onAsked: () => void
): Libp2p {
  const handle: Libp2p['handle'] = (protocols, handler, options) =>
    libp2p.handle(
      protocols,
      (stream, connection) => {
        onAsked()
        ignoreBitswapTimeout(stream)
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
