/**
 * Serves the Pinning Service API on an `HttpListener`. `ipfs pin remote` and other callers use this API to pin content
 * in the cluster. Created by `agent/listeners/endpoints.ts`.
 *
 * @see https://ipfs.github.io/pinning-services-api-spec/
 */

import { errorMessage, FairSlots, type Logger, Semaphore } from '@quorate/base'
import {
  type AccessRole,
  ApiError,
  type CidString,
  type GlobalPinInfo,
  type MultiaddrString,
  type Pin,
  PinNotFoundError,
  type PinOptions,
  parseCid
} from '@quorate/client/api'
import type { HttpApiSection } from '@quorate/config'
import {
  cleanLocation,
  type EndpointContext,
  type ErrorResponse,
  type Gated,
  HttpListener,
  holdDuringStart,
  type LimitRule,
  markIfStale,
  nameOfSender,
  pathOf,
  peerFor,
  refusalOr,
  requestSignal,
  errorResponse as restErrorResponse,
  senderOf,
  userToken,
  withWarning
} from '@quorate/http'
import type { AccessTokens, ClusterPeer } from '@quorate/ports'
import { refuseProtected, reserveMemory, updatingPin } from '@quorate/rules'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { delegatesOf } from './delegates.ts'
import { listPins, readListQuery } from './listing.ts'
import { createdOf, detailsOf, pinStatus, type RequestStatus, readPin, requestStatusOf } from './objects.ts'

export interface PinningApiComponents extends Gated {
  readonly peer: ClusterPeer
  readonly tokens?: AccessTokens
  readonly logger: Logger
  /** Returns why requests for pins cannot be answered yet; undefined if the peer is ready. */
  readonly notReady: () => string | undefined
  /**
   * Returns the ID of the leader. It is the first delegate for an owner's new pin, because the leader fetches that
   * content first.
   *
   * @default the leader is unknown
   */
  readonly leader?: () => string | undefined
}

interface Answer {
  readonly status: number
  readonly body?: unknown
}

interface Call {
  readonly request: FastifyRequest
  readonly signal: AbortSignal
  /** The operations of the peer, restricted to what the sender of the request may see. */
  readonly peer: ClusterPeer
  readonly isOwner: boolean
}

interface PinningRoute extends LimitRule {
  readonly method: 'GET' | 'POST' | 'DELETE'
  readonly url: string
}

/** All routes that require credentials, keyed by the method of `PinRoutes` that handles each. */
export const pinningRoutes: Readonly<Record<keyof PinRoutes, PinningRoute>> = {
  list: { method: 'GET', url: '/pins', ownerRole: 'read' },
  add: { method: 'POST', url: '/pins', ownerRole: 'pin' },
  get: { method: 'GET', url: '/pins/:requestid', ownerRole: 'read' },
  replace: { method: 'POST', url: '/pins/:requestid', ownerRole: 'pin' },
  remove: { method: 'DELETE', url: '/pins/:requestid', ownerRole: 'pin' },
  token: { method: 'POST', url: '/token' }
}

