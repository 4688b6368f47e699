/** Forwards a request to Kubo's RPC API and streams the response back. Used by `ipfs-proxy.ts`. */

import {
  request as httpRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type RequestOptions,
  type ServerResponse
} from 'node:http'
import { request as httpsRequest } from 'node:https'
import { json } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { errorMessage } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { senderOf, whileAdmitted } from '@quorate/http'
import { authorizationOf, type Endpoint, IpfsUnavailableError, parseEndpoint } from '@quorate/ipfs'

/** Hop-by-hop headers, which apply to a single connection and are not forwarded (RFC 9110, section 7.6.1). */
const OWN_HEADERS = ['connection', 'keep-alive', 'proxy-connection', 'te', 'trailer', 'transfer-encoding', 'upgrade']

const HEADERS_TIMEOUT_MS = 2_000

const passedOn = (headers: NodeJS.Dict<string | string[]>): NodeJS.Dict<string | string[]> =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => !OWN_HEADERS.includes(name)))

export interface ForwardedSecret {
  /** The `AuthSecret` with which to authenticate to Kubo. Empty if Kubo needs none. */
  readonly secret: string
  /** Whether the secret is added to this request when it is forwarded. */
  readonly isFor: (request: IncomingMessage) => boolean
}

export class KuboForwarder {
  readonly #endpoint: Endpoint
  readonly #address: string
  readonly #credentials: { readonly authorization?: string }
  readonly #getsCredentials: ForwardedSecret['isFor']

  constructor(address: string, isHttps: boolean, { secret, isFor }: ForwardedSecret) {
    const authorization = authorizationOf(secret)
    this.#credentials = authorization === undefined ? {} : { authorization }
    this.#getsCredentials = isFor
    const endpoint = parseEndpoint(address)
    this.#endpoint = { ...endpoint, secure: endpoint.secure || isHttps }
    this.#address = address
  }

  /**
   * Sends an empty request to Kubo and returns the response headers.
   *
   * @throws {Error} if Kubo does not respond in time
   */
  async headersAt(path: string): Promise<IncomingHttpHeaders> {
    return (await this.#post(path, AbortSignal.timeout(HEADERS_TIMEOUT_MS))).resume().headers
  }

  /**
   * Runs a Kubo command on the proxy's own behalf and returns its JSON result. Returns undefined if Kubo refuses the
   * command or cannot be reached.
   */
  async read(path: string, signal: AbortSignal): Promise<unknown> {
    try {
      const answer = await this.#post(path, signal)
      if (answer.statusCode === 200) return await json(answer)
      answer.resume()
    } catch {
      signal.throwIfAborted()
    }
    return undefined
  }

  /**
   * Checks that Kubo would accept a command from this caller. Use this before the proxy answers the command in Kubo's
   * place.
   *
   * @throws {ApiError} `forbidden` if Kubo refuses the caller's credentials
   */
  async checkAccess(request: IncomingMessage, command: string, signal: AbortSignal): Promise<void> {
    if (this.#credentials.authorization === undefined || this.#getsCredentials(request)) return
    // Probe Kubo by sending the command without arguments. In that form, none of these commands changes anything.
    const answer = await this.askFor(request, command, signal)
    if (answer.resume().statusCode === 403)
      throw new ApiError('forbidden', `Kubo does not allow ${command} with these credentials`)
  }

  /** Sends a command without a body to Kubo. It has the caller's credentials for Kubo, and never the proxy's. */
  askFor(request: IncomingMessage, command: string, signal: AbortSignal): Promise<IncomingMessage> {
    const { authorization } = senderOf(request)?.name === '' ? request.headers : {}
    return this.#post(`/api/v0/${command}`, signal, authorization === undefined ? {} : { authorization })
  }

  #post(path: string, signal: AbortSignal, headers = this.#credentials): Promise<IncomingMessage> {
    const { secure, ...target } = this.#endpoint
    const options: RequestOptions = { ...target, method: 'POST', path, headers, signal }
    return new Promise((resolve, reject) =>
      (secure ? httpsRequest : httpRequest)(options, resolve).on('error', reject).end()
    )
  }

  /**
   * Forwards a request and returns Kubo's response.
   *
   * @throws {IpfsUnavailableError} if Kubo cannot be reached
   */
  async ask(request: IncomingMessage, signal: AbortSignal): Promise<IncomingMessage> {
    const { secure, ...target } = this.#endpoint
    const { host: _host, ...headers } = passedOn(request.headers)
    // Never pass a cluster access token to Kubo. Only an `Authorization` header that the cluster did not recognize is
    // forwarded, because it may be a credential for Kubo.
    if (senderOf(request)?.name !== '') delete headers.authorization
    if (this.#getsCredentials(request)) Object.assign(headers, this.#credentials)
    const options: RequestOptions = { ...target, method: request.method, path: request.url, headers, signal }
    return await new Promise((resolve, reject) => {
      const sent = (secure ? httpsRequest : httpRequest)(options, resolve)
      sent.on('error', (cause) =>
        reject(new IpfsUnavailableError(`cannot reach Kubo at ${this.#address}: ${errorMessage(cause)}`, { cause }))
      )
      request.pipe(sent)
    })
  }

  /**
   * Forwards a request and streams Kubo's response to the caller.
   *
   * @throws {IpfsUnavailableError} if Kubo cannot be reached
   */
  async forward(request: IncomingMessage, response: ServerResponse, signal: AbortSignal): Promise<void> {
    const answer = await this.ask(request, signal)
    response.writeHead(answer.statusCode ?? 502, {
      ...passedOn(answer.headers),
      ...(answer.headers.trailer === undefined ? {} : { Trailer: answer.headers.trailer })
    })
    answer.on('end', () => response.addTrailers(answer.trailers as Record<string, string>))
    // Keep checking the caller's access token, because some responses never end, such as the response to `log/tail`.
    await pipeline(answer, (parts: IncomingMessage) => whileAdmitted(senderOf(request), parts), response, { signal })
  }
}
