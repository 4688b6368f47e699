/** Pools the HTTP connections to an S3 service, either direct or through a proxy. Node's agents talk to the proxy. */

import http, { type ClientRequest, type RequestOptions } from 'node:http'
import https from 'node:https'
import type { Duplex } from 'node:stream'
import { errorMessage } from '@quorate/base'
import type { ProxyServer } from './proxy.ts'

/** Thrown when the proxy does not open a `CONNECT` tunnel. */
export class TunnelError extends Error {
  static override readonly name = 'TunnelError'
  override readonly name = 'TunnelError'
  /**
   * The HTTP status of the proxy's response. Undefined if there was no response, in which case `cause` gives the
   * reason.
   */
  readonly status: number | undefined

  constructor(cause: Error & { readonly statusCode?: number }) {
    const status = cause.statusCode || undefined
    super(`the proxy has not opened a tunnel: ${status === undefined ? errorMessage(cause) : `status ${status}`}`, {
      cause
    })
    this.status = status
  }
}

/**
 * Adds two things to Node's agent while it opens a tunnel: the attempt ends with the agent or after the request's
 * timeout, and a failure of the proxy becomes a `TunnelError`, unlike a failure of the server behind it.
 */
class TunnelAgent extends https.Agent {
  readonly #opening = new Set<(error: Error) => void>()

  override createConnection(options: https.RequestOptions, done: (error: Error | null, socket: Duplex) => void) {
    const { timeout } = options
    const end = (error: Error | null, socket: Duplex = toProxy): void => {
      if (!this.#opening.delete(end)) return
      clearTimeout(timer)
      if (error) toProxy.destroy()
      done(error && socket === toProxy ? new TunnelError(error) : error, socket)
    }
    // Node's own timeout does not cover the TLS handshake inside the tunnel.
    const timer = timeout ? setTimeout(end, timeout, new Error(`it was silent for ${timeout / 1000} s`)) : undefined
    this.#opening.add(end)
    const toProxy: Duplex = super.createConnection(options, end)!
    return toProxy
  }

  override destroy(): void {
    for (const end of this.#opening) end(new Error('the connection is no longer needed'))
    super.destroy()
  }
}

export class Connections implements Disposable {
  /** One agent per origin. A second origin is used if the bucket turns out to be in another region. */
  readonly #agents = new Map<string, http.Agent>()

  agentFor(url: URL, proxy: ProxyServer | undefined): http.Agent {
    return this.#agents.getOrInsertComputed(url.origin, () => {
      const Agent = url.protocol !== 'https:' ? http.Agent : proxy === undefined ? https.Agent : TunnelAgent
      const proxyEnv = proxy && { http_proxy: proxy.url.href, https_proxy: proxy.url.href }
      return new Agent({ keepAlive: true, maxSockets: 16, proxyEnv })
    })
  }

  request(url: URL, proxy: ProxyServer | undefined, options: RequestOptions): ClientRequest {
    return (url.protocol === 'https:' ? https : http).request(url, { ...options, agent: this.agentFor(url, proxy) })
  }

  [Symbol.dispose](): void {
    for (const agent of this.#agents.values()) agent.destroy()
  }
}
