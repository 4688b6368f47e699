/**
 * The Pinning Service API, with which `ipfs pin remote` and other clients pin content in the cluster: registers its routes on an `HttpListener`. Created
 * by `agent/listeners/endpoints.ts`.
 *
 * @see https://ipfs.github.io/pinning-services-api-spec/
 */

import { errorMessage, type Logger, Semaphore } from '@quorate/base'
import {
  type AccessRole,
  ApiError,
  type CidString,
  type GlobalPinInfo,
  type MultiaddrString,
  type Pin,
  type PinOptions,
  parseCid
} from '@quorate/client/api'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { HttpApiSection } from '../../config/sections/api.ts'
import { nameOfSender, refusalOr, senderOf } from '../../http/authenticate.ts'
import { cleanLocation } from '../../http/clean-path.ts'
import { type ErrorResponse, errorResponse as restErrorResponse } from '../../http/error-response.ts'
import { type EndpointContext, HttpListener, pathOf } from '../../http/http-listener.ts'
import { userToken } from '../../http/json-web-token.ts'
import { type Gated, holdDuringStart, markIfStale, requestSignal } from '../../http/start-gate.ts'
import { refuseProtected } from '../../pins/requests/pin-request.ts'
import type { AccessTokens, ClusterPeer } from '../../ports.ts'
import { delegatesOf } from './delegates.ts'
import { listPins, readListQuery } from './listing.ts'
import { createdOf, detailsOf, pinStatus, readPin, requestStatusOf } from './objects.ts'

export interface PinningApiComponents extends Gated {
  readonly peer: ClusterPeer
  readonly tokens?: AccessTokens
  readonly logger: Logger
  /** Returns why requests for pins cannot be answered yet; undefined if the peer is ready. */
  readonly notReady: () => string | undefined
}

interface Answer {
  readonly status: number
  readonly body?: unknown
}

interface Call {
  readonly request: FastifyRequest
  readonly signal: AbortSignal
}

export function createPinningApi(parts: PinningApiComponents, section: HttpApiSection): HttpListener {
  const endpoint = {
    name: 'the Pinning Service API',
    section: 'api.pinsvcapi',
    tokens: parts.tokens,
    roleFor: roleFor,
    errorResponse,
    register: (app: FastifyInstance, { stopping }: EndpointContext) => register(app, stopping, parts, section)
  }
  return new HttpListener(endpoint, section, parts.logger)
}

function roleFor({ raw }: FastifyRequest): AccessRole | 'none' {
  const path = pathOf(raw)
  if (raw.method === 'GET') return path === '/health' ? 'none' : 'read'
  return path === '/token' ? 'read' : 'pin'
}

/** The reason is the error code in capital letters, as the specification wants it. */
function errorResponse(error: unknown): ErrorResponse {
  const answer = restErrorResponse(error)
  const reason = answer.code.replaceAll('-', '_').toUpperCase()
  return { ...answer, body: JSON.stringify({ error: { reason, details: errorMessage(error) } }) }
}

function register(
  app: FastifyInstance,
  stopping: AbortSignal,
  parts: PinningApiComponents,
  { basicAuthCredentials }: HttpApiSection
): void {
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', { parseAs: 'string' }, (_request, body, done) => done(null, body))
  holdDuringStart(app, parts, (request) => (pathOf(request) === '/health' ? undefined : 'pinset'))
  const route = (method: string, url: string, run: (call: Call) => Promise<Answer>): void => {
    app.route({
      method,
      url,
      handler: async (request, reply) => {
        stopping.throwIfAborted()
        const reason = parts.notReady()
        if (reason !== undefined) throw new ApiError('not-ready', reason)
        if (method === 'GET') markIfStale(reply, parts)
        const signal = requestSignal(reply, stopping, parts)
        try {
          signal.throwIfAborted()
          return send(reply, await run({ request, signal }))
        } catch (error) {
          throw refusalOr(error, signal)
        }
      }
    })
  }
  app.addHook('onRequest', async ({ raw }, reply) => {
    const location = cleanLocation(raw)
    return location === undefined ? undefined : reply.code(307).header('Location', location).send()
  })
  const routes = new PinRoutes(parts.peer)
  route('GET', '/pins', (call) => routes.list(call))
  route('POST', '/pins', (call) => routes.add(call))
  route('GET', '/pins/:requestid', (call) => routes.get(call))
  route('POST', '/pins/:requestid', (call) => routes.replace(call))
  route('DELETE', '/pins/:requestid', (call) => routes.remove(call))
  // Not in the specification, but IPFS Cluster has it: `ipfs pin remote` sends a token, and no user and password.
  route('POST', '/token', async ({ request }) => ({
    status: 200,
    body: await userToken(senderOf(request.raw)?.user, basicAuthCredentials)
  }))
  app.get('/health', async (_request, reply) => send(reply, { status: 204 }))
}

