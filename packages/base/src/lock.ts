/** Runs pieces of work one at a time, in the order of the calls. The callers limit how many wait. */

export class Lock {
  #last: Promise<unknown> = Promise.resolve()

  /** A failure reaches only this caller. */
  run<T>(work: () => T | Promise<T>): Promise<T> {
    const result = this.#last.then(work)
    this.#last = result.catch(() => undefined)
    return result
  }

  /** Resolves when the work of all earlier calls has ended. Never rejects. */
  async idle(): Promise<void> {
    await this.#last
  }
}
