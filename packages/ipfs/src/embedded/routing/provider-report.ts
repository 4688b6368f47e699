/**
 * Records the outcome of trying each provider of a pin, and formats the outcomes as text for the pin's error message.
 * Used by `provider-fetch.ts`.
 */

import { BadAnswerError } from '../transport/guarded-http.ts'

/** Maximum number of providers in a report. Further providers are still tried, but not recorded. */
const MAX_PROVIDERS = 500
const MAX_REASONS = 8
const MAX_NAMES = 2
const MAX_NAME_LENGTH = 60

const TOO_LATE = 'did not answer in time'
const NO_TRANSPORT = 'has no address for TCP, WebSockets or HTTP'

/** Maps the code or the name of an error to its description in the report. */
const reasons = new Map<string, string>([
  ['address-refused', 'has a private address that is not in allowed_networks'],
  ['ECONNREFUSED', 'refused the connection'],
  ['ECONNRESET', 'closed the connection'],
  ['EHOSTUNREACH', 'has no route from here'],
  ['ENETUNREACH', 'has no route from here'],
  ['ENOTFOUND', 'has a name that does not resolve'],
  ['EAI_AGAIN', 'has a name that does not resolve'],
  ['ERR_TLS_CERT_ALTNAME_INVALID', 'has a certificate for another name'],
  ['CERT_HAS_EXPIRED', 'has an expired certificate'],
  ...[
    'DEPTH_ZERO_SELF_SIGNED_CERT',
    'SELF_SIGNED_CERT_IN_CHAIN',
    'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
    'UNABLE_TO_GET_ISSUER_CERT_LOCALLY'
  ].map((code) => [code, 'has a certificate of an unknown authority'] as const),
  ['ETIMEDOUT', TOO_LATE],
  ['TimeoutError', TOO_LATE],
  ['AbortError', TOO_LATE],
  ['NoValidAddressesError', NO_TRANSPORT],
  ['EncryptionFailedError', 'failed the handshake, or has another peer ID']
])

/**
 * Describes an error for the report. Error messages from libraries are never used, because they can contain text from
 * an untrusted node.
 */
export function reasonOf(error: unknown): string {
  if (error instanceof BadAnswerError) return error.message
  if (error instanceof AggregateError && error.errors.length > 0)
    return [...new Set(error.errors.map(reasonOf))].sort().slice(0, 3).join(' or ')
  const { code, name } = Object(error) as { code?: unknown; name?: unknown }
  return (
    reasons.get(String(code)) ?? reasons.get(String(name)) ?? `failed with ${typeof code === 'string' ? code : name}`
  )
}

export class ProviderReport {
  readonly #providers = new Map<string, string>()
  readonly #routers = new Map<string, string>()

  /**
   * Records the outcome for a provider.
   *
   * @param isFirst - if true, an outcome that is already recorded for this provider is not overwritten
   */
  note(provider: string, outcome: string, isFirst = false): void {
    if (this.#providers.has(provider) ? !isFirst : this.#providers.size < MAX_PROVIDERS)
      this.#providers.set(provider, outcome)
  }

  noteRouter(name: string, reason: string): void {
    this.#routers.set(name, reason)
  }

  toString(): string {
    const { size } = this.#providers
    const groups = [...Map.groupBy(this.#providers, ([, outcome]) => outcome)].sort(
      ([, a], [, b]) => b.length - a.length
    )
    const outcomes = groups.slice(0, MAX_REASONS).map(([outcome, group]) => {
      const names = group.slice(0, MAX_NAMES).map(([name]) => name.slice(0, MAX_NAME_LENGTH))
      return `${names.join(', ')}${group.length > MAX_NAMES ? ` and ${group.length - MAX_NAMES} more` : ''}: ${outcome}`
    })
    return [
      size === 0 ? 'no provider found' : `${size} ${size === 1 ? 'provider' : 'providers'} found`,
      ...outcomes,
      ...(groups.length > MAX_REASONS ? [`${groups.length - MAX_REASONS} more reasons`] : []),
      ...[...this.#routers].map(([name, reason]) => `router ${name}: ${reason}`)
    ].join('; ')
  }
}
