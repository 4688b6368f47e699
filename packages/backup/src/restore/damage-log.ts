/**
 * Collects the damaged files that a restore or a verification finds, so that the command can continue with the other
 * files.
 */

import { isDamage } from '../errors.ts'
import type { Damage } from './report.ts'

export class DamageLog {
  readonly #reasons = new Map<string, string>()

  /** Records a damaged file. If the file is already recorded, its first reason is kept. */
  add(path: string, reason: string): void {
    if (!this.#reasons.has(path)) this.#reasons.set(path, reason)
  }

  /**
   * Awaits the read of a file. If the file is damaged or missing, this records the damage and returns undefined. Other
   * errors are rethrown.
   */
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
