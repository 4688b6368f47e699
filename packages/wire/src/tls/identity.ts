/**
 * Runs a TLS 1.3 handshake over any socket, in which both sides prove their libp2p identities. `tls.ts` builds libp2p's
 * connection encrypter on it.
 */

import { readFileSync } from 'node:fs'
import type { OnReadOpts } from 'node:net'
import type { Duplex } from 'node:stream'
import { type ConnectionOptions, connect, createServer, type TLSSocket } from 'node:tls'
import type { PeerId, PrivateKey } from '@libp2p/interface'
import { orUndefined } from '@quorate/base'
import { WireProtocolError } from '../errors.ts'
import { type Credentials, createCredentials, peerOfCertificate } from './certificate.ts'

const AES = 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384'
const CHACHA = 'TLS_CHACHA20_POLY1305_SHA256'

/**
 * Whether the CPU has AES instructions. Some small computers, such as the Raspberry Pi 4, lack them, and ChaCha20 is
 * faster there.
 */
function hasFastAes(): boolean {
  return orUndefined(() => /\baes\b/.test(readFileSync('/proc/cpuinfo', 'latin1'))) ?? true
}

const closed = (): Error => new WireProtocolError('The connection was closed during the TLS handshake')

/**
 * Performs TLS handshakes with a host's libp2p identity. The handshakes have no timeout of their own. After a
 * handshake, the caller must verify the other side with `peerOf`.
 */
export class TlsIdentity {
  readonly #privateKey: PrivateKey
  readonly #prefersAes = hasFastAes()
  #credentials: Promise<Credentials> | undefined

  constructor(privateKey: PrivateKey) {
    this.#privateKey = privateKey
  }

  /**
   * Performs the handshake as the server.
   *
   * @param protocols - the protocol names to offer through ALPN
   */
  async accept(socket: Duplex, protocols: string[]): Promise<TLSSocket> {
    const options = { ...(await this.#options(protocols)), requestCert: true, honorCipherOrder: !this.#prefersAes }
    return await new Promise((resolve, reject) => {
      if (socket.destroyed) return reject(closed())
      socket.once('close', () => reject(closed()))
      // OpenSSL reports the end of the handshake from inside a read, and closing the connection at that point can crash
      // the process. So the caller is resumed later, with `setImmediate`.
      const onSecured = (secured: TLSSocket): void => void setImmediate(resolve, secured.on('error', reject))
      // Use a TLS server, because a `TLSSocket` that is created without one ignores forged records. Creating a new
      // server for each connection also rules out session resumption.
      createServer(options, onSecured).on('tlsClientError', reject).emit('connection', socket)
    })
  }

  /**
   * Performs the handshake as the client.
   *
   * @param target - either an existing `socket`, or a `host` and a `port`. Aborting its `signal` destroys the
   *   connection
   */
  async dial(
    target: ConnectionOptions & { readonly signal?: AbortSignal; readonly onread?: OnReadOpts },
    protocols: string[]
  ): Promise<TLSSocket> {
    const options = { ...target, ...(await this.#options(protocols)) }
    return await new Promise((resolve, reject) => {
      if (target.socket?.destroyed === true) return reject(closed())
      const secured: TLSSocket = connect(options, () => setImmediate(resolve, secured)).on('error', reject)
      ;(target.socket ?? secured).once('close', () => reject(closed()))
    })
  }

  /**
   * Verifies the other side's certificate, and returns its peer ID.
   *
   * @throws if the other side has not proved an identity
   */
  async peerOf(socket: TLSSocket): Promise<PeerId> {
    const certificate = socket.getPeerX509Certificate()
    if (certificate === undefined) throw new WireProtocolError('Cannot accept the peer: it has sent no certificate')
    return await peerOfCertificate(certificate)
  }

  async #options(protocols: string[]) {
    this.#credentials ??= createCredentials(this.#privateKey)
    return {
      ...(await this.#credentials),
      minVersion: 'TLSv1.3',
      ciphers: this.#prefersAes ? `${AES}:${CHACHA}` : `${CHACHA}:${AES}`,
      ALPNProtocols: protocols,
      // The certificates are self-signed and are verified by `peerOfCertificate`, so the system's certificate
      // authorities need not be loaded.
      rejectUnauthorized: false,
      ca: []
    } satisfies Parameters<typeof createServer>[0]
  }
}
