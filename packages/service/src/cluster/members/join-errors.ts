/**
 * Remembers why joining the addresses in `retry_join` has failed, so that `doctor` can report a port that has been
 * blocked since the start.
 */

import type { JoinOutcome } from '@quorate/client/api'
import { lookupLabel } from '@quorate/config'
import type { JoinReport } from './join-groups.ts'

/**
 * How long after the start an address without a response is reported. Waiting for the error would take too long,
 * because an attempt whose packets are dropped fails only at its timeout.
 */
const REPORT_DELAY_MS = 3_000

export class JoinErrors {
  /** The latest error for each configured address or lookup label. The value is undefined if the join succeeded. */
  readonly #errors: Map<string, string | undefined>
  readonly #warnings = new Map<string, string | undefined>()
  readonly #beganMs = performance.now()

  /**
   * @param configured - the entries of `retry_join`. Other addresses are not tracked, because whoever calls `join` for
   *   them gets the errors directly
   */
  constructor(configured: readonly string[]) {
    this.#errors = new Map(configured.map((address) => [lookupLabel(address), 'no answer so far']))
  }

  /** Records the outcome of joining the given addresses, and returns the outcome unchanged. */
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
