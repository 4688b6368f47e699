/**
 * Pools the HTTP connections to an S3 service, either direct or through a proxy.
 */

import http, { type ClientRequest, type RequestOptions } from 'node:http'
import https from 'node:https'
import { isIP } from 'node:net'
import { Duplex } from 'node:stream'
import { connect } from 'node:tls'
import { errorMessage } from '@quorate/base'
import { bareHost, type ProxyServer, portOf } from './proxy.ts'

const POOL = { keepAlive: true, maxSockets: 16 }

/** Thrown when the proxy does not open a `CONNECT` tunnel. */
export class TunnelError extends Error {
  static override readonly name = 'TunnelError'
  override readonly name = 'TunnelError'
  /**
   * The HTTP status of the proxy's response. Undefined if there was no response, in which case `cause` gives the
   * reason.
   */
  readonly status: number | undefined

  constructor(status: number | undefined, cause?: unknown) {
    super(`the proxy has not opened a tunnel: ${status === undefined ? errorMessage(cause) : `status ${status}`}`, {
      cause
    })
    this.status = status
  }
}

const moduleOf = ({ protocol }: URL): typeof http | typeof https => (protocol === 'https:' ? https : http)

function requestToProxy({ url, headers }: ProxyServer, options: RequestOptions): ClientRequest {
  // Set the server name explicitly. Node would otherwise check the proxy's certificate against the Host header, which
  // names the S3 server.
  const servername = isIP(bareHost(url.hostname)) === 0 ? url.hostname : ''
  return moduleOf(url).request(url, { ...options, servername, headers: { ...options.headers, ...headers } })
}

/**
 * An HTTPS agent that connects through a proxy's `CONNECT` tunnel. TLS runs inside the tunnel, so the proxy sees
 * neither the requests nor the files.
 */
class TunnelAgent extends https.Agent {
  readonly #proxy: ProxyServer
  readonly #url: URL
  readonly #opening = new Set<ClientRequest>()

  constructor(proxy: ProxyServer, url: URL) {
    super(POOL)
    this.#proxy = proxy
    this.#url = url
  }

  override createConnection(
    { servername, timeout = 0, rejectUnauthorized }: https.RequestOptions,
    done: (error: Error | null, socket: Duplex) => void
  ): undefined {
    const fail = done as (error: Error) => void
    const host = `${this.#url.hostname}:${portOf(this.#url)}`
    const options = { method: 'CONNECT', path: host, headers: { host }, agent: false, timeout }
    const request = requestToProxy(this.#proxy, options)
    this.#opening.add(request)
    request.on('close', () => this.#opening.delete(request))
    request.on('timeout', () => request.destroy(new Error(`it was silent for ${timeout / 1000} s`)))
    request.on('error', (error) => fail(new TunnelError(undefined, error)))
    request.on('connect', ({ statusCode = 0 }, socket) => {
      socket.setTimeout(0)
      if (statusCode >= 200 && statusCode < 300) {
        // Node fails a request whose socket has unread bytes, as it does if the server answers the handshake quickly.
        // The stream in between hides them. Node's types lack this documented form of `from`.
        const secure = connect({
          socket: Duplex.from({ readable: socket, writable: socket } as unknown as Duplex),
          host: bareHost(this.#url.hostname),
          servername,
          ...(rejectUnauthorized === false && { rejectUnauthorized })
        })
        // An idle tunnel must not keep the process running.
        return done(null, Object.assign(secure, { ref: () => socket.ref(), unref: () => socket.unref() }))
      }
      socket.destroy()
      fail(new TunnelError(statusCode))
    })
    request.end()
  }

  override destroy(): void {
    for (const request of this.#opening) request.destroy()
    super.destroy()
  }
}

export class Connections implements Disposable {
  /** One agent per origin. A second origin is used if the bucket turns out to be in another region. */
  readonly #agents = new Map<string, http.Agent>()

  request(url: URL, proxy: ProxyServer | undefined, options: RequestOptions): ClientRequest {
    const isTunnel = proxy !== undefined && url.protocol === 'https:'
    const agent = this.#agents.getOrInsertComputed(url.origin, () =>
      isTunnel ? new TunnelAgent(proxy, url) : new (moduleOf(proxy?.url ?? url).Agent)(POOL)
    )
    if (proxy === undefined || isTunnel) return moduleOf(url).request(url, { ...options, agent })
    return requestToProxy(proxy, { ...options, agent, path: url.href, headers: { ...options.headers, host: url.host } })
  }

  [Symbol.dispose](): void {
    for (const agent of this.#agents.values()) agent.destroy()
  }
}
