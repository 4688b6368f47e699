/**
 * Checks whether a node accepts new TCP connections. An existing connection proves nothing, because it still looks open
 * when a firewall drops its packets. The probe only connects, and sends no data. Called by
 * `cluster/monitor/port-checks.ts`, which passes only addresses of known nodes.
 */

import { connect, isIPv6 } from 'node:net'
import { networkInterfaces } from 'node:os'
import { isLinkLocalIp, isLoopbackIp, pause } from '@quorate/base'
import type { MultiaddrString } from '@quorate/client/api'

/**
 * Long enough for two retransmissions: TCP repeats a lost connection request after one second and again after three.
 */
const CONNECT_TIMEOUT_MS = 4_000
/** An endpoint is dialled at most once within this time, so that many requests cause only a few connections. */
const REUSE_MS = 1_000
const MAX_ENDPOINTS = 16

const reasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  EHOSTUNREACH: 'no route to the host',
  ENETUNREACH: 'no route to the network',
  EACCES: 'a firewall forbids the connection',
  EPERM: 'a firewall forbids the connection',
  ENOTFOUND: 'the name is unknown',
  EAI_AGAIN: 'the name cannot be resolved now'
}

export interface Endpoint {
  readonly host: string
  readonly port: number
}

export interface Probed {
  /** The endpoint that accepted a connection or, if none did, all endpoints that failed. */
  readonly endpoints: readonly Endpoint[]
  /** Why the endpoints could not be reached. Empty if a connection was accepted. */
  readonly error: string
}

export const formatEndpoint = ({ host, port }: Endpoint): string => `${isIPv6(host) ? `[${host}]` : host}:${port}`

const isLoopback = ({ host }: Endpoint): boolean => isLoopbackIp(host) || ['0.0.0.0', '::', 'localhost'].includes(host)

/** Returns whether the host is the address of a network interface on this machine. */
export const isLocal = ({ host }: Endpoint): boolean =>
  Object.values(networkInterfaces()).some((addresses) => addresses?.some(({ address }) => address === host))

/**
 * Extracts the TCP endpoints from the addresses of a node, leaving out relay addresses. Loopback endpoints are returned
 * only if there are no others, because they lead back to the machine that dials.
 */
export function endpointsOf(addresses: readonly MultiaddrString[]): readonly Endpoint[] {
  const found = new Map<string, Endpoint>()
  for (const address of addresses) {
    const [, host, digits] = /^\/(?:ip[46]|dns[46]?)\/([^/]+)\/tcp\/(\d{1,5})(?:\/|$)/.exec(address) ?? []
    const port = Number(digits)
    if (host === undefined || port < 1 || port > 65_535) continue
    if (!address.includes('/p2p-circuit') && !isLinkLocalIp(host)) found.set(`${host} ${port}`, { host, port })
  }
  const all = [...found.values()]
  const others = all.filter((endpoint) => !isLoopback(endpoint))
  return (others.length > 0 ? others : all).slice(0, MAX_ENDPOINTS)
}

export class PortProbe {
  /**
   * The running and recent connection attempts, by endpoint. Each resolves to its error message, or to an empty string
   * on success.
   */
  readonly #attempts = new Map<string, Promise<string>>()

  /**
   * Dials all endpoints of one node, and resolves as soon as one of them accepts. It never rejects, and finishes within
   * `CONNECT_TIMEOUT_MS`.
   *
   * @param own - the endpoints of this node, which are not dialled. Another machine may announce the same endpoints,
   *   for example on Docker's bridge network
   */
  async probe(endpoints: readonly Endpoint[], own: readonly Endpoint[]): Promise<Probed> {
    const mine = new Set(own.map(formatEndpoint))
    const others = endpoints.filter((endpoint) => !mine.has(formatEndpoint(endpoint)))
    if (others.length === 0) return { endpoints, error: 'both nodes have this address' }
    const errors = new Set<string>()
    const attempts = others.map(async (endpoint) => {
      const error = await this.#attempt(endpoint)
      if (error === '') return { endpoints: [endpoint], error }
      errors.add(error)
      throw new Error(error)
    })
    return await Promise.any(attempts).catch(() => ({ endpoints: others, error: [...errors].sort().join(', or ') }))
  }

  #attempt(endpoint: Endpoint): Promise<string> {
    return this.#attempts.getOrInsertComputed(formatEndpoint(endpoint), (key) => {
      const attempt = dial(endpoint)
      void Promise.all([attempt, pause(REUSE_MS, undefined, { ref: false })]).then(() => this.#attempts.delete(key))
      return attempt
    })
  }
}

/**
 * Connects to an endpoint, and resolves to the error message, or to an empty string on success. Neither the socket nor
 * the timer keeps the process alive.
 */
function dial(endpoint: Endpoint): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect(endpoint).unref()
    // Errors include the resolved addresses, because DNS may still return the address that a node had before it
    // restarted.
    const resolved = new Set<string>()
    socket.on('lookup', (error, address) => error ?? resolved.add(address))
    const end = (error: string): void => {
      clearTimeout(timer)
      socket.destroy()
      resolve(
        error === '' || resolved.size === 0
          ? error
          : `${error} (the name resolves to ${[...resolved].sort().join(', ')})`
      )
    }
    // Wait one more turn of the event loop. A process that was blocked runs its timers before it learns that the
    // connection has succeeded.
    const giveUp = (): void => void setImmediate(end, `no answer in ${CONNECT_TIMEOUT_MS / 1000} s`)
    const timer = setTimeout(giveUp, CONNECT_TIMEOUT_MS).unref()
    socket.once('connect', () => end(''))
    socket.on('error', ({ code = '', message }: NodeJS.ErrnoException) => end(reasons[code] ?? (code || message)))
  })
}
