/** Reads the batches of an endless stream with a timeout for each read, so that the reader can send heartbeats. */

import { Wakeup } from '@quorate/base'

export class Arrivals<T> implements Disposable {
  readonly #ended = new AbortController()
  readonly #signal: AbortSignal
  readonly #source: AsyncIterator<readonly T[]>
  readonly #wakeup = new Wakeup()
  #reading: Promise<IteratorResult<readonly T[]>> | undefined
  #hasArrived = false

  /** @param open - opens the stream, which must end when the signal that it gets aborts */
  constructor(open: (signal: AbortSignal) => AsyncIterable<readonly T[]>, signal: AbortSignal) {
    this.#signal = AbortSignal.any([signal, this.#ended.signal])
    this.#source = open(this.#signal)[Symbol.asyncIterator]()
  }

  /**
   * Waits for the next batch.
   *
   * @returns an empty batch after a timeout or an abort, and undefined when the stream has ended
   */
  async next(limitMs: number): Promise<readonly T[] | undefined> {
    if (this.#reading === undefined) {
      const arrive = (): void => {
        this.#hasArrived = true
        this.#wakeup.wake()
      }
      this.#hasArrived = false
      this.#reading = this.#source.next()
      this.#reading.then(arrive, arrive)
    }
    if (!this.#hasArrived && !(await this.#wakeup.wait(limitMs, this.#signal))) return []
    const step = await this.#reading
    this.#reading = undefined
    return step.done === true ? undefined : step.value
  }

  [Symbol.dispose](): void {
    // Abort first, because a read may still be in progress.
    this.#ended.abort()
    this.#source.return?.().catch(() => undefined)
  }
}
