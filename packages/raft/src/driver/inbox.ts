/**
 * The queue of inputs for the core, in order and with limits. Created by `parts.ts`.
 *
 * Inputs of this node itself (time, a finished write) are few and always accepted. Messages from the network are
 * dropped beyond the limits, so that a peer cannot fill this node's memory. Raft sends them again.
 */

import type { Message } from '../core/messages.ts'
import type { Input, NodeId } from '../core/types.ts'
import { recordBytesOf } from './metrics.ts'

/** The most inputs that wait for a turn. */
const MAX_INPUTS = 16_384
/** The most record bytes in these inputs. A leader never has this much in flight to one peer. */
const MAX_BYTES = 64 * 1024 * 1024

export class Inbox {
  #inputs: Input[] = []
  /** The record bytes in `#inputs`. */
  #bytes = 0

  add(input: Input): void {
    this.#inputs.push(input)
  }

  /** Adds a message. @returns its record bytes, or undefined if the queue is full */
  receive(from: NodeId, message: Message): number | undefined {
    if (this.#inputs.length >= MAX_INPUTS || this.#bytes >= MAX_BYTES) return undefined
    const bytes = bytesOf(message)
    this.#bytes += bytes
    this.#inputs.push({ type: 'receive', from, message })
    return bytes
  }

  /** Returns and removes all waiting inputs. */
  take(): readonly Input[] {
    const inputs = this.#inputs
    this.clear()
    return inputs
  }

  /** Puts back the inputs for which a turn had no time, before newer ones. */
  putBack(inputs: readonly Input[]): void {
    this.#inputs = [...inputs, ...this.#inputs]
    for (const input of inputs) if (input.type === 'receive') this.#bytes += bytesOf(input.message)
  }

  clear(): void {
    this.#inputs = []
    this.#bytes = 0
  }
}

const bytesOf = (message: Message): number =>
  message.type === 'append-entries-request' ? recordBytesOf(message.entries) : 0
