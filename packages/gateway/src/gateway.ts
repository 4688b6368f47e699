/**
 * The HTTP gateway, which serves the cluster's content to browsers and other callers. It does not fetch other content
 * from the public IPFS network. It listens on its own port, so that the pages it serves have a different origin from
 * the API and cannot use the API. Created by `service/src/agent/listeners/endpoints.ts`.
 *
 * @see https://specs.ipfs.tech/http-gateways/
 */

import { type Logger, Turns } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { GatewaySection } from '@quorate/config'
import {
  type EndpointContext,
  HttpListener,
  holdDuringStart,
  readBudget,
  readingAlong,
  refuseName,
  senderOf
} from '@quorate/http'
import type { DenyList } from '@quorate/ipfs/dag'
import { ByteCache, blockKey, ReadGuard, readableBlocks } from '@quorate/ipfs/dag'
import type { AccessTokens, ClusterPeer, Names } from '@quorate/ports'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { AddressResolver } from './address-resolver.ts'
import { answerSignal } from './answer-signal.ts'
import { BlockLocator } from './block-locator.ts'
import { type Caches, ContentAnswer } from './content-answer.ts'
import { sendRecord } from './downloads.ts'
import { errorResponse } from './errors.ts'
import type { HeldContentComponents } from './held-content.ts'
import { heldBlocks, isOnThisNode, isStored } from './held-content.ts'
import { Hosts } from './hosts.ts'
import { KnownFiles } from './known-files.ts'
import { publicView } from './public-view.ts'
import { type Address, readAddress, refuseBelow, uriTarget } from './request.ts'
import { type RoutingComponents, registerRouting } from './routing/routing-api.ts'
import { ShareAnswer, shareRequest } from './share/share-answer.ts'
import { isOfShare, sendShareFailure } from './share/share-failure.ts'
import type { ShareComponents } from './share/share-state.ts'

/**
 * Number of responses that may start in one turn of the event loop. The number is low so that a busy gateway does not
 * slow down pinning. A request to pin takes several turns of the event loop, and in each turn it must wait for the
 * responses that start.
 */
const ANSWERS_PER_TURN = 16
/**
 * Maximum number of requests that may be waiting to start. The connection limit does not bound this number, because an
 * HTTP/2 caller can cancel its waiting requests and send new ones on the same connection.
 */
const MAX_WAITING = 2048
const NODE_CACHE_BYTES = 32 * 1024 * 1024
const TYPE_CACHE_BYTES = 1024 * 1024

export interface GatewayComponents extends RoutingComponents {
  readonly peer: Pick<ClusterPeer, 'blocks'> & ShareComponents['peer']
  readonly pins: ShareComponents['pins']
  readonly names: Names
  readonly tokens?: AccessTokens
  readonly logger: Logger
}

export function createGateway(parts: GatewayComponents, section: GatewaySection): HttpListener {
  const endpoint = {
    name: 'the gateway',
    section: 'api.gateway',
    tokens: parts.tokens,
    takesBytePaths: true,
    closesStalled: true,
    speaksHttp2: true,
    roleFor: () => 'read' as const,
    ruleFor: ({ method }: FastifyRequest) =>
      method === 'GET' || method === 'HEAD' ? { ownerRole: 'read' as const } : undefined,
    errorResponse,
    register: (app: FastifyInstance, context: EndpointContext) => register(app, context, parts, section)
  }
  const ownHosts = section.subdomainHosts.flatMap((name) => [name, `*.ipfs.${name}`, `*.ipns.${name}`])
  const allowedHosts = [...section.allowedHosts, ...ownHosts]
  // By default anybody may read public content, and the admins of this machine get no more than that.
  const isDefault = section.anonymousRole === 'default' && section.basicAuthCredentials === undefined
  const anonymousRole = isDefault ? 'read' : section.anonymousRole
  return new HttpListener(endpoint, { ...section, allowedHosts, anonymousRole }, parts.logger)
}

/**
 * Returns the CORS headers to add to every response, or undefined unless all origins are allowed. The headers are added
 * even if a request has no `Origin` header, because a cache may later serve the same response to a web page that needs
 * them.
 */
function publicHeaders(section: GatewaySection): Record<string, string> | undefined {
  if (!section.corsAllowedOrigins.includes('*')) return undefined
  return {
    'access-control-allow-origin': '*',
    'access-control-allow-methods': section.corsAllowedMethods.join(', '),
    'access-control-allow-headers': section.corsAllowedHeaders.join(', '),
    'access-control-expose-headers': section.corsExposedHeaders.join(', ')
  }
}

/**
 * The content that one kind of caller can get. Callers with and without a token share no cache, because a cached block
 * is not checked again for being public.
 */
class Audience {
  readonly content: HeldContentComponents
  readonly locator: BlockLocator
  #caches: Caches = {
    nodes: new ByteCache(NODE_CACHE_BYTES),
    types: new ByteCache(TYPE_CACHE_BYTES),
    files: new KnownFiles()
  }
  #filesList: DenyList | undefined

  constructor(content: HeldContentComponents, locator: BlockLocator) {
    this.content = content
    this.locator = locator
  }

  /**
   * Returns the caches. If the deny list has changed, the cache of known files is first replaced by an empty one,
   * because the path to a known file is not checked against the list again.
   *
   * A request that is already running keeps the old cache, so it cannot add an outdated file to the new one.
   */
  caches(list: DenyList | undefined): Caches {
    if (list !== this.#filesList) [this.#caches, this.#filesList] = [{ ...this.#caches, files: new KnownFiles() }, list]
    return this.#caches
  }
}

