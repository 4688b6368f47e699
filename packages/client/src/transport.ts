/**
 * The interface through which the client sends HTTP requests. There are two implementations. `node-transport.ts` reads
 * trailers, and reads the response while it sends the body. `fetch-transport.ts` does neither, because browsers do not
 * allow it. The package's import map selects the transport for the platform, and `createClient({ fetch })` always
 * selects the `fetch` transport.
 */

/** One chunk of a request body. In a browser, a file is sent as a Blob, so that it is not loaded into memory. */
export type BodyPart = Uint8Array | Blob

export interface TransportRequest {
  readonly method: string
  readonly endpoint: Endpoint
  /** Path and query, percent-encoded. */
  readonly target: string
  readonly headers: Readonly<Record<string, string>>
  /** The request body. It is iterated at most once, and its iterator is closed early if the request ends first. */
  readonly body?: AsyncIterable<BodyPart>
  /**
   * Called with a chunk of the body once the transport does not need its memory any more. A transport is not required
   * to call this.
   */
  readonly onSent?: ((part: Uint8Array) => void) | undefined
  readonly signal: AbortSignal
}

export interface TransportResponse {
  readonly status: number
  /** Returns a response header. The name is case-insensitive. */
  header(name: string): string | undefined
  /**
   * The response body. It must be iterated exactly once, either to the end or until the iterator is closed. Throws
   * {@link TransportError} if the connection breaks before the end.
   */
  readonly body: AsyncIterable<Uint8Array>
  /**
   * Returns an HTTP trailer, with multiple values joined. Trailers are available once the body has been read. Returns
   * undefined if the trailer is absent or the platform cannot read trailers.
   */
  trailer(name: string): string | undefined
}

/**
 * Sends one HTTP request, and resolves when the response headers have arrived.
 *
 * @throws {TransportError} if there is no response
 * @throws `signal.reason` if the request is aborted, or any error that the request body throws
 */
export type Transport = (request: TransportRequest) => Promise<TransportResponse>

/** The address of a peer's API. */
export interface Endpoint {
  /** The scheme, host and port, without a path. For a Unix socket, the host is `unix`. */
  readonly origin: string
  /**
   * The path under which a reverse proxy serves the API, without a trailing slash. The `target` of each request begins
   * with this prefix.
   */
  readonly prefix?: string
  readonly socketPath: string | undefined
  /** Opens a custom connection that is used instead of a socket, and resolves with a Node.js `Duplex`. Node.js only. */
  readonly connect?: () => Promise<unknown>
  /** See `ClientOptions.openRequest`. */
  readonly openRequest?: ((url: URL, options: object) => unknown) | undefined
  /** Whether to verify the TLS certificate. If false, any certificate is accepted. Node.js only. */
  readonly verifyCertificate: boolean
}

/**
 * Thrown when no complete response arrived: the peer is not listening, its name does not resolve, or the connection
 * broke. The request may succeed on another peer. Check `isUnsent` before repeating a request that changes something.
 */
export class TransportError extends Error {
  static override readonly name: string = 'TransportError'
  override readonly name: string
  readonly code: 'unreachable' | 'broken-off' | 'timeout'
  /**
   * True if no connection was made, so that the peer has certainly not received the request. Otherwise, a request that
   * changes something may have taken effect.
   */
  readonly isUnsent: boolean

  constructor(code: TransportError['code'], message: string, options?: ErrorOptions, isUnsent = false) {
    super(message, options)
    this.name = new.target.name
    this.code = code
    this.isUnsent = isUnsent
  }
}

/** The request took longer than the client's `timeoutMs`. */
export class RequestTimeoutError extends TransportError {
  static override readonly name = 'RequestTimeoutError'

  constructor(message: string, options?: ErrorOptions) {
    super('timeout', message, options)
  }
}

/** Creates the error for a response whose body was cut off. */
export const brokenOff = ({ endpoint }: TransportRequest, cause: unknown): TransportError =>
  new TransportError('broken-off', `the answer of ${endpoint.origin} broke off: ${describeCause(cause)}`, { cause })

/**
 * Returns the message of the system error behind a failure. It unwraps the errors of `fetch`, and the `AggregateError`
 * that results from trying several addresses.
 */
export function describeCause(error: unknown): string {
  if (error instanceof AggregateError && error.errors.length > 0) {
    return [...new Set(error.errors.map(describeCause))].join('; ')
  }
  if (!(error instanceof Error)) return String(error)
  if (error.message === 'fetch failed' && error.cause !== undefined) return describeCause(error.cause)
  return error.message === '' ? error.name : error.message
}
