/** Reads the multiaddresses of WebSockets and of HTTP gateways. */

import type { Multiaddr } from '@multiformats/multiaddr'

/** An address with a path is not among them, because a stranger must not choose the path of a request. */
const WEB_ADDRESS =
  /^\/(?:ip4|ip6|dns[46]?)\/([\w.:-]+)(?:\/tcp\/(\d+))?(\/tls(?:\/sni\/([\w.-]+))?)?\/(ws|http)(s?)(?:\/p2p\/\w+)?$/

export interface WebAddress {
  /** Has no path. */
  readonly url: URL
  /** The name in the certificate, if it is not the host of the URL. */
  readonly servername?: string | undefined
}

/** Undefined if the address is not one of this protocol. */
export function webAddress(address: Multiaddr | string, protocol: 'ws' | 'http'): WebAddress | undefined {
  const [, host = '', port, tls, servername, found, secure] = WEB_ADDRESS.exec(address.toString()) ?? []
  if (found !== protocol) return undefined
  const scheme = tls !== undefined || secure === 's' ? `${protocol}s` : protocol
  const url = URL.parse(`${scheme}://${host.includes(':') ? `[${host}]` : host}${port === undefined ? '' : `:${port}`}`)
  return url === null ? undefined : { url, servername }
}

/** The host of a URL as a socket gets it. */
export const socketHost = ({ hostname }: URL): string => hostname.replace(/^\[|\]$/g, '')
