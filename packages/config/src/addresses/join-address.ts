/**
 * Parses the addresses of nodes to join, as operators write them in the configuration, in `--join` and in
 * `quorate-ctl join`. An address is a host name or an IP address with an optional port, or a multiaddress with an
 * optional peer ID.
 */

import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { multiaddr } from '@multiformats/multiaddr'
import { faultOf } from '../errors.ts'

/** Default port of the cluster network, used for an address that includes no port. */
const CLUSTER_PORT = 9096

export interface HostAndPort {
  readonly host: string
  readonly port: number | undefined
}

/** Returns the reason why a text is not the address of a node, or undefined if the text is valid. */
export const joinAddressFault = (text: string): string | undefined => faultOf(() => parse(text))

/**
 * Converts the address of a node to multiaddresses. Host names go through the system's resolver, so entries in
 * `/etc/hosts` apply.
 *
 * @param defaultPort - used if the address includes no port. The default is the standard port of the cluster network
 * @throws {RangeError} if the text is not an address
 * @throws {Error} if the host name cannot be resolved
 */
export async function resolveJoinAddress(text: string, defaultPort = CLUSTER_PORT): Promise<readonly string[]> {
  const parsed = parse(text)
  if (typeof parsed === 'string') return [parsed]
  const { host, port = defaultPort } = parsed
  const found = isIP(host) > 0 ? [{ address: host, family: isIP(host) }] : await lookup(host, { all: true })
  return found.map(({ address, family }) => `/ip${family}/${address}/tcp/${port}`)
}

/** Whether the text is an IP address or a host name. */
export const isHost = (text: string): boolean =>
  isIP(text) > 0 || (/^[a-z0-9_]([a-z0-9_.-]{0,252})$/i.test(text) && !/^[\d.]+$/.test(text))

/** Validates the address of a node. Returns a multiaddress unchanged, and any other address as host and port. */
function parse(text: string): string | HostAndPort {
  if (text.startsWith('/')) {
    const names = multiaddr(text)
      .getComponents()
      .map(({ name }) => name)
    if (names[0] !== 'dnsaddr' && !names.includes('tcp'))
      throw new RangeError(`${JSON.stringify(text)} has no TCP port`)
    return text
  }
  return parseHostAndPort(text, 'a host name, an IP address nor a multiaddress')
}

/**
 * Parses `HOST`, `HOST:PORT` or `[IPV6]:PORT`.
 *
 * @param forms - lists the accepted forms in the error message, after the words "is neither"
 * @throws {RangeError} if the text has none of these forms
 */
export function parseHostAndPort(text: string, forms = 'a host name nor an IP address'): HostAndPort {
  const bracketed = /^\[([^\]]+)\](?::(\d+))?$/.exec(text)
  const [host, port] =
    bracketed === null ? (isIP(text) === 6 ? [text] : text.split(/:(?=\d+$)/)) : [bracketed[1], bracketed[2]]
  if (host === undefined || !isHost(host) || (bracketed !== null && isIP(host) !== 6)) {
    throw new RangeError(`${JSON.stringify(text)} is neither ${forms}`)
  }
  if (port === undefined) return { host, port }
  const number = Number(port)
  if (number < 1 || number > 65_535) throw new RangeError(`${JSON.stringify(text)} has no valid port`)
  return { host, port: number }
}