export function createPinningApi(parts: PinningApiComponents, section: HttpApiSection): HttpListener {
  const endpoint = {
    name: 'the Pinning Service API',
    section: 'api.pinsvcapi',
    tokens: parts.tokens,
    roleFor,
    ruleFor,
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

const ruleFor = ({ method, routeOptions }: FastifyRequest): LimitRule | undefined =>
  Object.values(pinningRoutes).find((route) => route.method === method && route.url === routeOptions.url)

/**
 * Builds an error response as the specification defines it. The `reason` is the error code in capital letters. An
 * exceeded quota is an exception, for which the specification prescribes 409 and `INSUFFICIENT_FUNDS`.
 */
function errorResponse(error: unknown): ErrorResponse {
  const answer = restErrorResponse(error)
  const [status, reason] =
    answer.code === 'over-quota'
      ? [409, 'INSUFFICIENT_FUNDS']
      : [answer.status, answer.code.replaceAll('-', '_').toUpperCase()]
  return { ...answer, status, body: JSON.stringify({ error: { reason, details: errorMessage(error) } }) }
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
          const sender = senderOf(request.raw)
          const [peer, isOwner] = [peerFor(parts.peer, sender), sender?.owner !== undefined]
          return send(reply, await run({ request, signal, peer, isOwner }))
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
  const routes = new PinRoutes(parts, basicAuthCredentials)
  for (const [name, { method, url }] of Object.entries(pinningRoutes))
    route(method, url, (call) => routes[name as keyof PinRoutes](call))
  app.get('/health', async (_request, reply) => send(reply, { status: 204 }))
}

function send(reply: FastifyReply, { status, body }: Answer): FastifyReply {
  reply.code(status)
  return body === undefined
    ? reply.send()
    : reply.header('Content-Type', 'application/json').send(Buffer.from(JSON.stringify(body)))
}

/** Maximum number of concurrent list requests. Each needs memory for every pin whose copies are not all pinned yet. */
const MAX_LISTS = 4

type Addresses = ReadonlyMap<string, readonly MultiaddrString[]>

class PinRoutes {
  readonly #parts: PinningApiComponents
  readonly #passwords: HttpApiSection['basicAuthCredentials']
  readonly #listSlots = new Semaphore(MAX_LISTS)
  /** Separate slots for the list requests of owners, so that the operators never wait behind them. */
  readonly #ownerListSlots = new FairSlots(MAX_LISTS, MAX_LISTS / 2)

  constructor(parts: PinningApiComponents, passwords: HttpApiSection['basicAuthCredentials']) {
    this.#parts = parts
    this.#passwords = passwords
  }

  /**
   * Exchanges a user name and password for a bearer token, because `ipfs pin remote` can send only a token. This route
   * comes from IPFS Cluster, and is not in the specification.
   */
  async token({ request }: Call): Promise<Answer> {
    return { status: 200, body: await userToken(senderOf(request.raw)?.user, this.#passwords) }
  }

  async list({ request, signal, peer, isOwner }: Call): Promise<Answer> {
    const { searchParams } = new URL(request.raw.url ?? '/', 'http://localhost')
    const query = readListQuery(searchParams)
    // Reserve the memory first, so that a request that waits for memory does not occupy a slot that other owners need.
    await reserveMemory('list', signal)
    const owner = senderOf(request.raw)?.owner
    const read = (): ReturnType<typeof listPins> => listPins(peer, query, isOwner, signal)
    const { count, page } = await (owner === undefined
      ? this.#listSlots.run(read)
      : this.#ownerListSlots.run(owner, read))
    const addresses = page.length === 0 ? new Map() : await this.#ipfsAddresses(signal)
    const results = page.map((item) =>
      pinStatus(item.pin, item, this.#delegates(item.pin, item.status, isOwner, addresses))
    )
    return { status: 200, body: { count, results } }
  }

  async add(call: Call): Promise<Answer> {
    const { request, signal, peer } = call
    const { cid, options } = readPin(bodyOf(request))
    const named = await keepingName(cid, options, call)
    const pin = await withWarning((warn) => peer.pins.pin(cid, named, { signal, warn, stated: STATED }))
    return { status: 202, body: await this.#describe(pin, call) }
  }

  async get(call: Call): Promise<Answer> {
    const { request, signal, peer } = call
    const { pin } = await peer.pins.allocation(requestIdOf(request), 'default', { signal })
    return { status: 200, body: await this.#describe(pin, call) }
  }

  /** Replaces a pin. The old content is kept until the new content has its copies. */
  async replace(call: Call): Promise<Answer> {
    const { request, signal, peer, isOwner } = call
    const old = requestIdOf(request)
    const { cid, options } = readPin(bodyOf(request))
    const by = nameOfSender(request.raw)
    const pin = await updatingPin(peer, old, { signal, by }, async (replaced) => {
      if (replaced === undefined) throw new PinNotFoundError()
      if (cid !== old && !isOwner) refuseProtected(replaced)
      // This API cannot state the number of copies, so a pin that is only renamed keeps its own.
      const { replicationFactorMin, replicationFactorMax } = replaced
      const named =
        cid === old
          ? { ...options, replicationFactorMin, replicationFactorMax }
          : { ...(await keepingName(cid, options, call)), pinUpdate: isOwner ? undefined : old }
      const replaces = cid === old ? undefined : old
      return await withWarning((warn) => peer.pins.pin(cid, named, { signal, replaces, by, warn }))
    })
    return { status: 202, body: await this.#describe(pin, call) }
  }

  async remove({ request, signal, peer }: Call): Promise<Answer> {
    await peer.pins.unpin(requestIdOf(request), { signal, by: nameOfSender(request.raw) })
    return { status: 202 }
  }

  async #describe(pin: Pin, { signal, peer, isOwner }: Call): Promise<object> {
    const info = await peer.pins.status(pin.cid, { local: false }, { signal })
    const state = {
      created: createdOf(pin),
      status: requestStatusOf(info, pin.replicationFactorMin),
      details: detailsOf(info),
      warning: pin.warning
    }
    const addresses = isOwner && state.status !== 'pinned' ? await this.#ipfsAddresses(signal) : addressesIn(info)
    return pinStatus(pin, state, this.#delegates(pin, state.status, isOwner, addresses))
  }

  /**
   * Chooses the delegates. For an owner's pin that is not pinned yet, the leader comes first, because it fetches the
   * content to measure its size even if it will not be a holder.
   */
  #delegates(
    { allocations }: Pick<Pin, 'allocations'>,
    status: RequestStatus,
    isOwner: boolean,
    addresses: Addresses
  ): readonly MultiaddrString[] {
    if (!isOwner || status === 'pinned') return delegatesOf(allocations, addresses)
    return delegatesOf([this.#parts.leader?.() ?? '', ...addresses.keys()], addresses)
  }

  /** The addresses of the IPFS nodes, by peer. */
  async #ipfsAddresses(signal: AbortSignal): Promise<Addresses> {
    const addresses = new Map<string, readonly MultiaddrString[]>()
    for await (const { id, ipfs } of this.#parts.peer.peers.list({ signal })) addresses.set(id, ipfs.addresses)
    return addresses
  }
}

/**
 * The options that a pin of this API sets. It is recursive and permanent. An existing pin keeps its number of copies.
 */
const STATED = ['name', 'metadata', 'origins', 'mode', 'expireAtMs'] as const

/**
 * Keeps the name and metadata of an existing pin when its CID is pinned again. There is only one pin per CID, and the
 * first caller must still be able to find it by its name and metadata.
 */
async function keepingName(cid: CidString, options: PinOptions, { peer, signal }: Call): Promise<PinOptions> {
  try {
    const { pin } = await peer.pins.allocation(cid, 'default', { signal })
    return { ...options, name: pin.name || options.name, metadata: { ...options.metadata, ...pin.metadata } }
  } catch (error) {
    if (error instanceof ApiError && error.code === 'pin-not-found') return options
    throw error
  }
}

const addressesIn = ({ peerMap }: GlobalPinInfo): Addresses =>
  new Map(Object.entries(peerMap).map(([id, { ipfsPeerAddresses }]) => [id, ipfsPeerAddresses]))

const bodyOf = ({ body }: FastifyRequest): string => (typeof body === 'string' ? body : '')

/**
 * Returns the request ID in the path as a CID.
 *
 * @throws {ApiError} `pin-not-found` if it is not a CID, because no pin can have such a request ID
 */
function requestIdOf({ params }: FastifyRequest): CidString {
  const { requestid = '' } = params as { requestid?: string }
  try {
    return parseCid(requestid)
  } catch {
    throw new ApiError('pin-not-found', `no pin has the request ID ${JSON.stringify(requestid.slice(0, 80))}`)
  }
}
