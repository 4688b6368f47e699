/**
 * The interface through which the client sends HTTP requests. `node-transport.ts` sends the body while it reads the response, and reads
 * trailers. `fetch-transport.ts` does neither, because browsers do not allow it. The import map of the package selects the transport for the
 * platform; `createClient({ fetch })` selects the second one.
 */

/** A file in a browser is sent as a Blob, so that it is not loaded into memory. */
export type BodyPart = Uint8Array | Blob

export interface TransportRequest {
  readonly method: string
  readonly endpoint: Endpoint
  /** Path and query, percent-encoded. */
  readonly target: string
  readonly headers: Readonly<Record<string, string>>
  /** Iterated at most once. Closed early if the request ends first. */
  readonly body?: AsyncIterable<BodyPart>
  /** Gets a part of the body when the transport needs its memory no more. A transport need not call it. */
  readonly onSent?: ((part: Uint8Array) => void) | undefined
  readonly signal: AbortSignal
}

export interface TransportResponse {
  readonly status: number
  /** @param name - in upper or lower case */
  header(name: string): string | undefined
  /** Must be read once, and either completely or closed. Throws {@link TransportError} if the connection breaks before the end. */
  readonly body: AsyncIterable<Uint8Array>
  /** All values of a trailer joined; undefined if there was none, or if the platform cannot read trailers. Available when the body has ended. */
  trailer(name: string): string | undefined
}

/** @throws {TransportError} if there is no response; `signal.reason` if aborted; any error of the body */
export type Transport = (request: TransportRequest) => Promise<TransportResponse>

/** The address of a peer's API. */
export interface Endpoint {
  /** Without a path; for a Unix socket the host is `unix`. */
  readonly origin: string
  /** The path under which a reverse proxy serves the API, without a slash at the end. The `target` of a request begins with it. */
  readonly prefix?: string
  readonly socketPath: string | undefined
  /** Opens the connection instead, and resolves with a `Duplex` of Node. Node only. */
  readonly connect?: () => Promise<unknown>
  /** False: any certificate is accepted. Node only. */
  readonly verifyCertificate: boolean
}

/** There was no response: the peer does not listen, its name does not resolve, or the connection broke. Another peer may answer. */
export class TransportError extends Error {
  static override readonly name: string = 'TransportError'
  override readonly name: string
  readonly code: 'unreachable' | 'broken-off' | 'timeout'

  constructor(code: TransportError['code'], message: string, options?: ErrorOptions) {
    super(message, options)
    this.name = new.target.name
    this.code = code
  }
}

/** The request took longer than the client's `timeoutMs`. */
export class RequestTimeoutError extends TransportError {
  static override readonly name = 'RequestTimeoutError'

  constructor(message: string, options?: ErrorOptions) {
    super('timeout', message, options)
  }
}

/** The error for a response whose body has ended early. */
export const brokenOff = ({ endpoint }: TransportRequest, cause: unknown): TransportError =>
  new TransportError('broken-off', `the answer of ${endpoint.origin} broke off: ${describeCause(cause)}`, { cause })

/** The message of the system error that caused a failure. It may be inside an AggregateError of several addresses, or an error of `fetch`. */
export function describeCause(error: unknown): string {
  if (error instanceof AggregateError && error.errors.length > 0) {
    return [...new Set(error.errors.map(describeCause))].join('; ')
  }
  if (!(error instanceof Error)) return String(error)
  if (error.message === 'fetch failed' && error.cause !== undefined) return describeCause(error.cause)
  return error.message === '' ? error.name : error.message
}
