/**
 * Converts a URL or a multiaddr to an endpoint. Called by `createClient`.
 */

import { type MultiaddrPart, splitMultiaddr } from './api/identifiers.ts'
import type { Endpoint } from './transport.ts'

/** Thrown when an option of `createClient` is invalid. */
export class ClientConfigError extends Error {
  static override readonly name = 'ClientConfigError'
  override readonly name = 'ClientConfigError'
}

export interface EndpointOptions {
  /** Use HTTPS for multiaddrs that do not specify a protocol. @default false */
  readonly https?: boolean
  /**
   * Whether to verify the peer's TLS certificate. Node.js only.
   *
   * @default true
   */
  readonly verifyCertificate?: boolean
  /**
   * Opens a connection to an address that ends in `/p2p/<peer ID>`, and resolves with a `Duplex`. Node only.
   *
   * @default none
   */
  readonly connectLibp2p?: (multiaddr: string) => Promise<unknown>
}

/**
 * Parses a base URL such as `http://host:9094`, or `https://host/quorate` for an API behind a reverse proxy.
 *
 * @throws {ClientConfigError} if the URL is invalid
 */
export function endpointFromUrl(text: string | URL, options: EndpointOptions = {}): Endpoint {
  const url = URL.parse(text)
  if (url === null)
    throw new ClientConfigError(`cannot use ${JSON.stringify(String(text))} as base URL: it is not a URL`)
  if (url.protocol !== 'http:' && url.protocol !== 'https:') {
    throw new ClientConfigError(
      `cannot use ${JSON.stringify(String(text))} as base URL: it is neither http: nor https:`
    )
  }
  if (url.search !== '' || url.hash !== '') {
    throw new ClientConfigError(`cannot use ${JSON.stringify(String(text))} as base URL: it has a query or a fragment`)
  }
  const prefix = url.pathname.replace(/\/+$/, '')
  return {
    origin: url.origin,
    ...(prefix === '' ? {} : { prefix }),
    socketPath: undefined,
    verifyCertificate: options.verifyCertificate ?? true
  }
}

/**
 * Parses a multiaddr of the form `/ip4|ip6|dns|dns4|dns6/<host>/tcp/<port>`, optionally followed by `/http`, `/https`
 * or `/tls/http`. It also accepts `/unix/<path>`, and a libp2p address if `connectLibp2p` is given.
 *
 * @throws {ClientConfigError} if the multiaddr is invalid or unsupported
 */
export function endpointFromMultiaddr(text: string, options: EndpointOptions = {}): Endpoint {
  const refuse = (reason: string, cause?: unknown): never => {
    throw new ClientConfigError(`cannot use ${JSON.stringify(text)} as address of a peer's API: ${reason}`, { cause })
  }
  let parts: MultiaddrPart[]
  try {
    parts = splitMultiaddr(text)
  } catch (error) {
    return refuse((error as Error).message, error)
  }
  const verifyCertificate = options.verifyCertificate ?? true
  const [host, port, ...rest] = parts
  const after = rest.map((part) => part.protocol).join('/')
  if (host?.protocol === 'unix') return { origin: 'http://unix', socketPath: host.value, verifyCertificate }
  if (host?.protocol === 'dnsaddr' || parts.some((part) => part.protocol === 'p2p')) {
    const { connectLibp2p } = options
    if (connectLibp2p === undefined) return refuse('this client speaks HTTP over TCP or a Unix socket, not over libp2p')
    // libp2p encrypts the connection, so HTTPS is not needed.
    return { origin: 'http://libp2p', socketPath: undefined, connect: () => connectLibp2p(text), verifyCertificate }
  }
  if (!/^(ip4|ip6|dns|dns4|dns6)$/.test(host?.protocol ?? '') || port?.protocol !== 'tcp') {
    return refuse('expected something like "/ip4/127.0.0.1/tcp/9094" or "/dns4/example.org/tcp/9094"')
  }
  if (!['', 'http', 'https', 'tls/http', 'tls'].includes(after)) return refuse(`"/${after}" is not spoken by the API`)
  const secure = options.https === true || after.startsWith('tls') || after === 'https'
  const name = host?.protocol === 'ip6' ? `[${host.value}]` : host?.value
  return { origin: `${secure ? 'https' : 'http'}://${name}:${port.value}`, socketPath: undefined, verifyCertificate }
}
