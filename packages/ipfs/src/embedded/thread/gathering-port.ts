/**
 * Batches the messages of one event loop turn, and sends them to the other thread as one array. Each `postMessage`
 * wakes that thread up, which costs more than most calls do. Used by `node-thread.ts` and `worker.ts` for the messages
 * of `channel.ts`.
 */

import type { Message, Port } from './channel.ts'

export class GatheringPort implements Port {
  readonly #port: Port
  #messages: unknown[] = []

  constructor(port: Port) {
    this.#port = port
  }

  /**
   * Queues a message, which the caller must not modify afterwards. A message that transfers buffers is sent at once,
   * together with the messages queued before it.
   */
  postMessage(message: Message, transfer: readonly ArrayBuffer[] = []): void {
    this.#messages.push(message)
    // An abort is sent at once and ends its batch. The aborted call can then stop before the next call, such as a
    // garbage collection, begins.
    if (transfer.length > 0 || message.type === 'abort') this.#send(transfer)
    else if (this.#messages.length === 1) setImmediate(() => this.#send([]))
  }

  #send(transfer: readonly ArrayBuffer[]): void {
    const messages = this.#messages
    this.#messages = []
    if (messages.length > 0) this.#port.postMessage(messages, [...transfer])
  }
}
