/**
 * Connects to an API that is served over libp2p: `--host /ip4/…/tcp/…/p2p/<peer ID>`. This module is loaded only for
 * such an address, because libp2p is large.
 */

import type { Duplex } from 'node:stream'
import { noise } from '@chainsafe/libp2p-noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { boundedYamux, StreamSocket } from '@quorate/wire'
import { createLibp2p } from 'libp2p'

/** The libp2p protocol ID under which IPFS Cluster serves its HTTP API. */
const HTTP_PROTOCOL = '/libp2p-http'

export async function connectLibp2p(address: string): Promise<Duplex> {
  const host = await createLibp2p({
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [boundedYamux(yamux())]
  })
  try {
    const stream = await host.dialProtocol(multiaddr(address), HTTP_PROTOCOL)
    // Fail here if the stream is already closed. Otherwise the socket would close before the HTTP request has attached
    // its listeners.
    if (stream.status !== 'open') throw new Error('the peer has refused the stream')
    const socket = new StreamSocket(stream, address)
    socket.on('close', () => void host.stop())
    return socket
  } catch (error) {
    await host.stop()
    throw error
  }
}
