/**
 * Sends the messages of one turn of the event loop to the other thread as one list. Each `postMessage` wakes up that thread, which costs more than most
 * calls. Used by `node-thread.ts` and `worker.ts` for the messages of `channel.ts`.
 */

import type { Message, Port } from './channel.ts'

export class GatheringPort implements Port {
  readonly #port: Port
  #messages: unknown[] = []

  constructor(port: Port) {
    this.#port = port
  }

  /** The message must not be changed afterwards. One with buffers is sent at once, together with the earlier ones. */
  postMessage(message: Message, transfer: readonly ArrayBuffer[] = []): void {
    this.#messages.push(message)
    // An abort ends its list, so that the aborted call can end before the next one begins, such as a garbage collection.
    if (transfer.length > 0 || message.type === 'abort') this.#send(transfer)
    else if (this.#messages.length === 1) setImmediate(() => this.#send([]))
  }

  #send(transfer: readonly ArrayBuffer[]): void {
    const messages = this.#messages
    this.#messages = []
    if (messages.length > 0) this.#port.postMessage(messages, transfer)
  }
}
