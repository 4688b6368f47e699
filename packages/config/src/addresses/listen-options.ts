/**
 * Converts the listen addresses of the configuration to options of Node's servers. Called by the listeners for
 * HTTP, DNS and metrics.
 */

import { multiaddr } from '@multiformats/multiaddr'
import type { KeyFault } from '../field.ts'

/** Rejects a listen address without a TCP port. @param example - a valid one */
export function tcpRule(key: string, addresses: readonly string[], example: string): readonly KeyFault[] {
  const odd = addresses.find((address) => !/^\/(?:ip4|ip6|dns|dns4|dns6)\/[^/]+\/tcp\/\d+$/.test(address))
  return odd === undefined ? [] : [{ key, reason: `${odd} must be like ${example}` }]
}

/** Returns host and port of an address such as `/ip4/127.0.0.1/tcp/9094`. The configuration has already checked its format. */
export function listenOptions(address: string): { readonly host: string; readonly port: number } {
  const parts = multiaddr(address).getComponents()
  return {
    host: parts[0]?.value ?? '',
    port: Number(parts.find(({ name }) => name === 'tcp' || name === 'udp')?.value)
  }
}