function register(
  app: FastifyInstance,
  context: EndpointContext,
  parts: GatewayComponents,
  section: GatewaySection
): void {
  const { stopping, report } = context
  holdDuringStart(app, parts, () => 'content')
  const turns = new Turns(ANSWERS_PER_TURN)
  let waitingCount = 0
  const hosts = new Hosts(section)
  const resolver = new AddressResolver(parts.names, stopping, parts.denyList)
  const strangers = new Audience(publicView(parts), new BlockLocator(parts.peer.blocks, stopping, 'public'))
  const entitled = new Audience(parts, new BlockLocator(parts.peer.blocks, stopping))
  const cors = publicHeaders(section)
  registerRouting(app, context, parts, strangers, section)

  async function answer(request: FastifyRequest, reply: FastifyReply, address: Address): Promise<FastifyReply> {
    const target = uriTarget(address)
    if (target !== undefined) return reply.redirect(target, 301)
    const share = readBudget.open(reply.raw)
    const outer = parts.start === undefined ? [stopping] : [stopping, parts.start.interrupted()]
    const signal = answerSignal(reply.raw, share.controller, outer)
    const inShare = isOfShare(address.parts) ? await shareRequest(parts, reply, address, signal) : undefined
    const resolved = inShare ?? resolver.resolve(request, hosts.read(request.headers.host), address, signal)
    const wanted = resolved instanceof Promise ? await resolved : resolved
    if ('redirect' in wanted) return reply.redirect(wanted.redirect, wanted.status)
    if ('recordOf' in wanted) {
      refuseName(parts.denyList?.get(), wanted.recordOf)
      return sendRecord(reply, address, wanted.recordOf, await parts.names.record(wanted.recordOf, { signal }))
    }
    const { 'service-worker': worker, 'cache-control': cacheControl = '' } = request.headers
    if (worker === 'script' && !wanted.hasOwnHost && wanted.names.length === 0 && !address.isDirectoryPath)
      throw new ApiError('bad-request', 'a service worker cannot be registered for all content of the gateway')
    share.root = blockKey(wanted.root)
    const path = { namespace: 'ipfs', root: wanted.root, segments: [...wanted.base, ...wanted.names] } as const
    const plain = new ReadGuard(parts.denyList)
    // A rule in a denylist file can allow one path below a denied root. That exception does not apply to a CAR file,
    // because a CAR file also contains the blocks that lead to the path.
    const guard = address.form === 'car' ? plain : plain.along(path)
    const audience = inShare !== undefined || senderOf(request.raw)?.name ? entitled : strangers
    const { content: held, locator } = audience
    const currentCaches = (): Caches => audience.caches(parts.denyList?.get())
    const source = guard === plain ? held : { ...held, connector: readingAlong(held.connector, path) }
    // A known file has already passed the current deny list. If it is small, it also uses none of the read budget.
    const mustLook = readBudget.isShort || !guard.list().isEmpty
    const known = mustLook ? currentCaches().files.get(KnownFiles.keyOf(request.raw.url, wanted)) : undefined
    if (mustLook && known === undefined) {
      guard.check(wanted.root)
      refuseBelow(guard.list(), wanted, wanted.names)
    }
    if (waitingCount >= MAX_WAITING)
      throw new ApiError(
        'rate-limited',
        `this peer cannot answer, because ${MAX_WAITING} other requests wait. Try again later`
      )
    waitingCount++
    try {
      if (readBudget.isShort && known?.file.links.length !== 0) await readBudget.enter(share, signal)
      await turns.next()
    } finally {
      waitingCount--
    }
    signal.throwIfAborted()
    if (/\bonly-if-cached\b/i.test(cacheControl) && !(await isOnThisNode(source, wanted.root, signal)))
      return reply.code(412).send()
    const connector = await heldBlocks(source, locator, wanted.root, signal)
    const blocks = readableBlocks(connector, signal, currentCaches().nodes, share, guard)
    if (inShare !== undefined) return new ShareAnswer(reply, inShare, blocks, signal).send()
    const content = new ContentAnswer(currentCaches(), reply, wanted, blocks, signal)
    return content.send(() => isStored(held, wanted.root, signal))
  }

  app.route({
    method: ['GET', 'HEAD', 'OPTIONS'],
    url: '/*',
    handler: async (request, reply) => {
      stopping.throwIfAborted()
      // For a request with an `Origin` header, the listener has already set the CORS headers.
      if (cors !== undefined && request.headers.origin === undefined) reply.headers(cors)
      if (request.method === 'OPTIONS') return await reply.code(204).header('Allow', 'GET, HEAD, OPTIONS').send()
      // `Accept` chooses the format of any content, so a cache must not give one format to a caller that wants another.
      reply.header('vary', 'Origin, Accept')
      const address = readAddress(request.raw)
      try {
        return await answer(request, reply, address)
      } catch (error) {
        if (!reply.sent) {
          if (!isOfShare(address.parts)) throw error
          report(request, error)
          return sendShareFailure(reply, address.path, error)
        }
        // The response has already begun. Break the connection, so that the caller notices that it is incomplete.
        report(request, error)
        reply.raw.destroy()
        return reply
      }
    }
  })
}
