/** Sends a request on to the RPC API of Kubo, and its answer back. Called by `ipfs-proxy.ts`. */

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

/** These belong to one connection, so they are not passed on (RFC 9110, section 7.6.1). */
const OWN_HEADERS = ['connection', 'keep-alive', 'proxy-connection', 'te', 'trailer', 'transfer-encoding', 'upgrade']

const HEADERS_TIMEOUT_MS = 2_000

const passedOn = (headers: NodeJS.Dict<string | string[]>): NodeJS.Dict<string | string[]> =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => !OWN_HEADERS.includes(name)))

export interface ForwardedSecret {
  /** An `AuthSecret` of Kubo. Empty for none. */
  readonly secret: string
  /** Whether a request is sent on with it. */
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

  /** The headers with which Kubo answers an empty request. @throws {Error} if it does not answer in time */
  async headersAt(path: string): Promise<IncomingHttpHeaders> {
    return (await this.#post(path, AbortSignal.timeout(HEADERS_TIMEOUT_MS))).resume().headers
  }

  /** The JSON of a command that the proxy needs for itself. Undefined if Kubo refuses it, or cannot be reached. */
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

  /** For a command that the proxy answers in place of Kubo. @throws {ApiError} if Kubo would not take it from this caller */
  async checkAccess(request: IncomingMessage, command: string, signal: AbortSignal): Promise<void> {
    if (this.#credentials.authorization === undefined || this.#getsCredentials(request)) return
    const { authorization } = senderOf(request)?.name === '' ? request.headers : {}
    // Without arguments, no such command changes anything.
    const answer = await this.#post(`/api/v0/${command}`, signal, authorization === undefined ? {} : { authorization })
    if (answer.resume().statusCode === 403)
      throw new ApiError('forbidden', `Kubo does not allow ${command} with these credentials`)
  }

  #post(path: string, signal: AbortSignal, headers = this.#credentials): Promise<IncomingMessage> {
    const { secure, ...target } = this.#endpoint
    const options: RequestOptions = { ...target, method: 'POST', path, headers, signal }
    return new Promise((resolve, reject) =>
      (secure ? httpsRequest : httpRequest)(options, resolve).on('error', reject).end()
    )
  }

  /** Sends a request on. @throws {IpfsUnavailableError} if Kubo does not answer */
  async ask(request: IncomingMessage, signal: AbortSignal): Promise<IncomingMessage> {
    const { secure, ...target } = this.#endpoint
    const { host: _host, ...headers } = passedOn(request.headers)
    // An access token is a secret of the cluster, and Kubo has its own credentials.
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

  /** Sends a request on, and its answer back. @throws {IpfsUnavailableError} if Kubo does not answer */
  async forward(request: IncomingMessage, response: ServerResponse, signal: AbortSignal): Promise<void> {
    const answer = await this.ask(request, signal)
    response.writeHead(answer.statusCode ?? 502, {
      ...passedOn(answer.headers),
      ...(answer.headers.trailer === undefined ? {} : { Trailer: answer.headers.trailer })
    })
    answer.on('end', () => response.addTrailers(answer.trailers as Record<string, string>))
    // Some answers have no end, for example that of `log/tail`.
    await pipeline(answer, (parts: IncomingMessage) => whileAdmitted(senderOf(request), parts), response, { signal })
  }
}
