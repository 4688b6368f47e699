/**
 * Reads the addresses of nodes to join, as operators write them: a host name, an IP address, both with or without a port, or a multiaddress with
 * or without a peer ID. Used by the configuration, `--join` and `quorate-ctl join`.
 */

import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { multiaddr } from '@multiformats/multiaddr'
import { faultOf } from '../errors.ts'

/** The port of the cluster network, if the address has none. */
const CLUSTER_PORT = 9096

export interface HostAndPort {
  readonly host: string
  readonly port: number | undefined
}

/** Why a text is not the address of a node; undefined if it is one. */
export const joinAddressFault = (text: string): string | undefined => faultOf(() => parse(text))

/**
 * Converts an address to multiaddresses. Host names are resolved as the system does it, so `/etc/hosts` counts.
 *
 * @param defaultPort - for an address without one. @default that of the cluster network
 * @throws {RangeError} if it is not an address
 * @throws {Error} if the name cannot be resolved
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

/** @returns a multiaddress, or host and port */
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
 * Reads `HOST`, `HOST:PORT` or `[IPV6]:PORT`.
 *
 * @param forms - what the caller accepts, for the message
 * @throws {RangeError} if the text is none of these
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
