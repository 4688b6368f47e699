/**
 * Implements libp2p's TLS 1.3 handshake with `node:tls`. `@libp2p/tls` speaks the same protocol, but needs more CPU
 * time and a dozen more packages. `docs/decisions/0045-tuning-must-gain-a-tenth.md` compares the two.
 *
 * @see https://github.com/libp2p/specs/blob/master/tls/tls.md
 */

import {
  type ConnectionEncrypter,
  type MessageStream,
  type MultiaddrConnection,
  type PrivateKey,
  type SecureConnectionOptions,
  type SecuredConnection,
  serviceCapabilities,
  UnexpectedPeerError,
  type Upgrader
} from '@libp2p/interface'
import { asError } from '@quorate/base'
import { StreamSocket } from '../streams/stream-socket.ts'
import { TlsIdentity } from './identity.ts'
import { TlsConnection } from './tls-connection.ts'

/** The ALPN name that leaves the choice of a muxer to a later negotiation. */
const NO_MUXER = 'libp2p'

export interface TlsComponents {
  readonly privateKey: PrivateKey
  readonly upgrader: Upgrader
}

class TlsEncrypter implements ConnectionEncrypter {
  readonly protocol = '/tls/1.0.0'
  readonly [serviceCapabilities] = ['@libp2p/connection-encryption']
  readonly #components: TlsComponents
  readonly #identity: TlsIdentity

  constructor(components: TlsComponents) {
    this.#components = components
    this.#identity = new TlsIdentity(components.privateKey)
  }

  secureInbound(connection: MessageStream, options: SecureConnectionOptions = {}): Promise<SecuredConnection> {
    return this.#secure(connection as MultiaddrConnection, true, options)
  }

  secureOutbound(connection: MessageStream, options: SecureConnectionOptions = {}): Promise<SecuredConnection> {
    return this.#secure(connection as MultiaddrConnection, false, options)
  }

  async #secure(
    transport: MultiaddrConnection,
    isServer: boolean,
    { signal, remotePeer: expected, skipStreamMuxerNegotiation }: SecureConnectionOptions
  ): Promise<SecuredConnection> {
    const muxers = this.#components.upgrader.getStreamMuxers()
    const onAbort = (): void => transport.abort(asError(signal?.reason))
    signal?.addEventListener('abort', onAbort)
    try {
      signal?.throwIfAborted()
      const protocols = [...(skipStreamMuxerNegotiation === true ? [] : muxers.keys()), NO_MUXER]
      const encrypted = new StreamSocket(transport, transport.remoteAddr.toString(), { allowHalfOpen: false })
      const identity = this.#identity
      const socket = await (isServer
        ? identity.accept(encrypted, protocols)
        : identity.dial({ socket: encrypted }, protocols))
      const connection = new TlsConnection(socket, transport)
      const remotePeer = await identity.peerOf(socket)
      if (expected?.equals(remotePeer) === false)
        throw new UnexpectedPeerError(
          `Expected remote peer ${expected.toString()} but connected to ${remotePeer.toString()}`
        )
      const streamMuxer = muxers.get(socket.alpnProtocol || NO_MUXER)
      return { connection, remotePeer, ...(streamMuxer && { streamMuxer }) }
    } catch (error) {
      transport.abort(asError(error))
      throw error
    } finally {
      signal?.removeEventListener('abort', onAbort)
    }
  }
}

/**
 * Creates a TLS connection encrypter for a libp2p host that uses TCP. When a connection closes, bytes that have not
 * been encrypted yet are dropped, so wait for the peer's response before you close it.
 *
 * @example
 * createLibp2p({ transports: [tcp()], connectionEncrypters: [tls(), noise()] })
 */
export function tls(): (components: TlsComponents) => ConnectionEncrypter {
  return (components) => new TlsEncrypter(components)
}
