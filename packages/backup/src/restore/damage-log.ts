/** Collects the damaged files that a restore or a check meets, so that it can go on with the others. */

import { isDamage } from '../errors.ts'
import type { Damage } from './report.ts'

export class DamageLog {
  readonly #reasons = new Map<string, string>()

  /** The first reason for a file is kept. */
  add(path: string, reason: string): void {
    if (!this.#reasons.has(path)) this.#reasons.set(path, reason)
  }

  /** Resolves to undefined if the file is damaged or missing. Other errors are passed on. */
  async attempt<T>(path: string, reading: Promise<T>): Promise<T | undefined> {
    try {
      return await reading
    } catch (error) {
      if (!isDamage(error)) throw error
      this.add(path, error.message)
      return undefined
    }
  }

  list(): Damage[] {
    return [...this.#reasons.keys()].sort().map((path) => ({ path, reason: this.#reasons.get(path)! }))
  }
}
