/** Validates the listen addresses of the configuration, and converts them to the options of Node.js servers. */

import { multiaddr } from '@multiformats/multiaddr'
import type { KeyFault } from '../field.ts'

/**
 * Returns a fault for the first listen address that does not consist of a host and a TCP port.
 *
 * @param example - a valid address, which is shown in the message
 */
export function tcpRule(key: string, addresses: readonly string[], example: string): readonly KeyFault[] {
  const odd = addresses.find((address) => !/^\/(?:ip4|ip6|dns|dns4|dns6)\/[^/]+\/tcp\/\d+$/.test(address))
  return odd === undefined ? [] : [{ key, reason: `${odd} must be like ${example}` }]
}

/**
 * Returns the host and the port of an address such as `/ip4/127.0.0.1/tcp/9094`. The format must have been validated
 * when the configuration was loaded.
 */
export function listenOptions(address: string): { readonly host: string; readonly port: number } {
  const parts = multiaddr(address).getComponents()
  return {
    host: parts[0]?.value ?? '',
    port: Number(parts.find(({ name }) => name === 'tcp' || name === 'udp')?.value)
  }
}
