/** The libp2p host as `@helia/bitswap` 4.0.19 sees it. Called by `exchange.ts`. */

import type { Libp2p, PeerId, Stream, Topology } from '@libp2p/interface'
import { ignoreBitswapTimeout } from '@quorate/wire/library-patches'
import type { DenyList } from '../../deny/deny-list.ts'
import { withholding } from './bitswap-frames.ts'

/**
 * Differs from the real host in three ways:
 *
 * - The streams on which other nodes request blocks stay open when they are idle.
 * - The library requests each block from all nodes that it knows, and they send it in turn. It does not know those for which `isAskedOtherwise` is true.
 * - The library reads blocks without saying for which node. So the blocks in `deniedTo` are taken out of each message when it is sent.
 *
 * @param onAsked - called before the library gets a stream of another node
 */
export function bitswapHost(
  libp2p: Libp2p,
  isAskedOtherwise: (peer: PeerId) => Promise<boolean>,
  deniedTo: (peer: string) => DenyList,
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
  const dialProtocol: Libp2p['dialProtocol'] = async (peer, protocols, options) => {
    const stream = await libp2p.dialProtocol(peer, protocols, options)
    const send: Stream['send'] = (frame) => {
      const list = deniedTo((peer as PeerId).toString())
      return stream.send(list.isEmpty ? frame : withholding(frame.subarray(), (cid) => list.block(cid) !== 'allowed'))
    }
    return new Proxy(stream, {
      get: (_stream, key) => {
        const value: unknown = key === 'send' ? send : Reflect.get(stream, key)
        return typeof value === 'function' ? value.bind(stream) : value
      }
    })
  }
  return Object.create(libp2p, Object.getOwnPropertyDescriptors({ handle, register, dialProtocol })) as Libp2p
}
