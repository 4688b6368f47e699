/** The limits from the configuration that both connectors apply. */

import { IpfsRequestError } from './errors.ts'

/** A timeout of 0 means no timeout. */
export interface ConnectorLimits {
  /** A call fails if the node sends nothing for this long. This timeout does not apply to pinning. */
  readonly ipfsRequestTimeoutMs: number
  /** The timeout for removing pins. */
  readonly unpinTimeoutMs: number
  /** The timeout for a garbage collection, and for calls that may have to wait for one. */
  readonly repogcTimeoutMs: number
  /** If true, `unpin` rejects every request. */
  readonly unpinDisable: boolean
}

export const DEFAULT_LIMITS: ConnectorLimits = {
  ipfsRequestTimeoutMs: 5 * 60_000,
  unpinTimeoutMs: 3 * 3_600_000,
  repogcTimeoutMs: 24 * 3_600_000,
  unpinDisable: false
}

export function assertMayUnpin({ unpinDisable }: ConnectorLimits): void {
  if (unpinDisable)
    throw new IpfsRequestError('ipfs unpinning is disallowed by configuration on this peer', 'bad-request')
}
