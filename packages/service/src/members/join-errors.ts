/** Remembers why the addresses of `retry_join` did not answer, so that `doctor` can name a port that was blocked from the start. */

import type { JoinOutcome } from '@quorate/client/api'

export class JoinErrors {
  readonly #configured: readonly string[]
  readonly #errors = new Map<string, string>()

  /** @param configured - other addresses are ignored, because the caller of `join` gets their errors */
  constructor(configured: readonly string[]) {
    this.#configured = configured
  }

  /** @returns the same outcome */
  note(addresses: readonly string[], outcome: JoinOutcome): JoinOutcome {
    for (const address of addresses) this.#errors.delete(address)
    for (const { address, error } of outcome.errors)
      if (this.#configured.includes(address)) this.#errors.set(address, error)
    return outcome
  }

  list(): JoinOutcome['errors'] {
    return [...this.#errors].map(([address, error]) => ({ address, error }))
  }
}
