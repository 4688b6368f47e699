/**
 * Finds the client of a request that may have come through reverse proxies. Called by `http-listener.ts` and the metrics server.
 *
 * Anybody can send `X-Forwarded-*`, so these headers count only on a connection from `trusted_proxies`. Loopback is not trusted unless it is listed. Each
 * proxy appends the address of its own client, so only the right end of a list comes from trusted proxies.
 */

import type { IncomingMessage } from 'node:http'
import { BlockList, isIP, SocketAddress } from 'node:net'
import { parseRange } from '@quorate/config'

/** Where a request comes from, and under which address its client knows the endpoint. */
export interface Client {
  /** An IP address, or a peer ID. Empty for a Unix socket. */
  readonly address: string
  /** Set if the connection comes from a trusted proxy. The remaining fields are what that proxy reports. */
  readonly isForwarded?: true
  readonly host?: string | undefined
  readonly isHttps?: boolean
  /** The path that the proxy has removed, such as `/quorate`. */
  readonly prefix?: string | undefined
}

/** Anybody can pose as a proxy, so the log names only this many. */
const MAX_REPORTED = 8

export class TrustedProxies {
  readonly #ranges = new BlockList()
  readonly #trustsUnix: boolean
  readonly #isEmpty: boolean
  readonly #onUntrusted: ((address: string) => void) | undefined
  readonly #reported = new Set<string>()

  /**
   * @param entries - addresses, CIDR ranges, and `unix`
   * @param onUntrusted - called once for each of the first few addresses whose headers are ignored
   */
  constructor(entries: readonly string[], onUntrusted?: (address: string) => void) {
    this.#onUntrusted = onUntrusted
    for (const range of entries.map(parseRange))
      if (range !== undefined) this.#ranges.addSubnet(range.address, range.bits, range.family)
    this.#trustsUnix = entries.includes('unix')
    this.#isEmpty = entries.length === 0
  }

  /** @param isUnix - whether the request came through a Unix socket. A missing address does not tell, because a closed socket has none either */
  clientOf({ socket, headers }: Pick<IncomingMessage, 'socket' | 'headers'>, isUnix = false): Client {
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
    // A proxy either replaces these headers or appends to them.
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

/** A socket on `::` reports a client of IPv4 as `::ffff:10.0.0.1`. */
const unmapped = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/, '')

/** The address in its shortest form. Some proxies add a port. Undefined for anything else, such as `unknown`. */
function ipOf(hop = ''): string | undefined {
  const [, inBrackets, beforePort] = /^(?:\[(.*)\](?::\d+)?|([\d.]+):\d+)$/.exec(hop) ?? []
  const address = (inBrackets ?? beforePort ?? hop).replace(/%.*/, '')
  const family = isIP(address)
  return family === 0
    ? undefined
    : unmapped(new SocketAddress({ address, family: family === 4 ? 'ipv4' : 'ipv6' }).address)
}

/** Only a plain path, because a redirect to `//name` or `/\name` leads to another site. */
const prefixOf = (text = ''): string | undefined => /^((?:\/[\w.~%@:+=-]+)+)\/?$/.exec(text)?.[1]

const CLIENT = Symbol('client')

interface Located extends IncomingMessage {
  [CLIENT]?: Client
}

export function rememberClient(request: IncomingMessage, client: Client): void {
  ;(request as Located)[CLIENT] = client
}

export const clientOf = (request: IncomingMessage): Client =>
  (request as Located)[CLIENT] ?? { address: request.socket.remoteAddress ?? '' }

/**
 * For an error that depends on the host of a request. It omits the address of the proxy, because strangers read it.
 *
 * @param section - such as `api.gateway`
 * @returns undefined unless a proxy that is not trusted reports another host
 */
export function ignoredHost(request: IncomingMessage, section: string): string | undefined {
  const [reported] = listOf(request.headers['x-forwarded-host'])
  if (!reported || reported === request.headers.host || clientOf(request).isForwarded) return undefined
  return `X-Forwarded-Host ${JSON.stringify(reported.slice(0, 80))} is ignored, because the address of the proxy is not in ${section}.trusted_proxies`
}

/** Whether a request shows signs of a proxy, trusted or not. Anybody can fake them, so use this only to be more careful. */
export const mayBeForwarded = (request: IncomingMessage): boolean =>
  (request as Located)[CLIENT]?.isForwarded === true ||
  ['x-forwarded-for', 'x-real-ip', 'forwarded', 'via'].some((name) => name in request.headers)
