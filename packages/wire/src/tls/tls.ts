/**
 * The TLS 1.3 handshake of libp2p, with `node:tls`. `@libp2p/tls` speaks the same protocol, but needs more processor time and a dozen packages.
 * `docs/decisions/0045-tuning-must-gain-a-tenth.md` compares them.
 *
 * @see https://github.com/libp2p/specs/blob/master/tls/tls.md
 */

import { readFileSync } from 'node:fs'
import type { Duplex } from 'node:stream'
import { connect, createServer, type TLSSocket } from 'node:tls'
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
import { asError, orUndefined } from '@quorate/base'
import { WireProtocolError } from '../errors.ts'
import { StreamSocket } from '../streams/stream-socket.ts'
import { type Credentials, createCredentials, peerOfCertificate } from './certificate.ts'
import { TlsConnection } from './tls-connection.ts'

const AES = 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384'
const CHACHA = 'TLS_CHACHA20_POLY1305_SHA256'
/** The ALPN name that leaves the choice of a muxer to a later negotiation. */
const NO_MUXER = 'libp2p'

export interface TlsComponents {
  readonly privateKey: PrivateKey
  readonly upgrader: Upgrader
}

/** Some small computers have no instructions for AES, such as the Raspberry Pi 4. ChaCha20 is faster on them. */
function hasFastAes(): boolean {
  return orUndefined(() => /\baes\b/.test(readFileSync('/proc/cpuinfo', 'latin1'))) ?? true
}

class TlsEncrypter implements ConnectionEncrypter {
  readonly protocol = '/tls/1.0.0'
  readonly [serviceCapabilities] = ['@libp2p/connection-encryption']
  readonly #components: TlsComponents
  readonly #prefersAes = hasFastAes()
  #credentials: Promise<Credentials> | undefined

  constructor(components: TlsComponents) {
    this.#components = components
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
      this.#credentials ??= createCredentials(this.#components.privateKey)
      const credentials = await this.#credentials
      const protocols = [...(skipStreamMuxerNegotiation === true ? [] : muxers.keys()), NO_MUXER]
      const encrypted = new StreamSocket(transport, transport.remoteAddr.toString(), { allowHalfOpen: false })
      const socket = await this.#handshake(encrypted, isServer, credentials, protocols)
      const certificate = socket.getPeerX509Certificate()
      if (certificate === undefined) throw new WireProtocolError('Cannot accept the peer: it has sent no certificate')
      const connection = new TlsConnection(socket, transport)
      const remotePeer = await peerOfCertificate(certificate)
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

  #handshake(socket: Duplex, isServer: boolean, credentials: Credentials, protocols: string[]): Promise<TLSSocket> {
    const options = {
      ...credentials,
      minVersion: 'TLSv1.3',
      ciphers: this.#prefersAes ? `${AES}:${CHACHA}` : `${CHACHA}:${AES}`,
      ALPNProtocols: protocols,
      // No authority signs the certificates. `peerOfCertificate` checks them, so the authorities of the system need not be loaded.
      rejectUnauthorized: false,
      ca: []
    } satisfies Parameters<typeof createServer>[0]
    return new Promise((resolve, reject) => {
      socket.once('close', () => reject(new WireProtocolError('The connection was closed during the TLS handshake')))
      // OpenSSL reports the end of the handshake from inside a read. Closing the connection there can crash the process, so the caller continues later.
      const onSecured = (secured: TLSSocket): void => void setImmediate(resolve, secured.on('error', reject))
      if (isServer) {
        // A `TLSSocket` without a server ignores forged records. A server for each connection also rules out resumed sessions.
        const server = createServer({ ...options, requestCert: true, honorCipherOrder: !this.#prefersAes }, onSecured)
        server.on('tlsClientError', reject).emit('connection', socket)
      } else {
        const secured: TLSSocket = connect({ ...options, socket }, () => onSecured(secured)).on('error', reject)
      }
    })
  }
}

/**
 * A connection encrypter for a libp2p host that uses TCP. When a connection closes, bytes that still wait for encryption are dropped, so wait for the peer's
 * answer before you hang up.
 *
 * @example
 * createLibp2p({ transports: [tcp()], connectionEncrypters: [tls(), noise()] })
 */
export function tls(): (components: TlsComponents) => ConnectionEncrypter {
  return (components) => new TlsEncrypter(components)
}
