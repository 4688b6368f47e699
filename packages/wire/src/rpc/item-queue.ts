/**
 * Passes the items of a streamed answer from the network's callbacks to an async loop with one reader. The credit given to the sender limits its
 * size. Used by `rpc.ts`.
 */

import { Wakeup } from '@quorate/base'

export class ItemQueue {
  #items: Uint8Array[] = []
  /** The index of the next item. The items before it were removed. */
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
   * @throws the error with which the sequence ended, or the error of `onTimeout` after `timeoutMs` without an item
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
