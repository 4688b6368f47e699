/** TLS 1.3 in which both ends prove their libp2p identities, on any socket. `tls.ts` uses it for libp2p. */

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

/** Some small computers have no instructions for AES, such as the Raspberry Pi 4. ChaCha20 is faster on them. */
function hasFastAes(): boolean {
  return orUndefined(() => /\baes\b/.test(readFileSync('/proc/cpuinfo', 'latin1'))) ?? true
}

const closed = (): Error => new WireProtocolError('The connection was closed during the TLS handshake')

/** A handshake has no time limit. Afterwards, the caller must check the other end with `peerOf`. */
export class TlsIdentity {
  readonly #privateKey: PrivateKey
  readonly #prefersAes = hasFastAes()
  #credentials: Promise<Credentials> | undefined

  constructor(privateKey: PrivateKey) {
    this.#privateKey = privateKey
  }

  /** @param protocols - for ALPN */
  async accept(socket: Duplex, protocols: string[]): Promise<TLSSocket> {
    const options = { ...(await this.#options(protocols)), requestCert: true, honorCipherOrder: !this.#prefersAes }
    return await new Promise((resolve, reject) => {
      if (socket.destroyed) return reject(closed())
      socket.once('close', () => reject(closed()))
      // OpenSSL reports the end of the handshake from inside a read. Closing the connection there can crash the process, so the caller continues later.
      const onSecured = (secured: TLSSocket): void => void setImmediate(resolve, secured.on('error', reject))
      // A `TLSSocket` without a server ignores forged records. A server for each connection also rules out resumed sessions.
      createServer(options, onSecured).on('tlsClientError', reject).emit('connection', socket)
    })
  }

  /** @param target - a `socket`, or a `host` and a `port`. Its `signal` destroys the connection */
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

  /** @throws unless the other end has proved an identity */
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
      // No authority signs the certificates. `peerOfCertificate` checks them, so the authorities of the system need not be loaded.
      rejectUnauthorized: false,
      ca: []
    } satisfies Parameters<typeof createServer>[0]
  }
}
