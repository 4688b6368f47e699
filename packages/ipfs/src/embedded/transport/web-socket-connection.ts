/** Adapts a WebSocket to libp2p's connection interface. */

import { AbstractMultiaddrConnection, type AbstractMultiaddrConnectionInit, type SendResult } from '@libp2p/utils'
import type { WebSocket } from 'ws'

/**
 * The options of every WebSocket. `maxPayload` is limited because each message is buffered completely, even before the
 * sender is authenticated. Other nodes put one Noise or TLS frame of at most 64 KiB into each message.
 */
export const SOCKET_OPTIONS = { maxPayload: 1024 * 1024, perMessageDeflate: false, autoPong: false } as const
const MAX_SENT_MESSAGE_BYTES = 256 * 1024
const MAX_UNSENT_BYTES = 1024 * 1024

export class WebSocketConnection extends AbstractMultiaddrConnection {
  readonly #socket: WebSocket
  #isFull = false

  constructor(socket: WebSocket, init: AbstractMultiaddrConnectionInit) {
    super(init)
    this.#socket = socket
    socket.on('message', (data: Buffer) => {
      try {
        this.onData(data)
      } catch (error) {
        this.abort(error as Error)
      }
    })
    // Pings are answered only while the send buffer has room. Otherwise a node that sends pings and never reads could
    // make the pongs pile up in memory.
    socket.on('ping', (data) => {
      if (socket.bufferedAmount < MAX_UNSENT_BYTES) socket.pong(data, undefined, this.#onSent)
    })
    socket.on('error', (error) => this.abort(error))
    socket.on('close', () => this.onTransportClosed())
  }

  readonly #onSent = (): void => {
    if (!this.#isFull || this.#socket.bufferedAmount >= MAX_UNSENT_BYTES) return
    this.#isFull = false
    this.safeDispatchEvent('drain')
  }

  sendData(data: Parameters<AbstractMultiaddrConnection['sendData']>[0]): SendResult {
    for (let at = 0; at < data.byteLength; at += MAX_SENT_MESSAGE_BYTES)
      this.#socket.send(data.subarray(at, Math.min(at + MAX_SENT_MESSAGE_BYTES, data.byteLength)), this.#onSent)
    this.#isFull = this.#socket.bufferedAmount >= MAX_UNSENT_BYTES
    return { sentBytes: data.byteLength, canSendMore: !this.#isFull }
  }

  async sendClose(): Promise<void> {
    this.#socket.close()
  }

  sendReset(): void {
    this.#socket.terminate()
  }

  sendPause(): void {
    this.#socket.pause()
  }

  sendResume(): void {
    this.#socket.resume()
  }
}
