/** Chooses the proxy for a URL from the variables that curl reads. Errors name only the variable, because its value may contain a password. */

import { BlockList, isIP } from 'node:net'
import { unescape as percentDecode } from 'node:querystring'
import type { TargetOptions } from '../options.ts'
import { TargetError } from '../target-error.ts'

type Env = NonNullable<TargetOptions['env']>

export interface ProxyServer {
  /** For messages, such as `the proxy in HTTPS_PROXY`. */
  readonly name: string
  /** Without the credentials. */
  readonly url: URL
  /** The credentials, for the proxy alone. */
  readonly headers: Readonly<Record<string, string>>
}

/** The name in lower case takes precedence. */
const variableOf = (env: Env, name: string): string => (env[name]?.trim() ? name : name.toUpperCase())

/** An IPv6 address loses its brackets. */
export const bareHost = (host: string): string => host.replace(/^\[|\]$|\.$/g, '')
export const portOf = (url: URL): string => url.port || (url.protocol === 'https:' ? '443' : '80')

/** @returns undefined for a direct connection. @throws {TargetError} if the variable for this URL is invalid */
export function proxyFor(target: URL, env: Env = {}): ProxyServer | undefined {
  const variable = variableOf(env, target.protocol === 'https:' ? 'https_proxy' : 'http_proxy')
  const text = env[variable]?.trim()
  const exceptions = env[variableOf(env, 'no_proxy')]?.toLowerCase().match(/[^\s,]+/g) ?? []
  if (!text || exceptions.some((entry) => matches(entry, target))) return undefined
  const url = URL.parse(text.includes('://') ? text : `http://${text}`)
  // A password with a plain / or # turns the user into the host.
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

/** @param entry - of `NO_PROXY`: `*`, a domain or an address with an optional port, or a subnet */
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
