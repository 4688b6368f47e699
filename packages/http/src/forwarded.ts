/**
 * Determines the original caller of a request that may have passed through reverse proxies. Used by `http-listener.ts`
 * and the metrics server.
 *
 * Anybody can send `X-Forwarded-*` headers, so they are used only if the connection comes from an address in
 * `trusted_proxies`. Even loopback is trusted only if it is listed. Each proxy appends the address from which it
 * received the request, so only the last entries of such a header were written by trusted proxies.
 */

import type { IncomingMessage } from 'node:http'
import { BlockList, isIP, SocketAddress } from 'node:net'
import { parseRange } from '@quorate/config'

/** The address of the caller of a request, and the URL under which the caller reached the endpoint. */
export interface Caller {
  /** The caller's IP address, or its peer ID for a request over libp2p. Empty for a Unix socket. */
  readonly address: string
  /** Set if the connection comes from a trusted proxy. The remaining fields are what that proxy reports. */
  readonly isForwarded?: true
  readonly host?: string | undefined
  readonly isHttps?: boolean
  /** The path prefix that the proxy removed from the URL, such as `/quorate`. */
  readonly prefix?: string | undefined
}

/**
 * Maximum number of untrusted proxy addresses that are logged. Anybody can pose as a proxy, and could otherwise flood
 * the log.
 */
const MAX_REPORTED = 8

export class TrustedProxies {
  readonly #ranges = new BlockList()
  readonly #trustsUnix: boolean
  readonly #isEmpty: boolean
  readonly #onUntrusted: ((address: string) => void) | undefined
  readonly #reported = new Set<string>()

  /**
   * @param entries - the trusted proxies: IP addresses, CIDR ranges, or the word `unix` for Unix sockets
   * @param onUntrusted - called when an untrusted address sends `X-Forwarded-*` headers, once for each of the first
   *   `MAX_REPORTED` addresses
   */
  constructor(entries: readonly string[], onUntrusted?: (address: string) => void) {
    this.#onUntrusted = onUntrusted
    for (const range of entries.map(parseRange))
      if (range !== undefined) this.#ranges.addSubnet(range.address, range.bits, range.family)
    this.#trustsUnix = entries.includes('unix')
    this.#isEmpty = entries.length === 0
  }

  /**
   * Determines the caller of a request.
   *
   * @param isUnix - whether the request came through a Unix socket. This cannot be inferred from a missing remote
   *   address, because a closed TCP socket has no address either
   */
  callerOf({ socket, headers }: Pick<IncomingMessage, 'socket' | 'headers'>, isUnix = false): Caller {
    let address = unmapped(socket.remoteAddress ?? '')
    if (this.#isEmpty || !(isUnix ? this.#trustsUnix : this.#has(address))) {
      if ('x-forwarded-host' in headers || 'x-forwarded-for' in headers) this.#report(isUnix ? 'unix' : address)
      return { address }
    }
    const hops = listOf(headers['x-forwarded-for'])
    let proxies = 1
    for (let hop = ipOf(hops.pop()); hop !== undefined; hop = ipOf(hops.pop())) {
      address = hop
      if (!this.#has(hop) || hops.length === 0) break
      proxies++
    }
    // A proxy may replace these headers or append to them. Use the earliest value that a trusted proxy can have
    // written.
    const reported = (name: string): string | undefined => listOf(headers[name]).slice(-proxies)[0] || undefined
    return {
      address,
      isForwarded: true,
      host: reported('x-forwarded-host'),
      isHttps: reported('x-forwarded-proto')?.toLowerCase() === 'https',
      prefix: prefixOf(reported('x-forwarded-prefix'))
    }
  }

  #report(address: string): void {
    if (address === '' || this.#reported.size === MAX_REPORTED || this.#reported.has(address)) return
    this.#reported.add(address)
    this.#onUntrusted?.(address)
  }

  #has(address: string): boolean {
    const family = isIP(address)
    return family !== 0 && this.#ranges.check(address, family === 4 ? 'ipv4' : 'ipv6')
  }
}

const listOf = (header: string | string[] | undefined): string[] =>
  header === undefined
    ? []
    : String(header)
        .split(',')
        .map((item) => item.trim())

/**
 * Converts an IPv4-mapped address to plain IPv4. A socket that listens on `::` reports an IPv4 caller as, for example,
 * `::ffff:10.0.0.1`.
 */
export const unmapped = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/, '')

/**
 * Parses one entry of `X-Forwarded-For` into an IP address in canonical form, without the port that some proxies add.
 * Returns undefined if the entry is not an IP address, such as `unknown`.
 */
function ipOf(hop = ''): string | undefined {
  const [, inBrackets, beforePort] = /^(?:\[(.*)\](?::\d+)?|([\d.]+):\d+)$/.exec(hop) ?? []
  const address = (inBrackets ?? beforePort ?? hop).replace(/%.*/, '')
  const family = isIP(address)
  return family === 0
    ? undefined
    : unmapped(new SocketAddress({ address, family: family === 4 ? 'ipv4' : 'ipv6' }).address)
}

/**
 * Validates `X-Forwarded-Prefix`. Only a plain path is accepted, because a redirect to `//name` or `/\name` would lead
 * to another site.
 */
const prefixOf = (text = ''): string | undefined => /^((?:\/[\w.~%@:+=-]+)+)\/?$/.exec(text)?.[1]

const CLIENT = Symbol('client')

interface Located extends IncomingMessage {
  [CLIENT]?: Caller
}

/** Stores the caller on the request, so that `callerOf` can return it. */
export function rememberCaller(request: IncomingMessage, client: Caller): void {
  ;(request as Located)[CLIENT] = client
}

/** Returns the caller that `rememberCaller` stored. Falls back to the remote address of the socket. */
export const callerOf = (request: IncomingMessage): Caller =>
  (request as Located)[CLIENT] ?? { address: request.socket.remoteAddress ?? '' }

/**
 * Returns a hint that the request's `X-Forwarded-Host` was ignored, to be appended to an error about the host. The hint
 * does not reveal the proxy's address, because anybody may see the error.
 *
 * @param section - the configuration section of the endpoint, such as `api.gateway`
 * @returns undefined unless an untrusted proxy reported a host that differs from the `Host` header
 */
export function ignoredHost(request: IncomingMessage, section: string): string | undefined {
  const [reported] = listOf(request.headers['x-forwarded-host'])
  if (!reported || reported === request.headers.host || callerOf(request).isForwarded) return undefined
  return `X-Forwarded-Host ${JSON.stringify(reported.slice(0, 80))} is ignored, because the address of the proxy is not in ${section}.trusted_proxies`
}

/**
 * Whether a request seems to have passed through a proxy, trusted or not. Anybody can fake the headers that indicate
 * this, so use the result only to choose the more cautious behaviour.
 */
export const mayBeForwarded = (request: IncomingMessage): boolean =>
  (request as Located)[CLIENT]?.isForwarded === true ||
  ['x-forwarded-for', 'x-real-ip', 'forwarded', 'via'].some((name) => name in request.headers)
