/**
 * Chooses the proxy for a URL from the same environment variables that curl reads. Error messages give only the
 * variable's name, because its value may contain a password.
 *
 * `NO_PROXY` is matched here and not by Node, which knows no subnets, and does not apply `example.org` to subdomains.
 */

import { BlockList, isIP } from 'node:net'
import { unescape as percentDecode } from 'node:querystring'
import type { TargetOptions } from '../options.ts'
import { TargetError } from '../target-error.ts'

type Env = NonNullable<TargetOptions['env']>

export interface ProxyServer {
  /** A description for use in messages, such as `the proxy in HTTPS_PROXY`. */
  readonly name: string
  /** The URL of the proxy. It may contain credentials, so it must not appear in messages. */
  readonly url: URL
}

/**
 * Returns which spelling of a variable to read: the lower-case name if that variable is set, and otherwise the
 * upper-case name.
 */
const variableOf = (env: Env, name: string): string => (env[name]?.trim() ? name : name.toUpperCase())

/** Removes the brackets from an IPv6 address, and the trailing dot from a host name. */
const bareHost = (host: string): string => host.replace(/^\[|\]$|\.$/g, '')
const portOf = (url: URL): string => url.port || (url.protocol === 'https:' ? '443' : '80')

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
  // Node refuses a percent sign that does not begin an escape.
  for (const part of ['username', 'password'] as const) url[part] = encodeURIComponent(percentDecode(url[part]))
  return { name: `the proxy in ${variable}`, url }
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
