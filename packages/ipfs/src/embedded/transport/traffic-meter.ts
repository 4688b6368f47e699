/**
 * Measures the network traffic of the embedded node by adding up the bytes of all sockets in its thread, which runs
 * nothing else. Node.js already counts the bytes of each socket, so this adds no cost to a transfer.
 */

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import type { Traffic } from '../../network-features.ts'

const CHANNELS = ['net.client.socket', 'net.server.socket']

const plus = (sum: Traffic, { bytesRead, bytesWritten }: Socket): Traffic => ({
  receivedBytes: sum.receivedBytes + (bytesRead || 0),
  sentBytes: sum.sentBytes + (bytesWritten || 0)
})

export class TrafficMeter {
  readonly #open = new Set<Socket>()
  #ofClosed: Traffic = { receivedBytes: 0, sentBytes: 0 }

  readonly #watch = (message: unknown): void => {
    const { socket } = message as { socket: Socket }
    this.#open.add(socket)
    socket.once('close', () => {
      if (this.#open.delete(socket)) this.#ofClosed = plus(this.#ofClosed, socket)
    })
  }

  start(): void {
    for (const name of CHANNELS) subscribe(name, this.#watch)
  }

  stop(): void {
    for (const name of CHANNELS) unsubscribe(name, this.#watch)
  }

  read(): Traffic {
    return this.#open.values().reduce(plus, this.#ofClosed)
  }
}
