/**
 * Chooses the proxy for a URL from the same environment variables that curl reads. Error messages give only the
 * variable's name, because its value may contain a password.
 */

import { BlockList, isIP } from 'node:net'
import { unescape as percentDecode } from 'node:querystring'
import type { TargetOptions } from '../options.ts'
import { TargetError } from '../target-error.ts'

type Env = NonNullable<TargetOptions['env']>

export interface ProxyServer {
  /** A description for use in messages, such as `the proxy in HTTPS_PROXY`. */
  readonly name: string
  /** The URL of the proxy, without credentials. */
  readonly url: URL
  /** The headers with the proxy's credentials. They must be sent only to the proxy. */
  readonly headers: Readonly<Record<string, string>>
}

/**
 * Returns which spelling of a variable to read: the lower-case name if that variable is set, and otherwise the
 * upper-case name.
 */
const variableOf = (env: Env, name: string): string => (env[name]?.trim() ? name : name.toUpperCase())

/** Removes the brackets from an IPv6 address, and the trailing dot from a host name. */
export const bareHost = (host: string): string => host.replace(/^\[|\]$|\.$/g, '')
export const portOf = (url: URL): string => url.port || (url.protocol === 'https:' ? '443' : '80')

/**
 * Returns the proxy to use for a URL, or undefined for a direct connection.
 *
 * @throws {TargetError} if the proxy variable that applies to this URL is invalid
 */
export function proxyFor(target: URL, env: Env = {}): ProxyServer | undefined {
  const variable = variableOf(env, target.protocol === 'https:' ? 'https_proxy' : 'http_proxy')
  const text = env[variable]?.trim()
  const exceptions = env[variableOf(env, 'no_proxy')]?.toLowerCase().match(/[^\s,]+/g) ?? []
  if (!text || exceptions.some((entry) => matches(entry, target))) return undefined
  return parseProxy(text, variable)
}

/** @param variable - the variable or option that has this value. @throws {TargetError} */
export function parseProxy(text: string, variable: string): ProxyServer {
  const url = URL.parse(text.includes('://') ? text : `http://${text}`)
  // Reject a URL with a path, query or fragment. An unencoded / or # in the password produces one, and makes the user
  // name parse as the host.
  if (url === null || !/^https?:$/.test(url.protocol) || url.pathname + url.search + url.hash !== '/') {
    throw new TargetError(
      'invalid',
      `${variable} must be the URL of an HTTP or HTTPS proxy, such as http://user:password@proxy:3128, with the signs in the password percent-encoded`
    )
  }
  const credentials = Buffer.from(percentDecode(`${url.username}:${url.password}`))
  const headers = credentials.length > 1 ? { 'proxy-authorization': `Basic ${credentials.toString('base64')}` } : {}
  return { name: `the proxy in ${variable}`, url: new URL(url.origin), headers }
}

/**
 * Returns whether one entry of `NO_PROXY` applies to the URL.
 *
 * @param entry - `*`, a domain or an IP address with an optional port, or a subnet
 */
function matches(entry: string, target: URL): boolean {
  const [, name = entry, port] = /^([^:]+|\[.+\]):(\d+)$/.exec(entry) ?? []
  if (port !== undefined && port !== portOf(target)) return false
  if (name === '*') return true
  const host = bareHost(target.hostname)
  const version = isIP(host)
  if (version === 0) return `.${host}`.endsWith(`.${bareHost(name).replace(/^\*?\./, '')}`)
  const [family, allBits] = version === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const)
  const [, address = '', bits = allBits] = /^([^/]+)(?:\/(\d+))?$/.exec(name) ?? []
  if (isIP(bareHost(address)) !== version || Number(bits) > allBits) return false
  const subnet = new BlockList()
  subnet.addSubnet(bareHost(address), Number(bits), family)
  return subnet.check(host, family)
}
