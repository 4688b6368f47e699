/**
 * A queue that passes the items of a streamed response from network callbacks to a single async reader. It needs no
 * size limit of its own, because flow control limits how much the sender may send ahead. Used by `rpc.ts`.
 */

import { Wakeup } from '@quorate/base'

export class ItemQueue {
  #items: Uint8Array[] = []
  /** The index of the next item to return. The items before it have been consumed. */
  #head = 0
  #ended = false
  #error: Error | undefined
  readonly #wakeup = new Wakeup()

  push(item: Uint8Array): void {
    if (this.#ended) return
    this.#items.push(item)
    this.#wakeup.wake()
  }

  /** Ends the sequence. Remaining items are still returned, unless there is an error. */
  end(error: Error | undefined): void {
    if (this.#ended) return
    this.#ended = true
    this.#error = error
    this.#wakeup.wake()
  }

  /**
   * Returns the next item, or undefined at the end.
   *
   * @throws the error that was passed to `end`, or the error that `onTimeout` creates if no item arrives within
   *   `timeoutMs`
   */
  async next(timeoutMs: number, onTimeout: () => Error): Promise<Uint8Array | undefined> {
    if (this.#head === this.#items.length && !this.#ended && !(await this.#wakeup.wait(timeoutMs))) throw onTimeout()
    if (this.#error !== undefined) throw this.#error
    if (this.#head === this.#items.length) return undefined
    const item = this.#items[this.#head++]
    if (this.#head === this.#items.length) {
      this.#items = []
      this.#head = 0
    }
    return item
  }
}
