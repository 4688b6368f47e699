/**
 * A connection that is encrypted with the cluster's secret, to hide the traffic from anybody without that secret. The
 * cipher is ChaCha20 (RFC 8439, without the authentication tag). Each direction has its own key, which is derived from
 * the secret and the nonces of both sides. Integrity and identity are provided by the Noise handshake inside this
 * connection. Created by `private-network.ts`.
 *
 * `@libp2p/pnet` is not used, because its cipher (`xsalsa20` 1.2) shares one WebAssembly memory among all connections.
 * When one connection grows that memory, the views of the other connections become invalid. Two busy connections then
 * make it grow without limit, until the process dies.
 */

import { type Cipheriv, createCipheriv, createHmac } from 'node:crypto'
import { type AbortOptions, type MultiaddrConnection, StreamMessageEvent } from '@libp2p/interface'
import { AbstractMultiaddrConnection, type SendResult } from '@libp2p/utils'
import { asError } from '@quorate/base'

/** The chunks that a libp2p stream sends together. */
type Chunks = Parameters<AbstractMultiaddrConnection['sendData']>[0]

export interface SealedConnectionInit {
  /** The secret that both sides share, 32 bytes long. */
  readonly secret: Uint8Array
  /**
   * The random nonce from this side's greeting. It differs from `theirNonce`, which comes from the other side's
   * greeting.
   */
  readonly ourNonce: Uint8Array
  readonly theirNonce: Uint8Array
}

/**
 * The cipher's initial counter and nonce, in OpenSSL's format. A constant is safe, because each key is used for only
 * one direction of one connection.
 */
const INITIAL_VECTOR = Buffer.alloc(16)

function cipherFrom(secret: Uint8Array, senderNonce: Uint8Array, receiverNonce: Uint8Array): Cipheriv {
  const key = createHmac('sha256', secret)
    .update('quorate private network')
    .update(senderNonce)
    .update(receiverNonce)
    .digest()
  return createCipheriv('chacha20', key, INITIAL_VECTOR)
}

export class SealedConnection extends AbstractMultiaddrConnection {
  readonly #inner: MultiaddrConnection
  readonly #outbound: Cipheriv

  constructor(inner: MultiaddrConnection, { secret, ourNonce, theirNonce }: SealedConnectionInit) {
    super({ remoteAddr: inner.remoteAddr, direction: inner.direction, log: inner.log.newScope('sealed') })
    this.#inner = inner
    this.#outbound = cipherFrom(secret, ourNonce, theirNonce)
    const inbound = cipherFrom(secret, theirNonce, ourNonce)
    inner.addEventListener('message', ({ data }) => {
      for (const chunk of data instanceof Uint8Array ? [data] : data) this.#receive(inbound.update(chunk))
    })
    inner.addEventListener('drain', () => this.onMuxerDrain())
    inner.addEventListener('close', ({ error, local }) => {
      if (error === undefined || error === null) this.onTransportClosed()
      else if (local === true) this.abort(error)
      else this.onRemoteReset()
    })
  }

  /** Passes bytes on without the detour through the read buffer, if they would leave that buffer immediately. */
  #receive(bytes: Uint8Array): void {
    const isDirect = this.status === 'open' && this.readStatus === 'readable' && this.readBufferLength === 0
    if (isDirect && this.listenerCount('message') > 0) this.dispatchEvent(new StreamMessageEvent(bytes))
    else this.onData(bytes)
  }

  /** Sends bytes without the detour through the write buffer, if nothing has to wait. */
  override send(data: Uint8Array | Chunks): boolean {
    if (this.writeStatus !== 'writable' || this.writableNeedsDrain || this.writeBufferLength > 0)
      return super.send(data)
    try {
      this.writableNeedsDrain = !this.sendData(data).canSendMore
    } catch (error) {
      this.abort(asError(error))
      throw error
    }
    return !this.writableNeedsDrain
  }

  override sendData(data: Uint8Array | Chunks): SendResult {
    return { sentBytes: data.byteLength, canSendMore: this.#inner.send(this.#outbound.update(data.subarray())) }
  }

  override sendReset(error: Error): void {
    this.#inner.abort(error)
  }

  override sendPause(): void {
    this.#inner.pause()
  }

  override sendResume(): void {
    this.#inner.resume()
  }

  override async sendClose(options?: AbortOptions): Promise<void> {
    await this.#inner.close(options)
  }
}
