/** Remembers why the addresses of `retry_join` did not answer, so that `doctor` can name a port that was blocked from the start. */

import type { JoinOutcome } from '@quorate/client/api'
import { lookupLabel } from '@quorate/config'
import type { JoinReport } from './join-groups.ts'

/** An attempt whose packets are dropped ends only after its timeout. It is reported after this time already. */
const REPORT_DELAY_MS = 3_000

export class JoinErrors {
  /** By configured address, or by the label of a lookup. Undefined: it has answered. */
  readonly #errors: Map<string, string | undefined>
  readonly #warnings = new Map<string, string | undefined>()
  readonly #beganMs = performance.now()

  /** @param configured - other addresses are ignored, because the caller of `join` gets their errors */
  constructor(configured: readonly string[]) {
    this.#errors = new Map(configured.map((address) => [lookupLabel(address), 'no answer so far']))
  }

  /** @returns the same outcome */
  note(addresses: readonly string[], outcome: JoinReport): JoinReport {
    for (const address of addresses.filter((tried) => this.#errors.has(tried))) {
      this.#errors.set(address, outcome.errors.find((failure) => failure.address === address)?.error)
      this.#warnings.set(address, outcome.warnings?.find((failure) => failure.address === address)?.error)
    }
    return outcome
  }

  list(withWarnings = false): JoinOutcome['errors'] {
    if (performance.now() - this.#beganMs < REPORT_DELAY_MS) return []
    return [...this.#errors, ...(withWarnings ? this.#warnings : [])].flatMap(([address, error]) =>
      error === undefined ? [] : [{ address, error }]
    )
  }
}
