/** Limits the number of concurrent operations. Waiting operations start in the order of their calls. */

export class Semaphore {
  #free: number
  readonly #waiting: (() => void)[] = []

  constructor(count: number) {
    this.#free = count
  }

  get waitingCount(): number {
    return this.#waiting.length
  }

  /**
   * Runs `work` as soon as a slot is free.
   *
   * @param isUrgent - if true, the work goes to the front of the queue
   */
  async run<T>(work: () => Promise<T>, isUrgent = false): Promise<T> {
    const release = await this.acquire(isUrgent)
    try {
      return await work()
    } finally {
      release()
    }
  }

  /**
   * Waits for a free slot. Resolves to a function that releases the slot, which the caller must call when it is done.
   */
  async acquire(isUrgent = false): Promise<() => void> {
    if (this.#free > 0) this.#free--
    else await new Promise<void>((resolve) => this.#waiting[isUrgent ? 'unshift' : 'push'](resolve))
    let released = false
    return () => {
      if (released) return
      released = true
      const next = this.#waiting.shift()
      if (next === undefined) this.#free++
      else next()
    }
  }
}
