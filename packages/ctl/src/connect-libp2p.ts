/** Connects to an API that is served over libp2p: `--host /ip4/…/tcp/…/p2p/<peer ID>`. Loaded only for such an address, because libp2p is large. */

import type { Duplex } from 'node:stream'
import { noise } from '@chainsafe/libp2p-noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { boundedYamux, StreamSocket } from '@quorate/wire'
import { createLibp2p } from 'libp2p'

/** The protocol of IPFS Cluster. */
const HTTP_PROTOCOL = '/libp2p-http'

export async function connectLibp2p(address: string): Promise<Duplex> {
  const host = await createLibp2p({
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [boundedYamux(yamux())]
  })
  try {
    const stream = await host.dialProtocol(multiaddr(address), HTTP_PROTOCOL)
    // The socket would close before the request listens to it.
    if (stream.status !== 'open') throw new Error('the peer has refused the stream')
    const socket = new StreamSocket(stream, address)
    socket.on('close', () => void host.stop())
    return socket
  } catch (error) {
    await host.stop()
    throw error
  }
}
