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

  /** @param isUrgent - it starts before the operations that wait */
  async run<T>(work: () => Promise<T>, isUrgent = false): Promise<T> {
    const release = await this.acquire(isUrgent)
    try {
      return await work()
    } finally {
      release()
    }
  }

  /** Resolves to a function that ends the operation and must be called once. */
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
