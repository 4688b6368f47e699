/** Reads the address of Kubo's RPC API, for `init --ipfs` and `migrate kubo`. */

import { parseApiAddress } from '@quorate/client'
import { UsageError } from './values.ts'

const DEFAULT_PORT = 5001

/**
 * Converts `host:port`, a host or a URL to a multiaddr. A multiaddr is returned unchanged.
 *
 * @throws if the text is none of these
 */
export function kuboMultiaddr(text: string): string {
  // The text is not shown in this case, because it may contain a secret.
  if (!text.startsWith('/') && /[@?]/.test(text))
    throw new UsageError("cannot use an address of Kubo's RPC API with a user, a password or a query")
  const address = parseApiAddress(text, DEFAULT_PORT)
  if (address.startsWith('/')) return address
  const url = URL.parse(address)
  if (url === null || !/^https?:$/.test(url.protocol))
    throw new UsageError(`cannot use ${JSON.stringify(text)}: it is not a URL that begins with https:// or http://`)
  if (!/^(?:\/api\/v0)?\/?$/.test(url.pathname))
    throw new UsageError(`cannot use ${text}: the RPC API must be at /api/v0, not below ${url.pathname}`)
  return url.protocol === 'https:' ? `${parseApiAddress(url.host, 443)}/https` : parseApiAddress(url.host, 80)
}
