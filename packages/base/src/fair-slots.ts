/**
 * Limits concurrent operations that several users share. A user has only a few operations in the common queue, and its
 * others wait in a queue of its own. So the users take turns, and one of them cannot occupy all slots.
 */

import { Semaphore } from './semaphore.ts'

export class FairSlots {
  readonly #all: Semaphore
  readonly #perUser: number
  /** The users that have running or waiting operations. */
  readonly #users = new Map<string, { count: number; readonly slots: Semaphore }>()

  constructor(count: number, perUser: number) {
    this.#all = new Semaphore(count)
    this.#perUser = perUser
  }

  async run<T>(user: string, work: () => Promise<T>): Promise<T> {
    using _slot = { [Symbol.dispose]: await this.acquire(user) }
    return await work()
  }

  /** Resolves to a function that releases the slot, which the caller must call exactly once. */
  async acquire(user: string): Promise<() => void> {
    const own = this.#users.get(user) ?? { count: 0, slots: new Semaphore(this.#perUser) }
    this.#users.set(user, own)
    own.count++
    const releases = [await own.slots.acquire(), await this.#all.acquire()]
    return () => {
      for (const release of releases) release()
      if (--own.count === 0) this.#users.delete(user)
    }
  }
}
