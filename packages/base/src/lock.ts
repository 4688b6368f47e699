/**
 * Runs asynchronous tasks one at a time, in the order of the calls. The queue is unbounded, so callers must limit its
 * length themselves.
 */

export class Lock {
  #last: Promise<unknown> = Promise.resolve()

  /**
   * Runs `work` after all earlier tasks have finished. If it fails, only this call rejects, and later tasks still run.
   */
  run<T>(work: () => T | Promise<T>): Promise<T> {
    const result = this.#last.then(work)
    this.#last = result.catch(() => undefined)
    return result
  }

  /** Resolves when all tasks queued so far have finished. Never rejects. */
  async idle(): Promise<void> {
    await this.#last
  }
}
