/** Adapts an established TLS socket to the connection interface that a libp2p muxer uses. Created by `tls.ts`. */

import { once } from 'node:events'
import type { TLSSocket } from 'node:tls'
import type { AbortOptions, MultiaddrConnection } from '@libp2p/interface'
import { AbstractMultiaddrConnection, type SendResult } from '@libp2p/utils'
import { Uint8ArrayList } from 'uint8arraylist'

/**
 * Records are concatenated if their average size is below this. A peer could send each byte as its own record, and each
 * buffer would then occupy about a hundred bytes until it is read.
 */
const SMALL_RECORD_BYTES = 4096

export class TlsConnection extends AbstractMultiaddrConnection {
  readonly #socket: TLSSocket
  readonly #transport: MultiaddrConnection
  /**
   * The decrypted records received in this turn of the event loop. Their size is bounded, because Node reads at most 2
   * MiB from a socket per turn.
   */
  #records: Buffer[] = []

  /** @param transport - the TCP connection below the socket */
  constructor(socket: TLSSocket, transport: MultiaddrConnection) {
    super({ remoteAddr: transport.remoteAddr, direction: transport.direction, log: transport.log.newScope('tls') })
    this.#socket = socket
    this.#transport = transport
    // Pass the records on in batches. A record has at most 16 KiB, and passing it through the layers of libp2p costs
    // more than decrypting it.
    socket.on('data', (record: Buffer) => {
      if (this.#records.push(record) === 1) setImmediate(() => this.#passOn())
    })
    socket.on('drain', () => this.safeDispatchEvent('drain'))
    socket.on('error', (error: Error) => this.abort(error))
    transport.addEventListener('close', ({ error }) => {
      if (error !== undefined) return this.abort(error)
      this.#passOn()
      this.onTransportClosed()
    })
  }

  #passOn(): void {
    const records = this.#records
    this.#records = []
    const text = Uint8ArrayList.fromUint8Arrays(records)
    this.onData(text.byteLength < records.length * SMALL_RECORD_BYTES ? text.subarray() : text)
  }

  override sendData(data: Uint8ArrayList): SendResult {
    const socket = this.#socket
    // Cork the socket, so that a frame's header does not take a TLS record and a system call of its own.
    socket.cork()
    for (const chunk of data) socket.write(chunk)
    socket.uncork()
    return { sentBytes: data.byteLength, canSendMore: !socket.writableNeedDrain }
  }

  override sendReset(error: Error): void {
    // Abort only the underlying connection. Node then destroys the TLS socket itself. Destroying it here could free
    // memory that OpenSSL is still using.
    this.#transport.abort(error)
  }

  override sendPause(): void {
    this.#socket.pause()
  }

  override sendResume(): void {
    this.#socket.resume()
  }

  override async sendClose(options?: AbortOptions): Promise<void> {
    if (this.#socket.destroyed) return
    this.#socket.destroySoon()
    await once(this.#socket, 'close', { signal: options?.signal })
  }
}
