/**
 * Serves HTTP over libp2p, as IPFS Cluster does with `libp2p_listen_multiaddress`. Each request arrives in a libp2p
 * stream of the protocol `/libp2p-http`, which is handed to the HTTP server as if it were a socket. No TLS certificate
 * is needed, because libp2p encrypts the connection and authenticates the API's peer ID.
 *
 * The libp2p node that is created here has its own identity and is not part of the cluster network. Used by
 * `http-listener.ts`.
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
  /**
   * Called for each new stream. The socket's remote address is the caller's peer ID, and `ip` is the caller's IP
   * address.
   */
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
    // By default libp2p accepts only five connections per second from one address, which is too few for a script.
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
