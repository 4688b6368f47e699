/** Converts the multiaddresses of WebSocket endpoints and HTTP gateways to URLs. */

import type { Multiaddr } from '@multiformats/multiaddr'

/**
 * Matches a WebSocket or HTTP multiaddress. Addresses with a path do not match, because an untrusted node must not be
 * able to choose the path of a request.
 */
const WEB_ADDRESS =
  /^\/(?:ip4|ip6|dns[46]?)\/([\w.:-]+)(?:\/tcp\/(\d+))?(\/tls(?:\/sni\/([\w.-]+))?)?\/(ws|http)(s?)(?:\/p2p\/\w+)?$/

export interface WebAddress {
  /** The URL of the server, without a path. */
  readonly url: URL
  /**
   * The TLS server name (SNI) that the certificate must match, if the address specifies one separately from the host.
   */
  readonly servername?: string | undefined
}

/** Converts a multiaddress to a URL. Returns undefined if it is not an address of the given protocol. */
export function webAddress(address: Multiaddr | string, protocol: 'ws' | 'http'): WebAddress | undefined {
  const [, host = '', port, tls, servername, found, secure] = WEB_ADDRESS.exec(address.toString()) ?? []
  if (found !== protocol) return undefined
  const scheme = tls !== undefined || secure === 's' ? `${protocol}s` : protocol
  const url = URL.parse(`${scheme}://${host.includes(':') ? `[${host}]` : host}${port === undefined ? '' : `:${port}`}`)
  return url === null ? undefined : { url, servername }
}

/** Returns the host of a URL in the form that a socket expects, without the brackets around an IPv6 address. */
export const socketHost = ({ hostname }: URL): string => hostname.replace(/^\[|\]$/g, '')