function send(reply: FastifyReply, { status, body }: Answer): FastifyReply {
  reply.code(status)
  return body === undefined
    ? reply.send()
    : reply.header('Content-Type', 'application/json').send(Buffer.from(JSON.stringify(body)))
}

/** A list needs memory for each pin that is not finished. */
const MAX_LISTS = 4

class PinRoutes {
  readonly #peer: ClusterPeer
  readonly #listSlots = new Semaphore(MAX_LISTS)

  constructor(peer: ClusterPeer) {
    this.#peer = peer
  }

  async list({ request, signal }: Call): Promise<Answer> {
    const { searchParams } = new URL(request.raw.url ?? '/', 'http://localhost')
    const query = readListQuery(searchParams)
    const { count, page } = await this.#listSlots.run(() => listPins(this.#peer, query, signal))
    const addresses = page.length === 0 ? new Map() : await this.#ipfsAddresses(signal)
    const results = page.map((item) => pinStatus(item.pin, item, delegatesOf(item.pin.allocations, addresses)))
    return { status: 200, body: { count, results } }
  }

  async add({ request, signal }: Call): Promise<Answer> {
    const { cid, options } = readPin(bodyOf(request))
    const pin = await this.#peer.pins.pin(cid, await this.#keepingName(cid, options, signal), { signal })
    return { status: 202, body: await this.#describe(pin, signal) }
  }

  async get({ request, signal }: Call): Promise<Answer> {
    const { pin } = await this.#peer.pins.allocation(requestIdOf(request), 'default', { signal })
    return { status: 200, body: await this.#describe(pin, signal) }
  }

  /** Pins the new content before the old pin is removed, so that shared blocks are not fetched again. */
  async replace({ request, signal }: Call): Promise<Answer> {
    const old = requestIdOf(request)
    const { cid, options } = readPin(bodyOf(request))
    const { pin: replaced } = await this.#peer.pins.allocation(old, 'default', { signal })
    if (cid !== old) refuseProtected(replaced)
    const wanted = cid === old ? options : { ...(await this.#keepingName(cid, options, signal)), pinUpdate: old }
    const pin = await this.#peer.pins.pin(cid, wanted, { signal })
    if (cid !== old) await this.#peer.pins.unpin(old, { signal, by: nameOfSender(request.raw) })
    return { status: 202, body: await this.#describe(pin, signal) }
  }

  async remove({ request, signal }: Call): Promise<Answer> {
    await this.#peer.pins.unpin(requestIdOf(request), { signal, by: nameOfSender(request.raw) })
    return { status: 202 }
  }

  /** A cluster has one pin for each CID, and the first caller must still find it by its name and metadata. */
  async #keepingName(cid: CidString, options: PinOptions, signal: AbortSignal): Promise<PinOptions> {
    try {
      const { pin } = await this.#peer.pins.allocation(cid, 'default', { signal })
      return { ...options, name: pin.name || options.name, metadata: { ...options.metadata, ...pin.metadata } }
    } catch (error) {
      if (error instanceof ApiError && error.code === 'pin-not-found') return options
      throw error
    }
  }

  async #describe(pin: Pin, signal: AbortSignal): Promise<object> {
    const info = await this.#peer.pins.status(pin.cid, { local: false }, { signal })
    const state = { created: createdOf(pin), status: requestStatusOf(info), details: detailsOf(info) }
    return pinStatus(pin, state, delegatesOf(pin.allocations, addressesIn(info)))
  }

  /** The addresses of the IPFS nodes, by peer. */
  async #ipfsAddresses(signal: AbortSignal): Promise<ReadonlyMap<string, readonly MultiaddrString[]>> {
    const addresses = new Map<string, readonly MultiaddrString[]>()
    for await (const { id, ipfs } of this.#peer.peers.list({ signal })) addresses.set(id, ipfs.addresses)
    return addresses
  }
}

const addressesIn = ({ peerMap }: GlobalPinInfo): ReadonlyMap<string, readonly MultiaddrString[]> =>
  new Map(Object.entries(peerMap).map(([id, { ipfsPeerAddresses }]) => [id, ipfsPeerAddresses]))

const bodyOf = ({ body }: FastifyRequest): string => (typeof body === 'string' ? body : '')

/** @throws {ApiError} if it is not a CID, because then no pin has it */
function requestIdOf({ params }: FastifyRequest): CidString {
  const { requestid = '' } = params as { requestid?: string }
  try {
    return parseCid(requestid)
  } catch {
    throw new ApiError('pin-not-found', `no pin has the request ID ${JSON.stringify(requestid.slice(0, 80))}`)
  }
}
