/** The limits from the configuration that both connectors apply. */

import { IpfsRequestError } from './errors.ts'

/** A timeout of 0 means no timeout. */
export const DEFAULT_LIMITS = {
  /** A call fails if the node sends nothing for this long. This timeout does not apply to pinning. */
  ipfsRequestTimeoutMs: 5 * 60_000,
  /** The timeout for removing pins. */
  unpinTimeoutMs: 3 * 3_600_000,
  /** The timeout for a garbage collection, and for calls that may have to wait for one. */
  repogcTimeoutMs: 24 * 3_600_000,
  /** If true, `unpin` rejects every request. */
  unpinDisable: false
}

export type ConnectorLimits = Readonly<typeof DEFAULT_LIMITS>

export function assertMayUnpin({ unpinDisable }: ConnectorLimits): void {
  if (unpinDisable)
    throw new IpfsRequestError('ipfs unpinning is disallowed by configuration on this peer', 'bad-request')
}
