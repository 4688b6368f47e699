/**
 * Lets an HTTP server answer over libp2p, as IPFS Cluster does with `libp2p_listen_multiaddress`. Each request comes in a stream of the protocol
 * `/libp2p-http`, and the server takes the stream for a socket. The connections are encrypted and prove the ID of the API, so they need no certificate.
 * Called by `http-listener.ts`. This host has an identity of its own, and is not part of the cluster network.
 */

import type { Duplex } from 'node:stream'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import type { PrivateKey } from '@libp2p/interface'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { boundedYamux, StreamSocket } from '@quorate/wire'
import { announceListenAddresses } from '@quorate/wire/library-patches'
import { createLibp2p } from 'libp2p'

const HTTP_PROTOCOL = '/libp2p-http'
const MAX_CONNECTIONS = 256
const MAX_STREAMS_PER_CONNECTION = 64

export interface Libp2pSocketsInit {
  readonly listen: readonly string[]
  readonly privateKey: PrivateKey
  /** @param ip - of the client, whose socket has its peer ID as address */
  readonly onSocket: (socket: Duplex, ip: string) => void
}

export interface Libp2pSockets {
  readonly addresses: readonly string[]
  stop(): Promise<void>
}

/** @throws {Error} if an address is in use */
export async function listenOverLibp2p({ listen, privateKey, onSocket }: Libp2pSocketsInit): Promise<Libp2pSockets> {
  const libp2p = await createLibp2p({
    privateKey,
    addresses: { listen: [...listen] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [boundedYamux(yamux())],
    // By default libp2p accepts only five connections a second from one address, and a script makes more calls.
    connectionManager: {
      maxConnections: MAX_CONNECTIONS,
      inboundConnectionThreshold: MAX_CONNECTIONS,
      maxIncomingPendingConnections: MAX_CONNECTIONS
    },
    services: { announceListenAddresses, identify: identify() }
  })
  await libp2p.handle(
    HTTP_PROTOCOL,
    (stream, connection) =>
      onSocket(
        new StreamSocket(stream, connection.remotePeer.toString()),
        connection.remoteAddr.getComponents()[0]?.value ?? ''
      ),
    { maxInboundStreams: MAX_STREAMS_PER_CONNECTION }
  )
  return { addresses: libp2p.getMultiaddrs().map(String), stop: async () => await libp2p.stop() }
}
