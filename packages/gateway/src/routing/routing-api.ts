/**
 * Serves the delegated routing API (`/routing/v1`) on the gateway's listener. It tells IPFS clients that have no DHT,
 * such as browsers, where to get the cluster's content. It also serves and accepts IPNS records. It does not look up
 * content or peers outside the cluster. Registered by `gateway.ts`.
 *
 * @see https://specs.ipfs.tech/routing/http-routing-v1/
 */

import { createHash } from 'node:crypto'
import { ApiError, BadRequestError, parseCid, parsePeerId, UnauthorizedError } from '@quorate/client/api'
import type { HttpApiSection } from '@quorate/config'
import {
  checkHook,
  checkRole,
  codeOf,
  type EndpointContext,
  type Gated,
  pathOf,
  refuseName,
  requestSignal,
  senderOf
} from '@quorate/http'
import { type DenyListSource, ReadGuard } from '@quorate/ipfs/dag'
import type { Names, PublicNode } from '@quorate/ports'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { CID } from 'multiformats/cid'
import type { BlockLocator } from '../block-locator.ts'
import { type HeldContentComponents, heldBlocks, isOnThisNode, pinOf } from '../held-content.ts'
import { MEDIA_TYPES } from '../request.ts'
import { filterRecords } from './filters.ts'
import { gatewayRecords, isNearby, nodeRecord, type PeerRecord } from './peer-records.ts'

const PREFIX = '/routing/v1'
const RECORD_TYPE = MEDIA_TYPES['ipns-record']
const NDJSON_TYPE = 'application/x-ndjson'
const MAX_JSON_RECORDS = 100
/** How long a response with results may be cached. `EMPTY_SECONDS` applies to a response without results. */
const FOUND_SECONDS = 300
const EMPTY_SECONDS = 15
/** How long caches may keep using a stale response. This equals the lifetime of a provider record in the DHT. */
const STALE_SECONDS = 48 * 3600

export interface RoutingComponents extends Gated, HeldContentComponents {
  readonly names: Pick<Names, 'record' | 'put'>
  readonly denyList?: DenyListSource
  /** Returns the IPFS nodes that may be disclosed to callers. @default none */
  readonly publicNodes?: () => readonly PublicNode[]
}

/** Only public content has providers, because no IPFS node would send any other. */
interface PublicContent {
  readonly content: HeldContentComponents
  readonly locator: BlockLocator
}

export function registerRouting(
  app: FastifyInstance,
  { stopping }: EndpointContext,
  parts: RoutingComponents,
  strangers: PublicContent,
  section: Pick<HttpApiSection, 'anonymousRole'>
): void {
  const signalOf = (reply: FastifyReply): AbortSignal => requestSignal(reply, stopping, parts)
  app.get(`${PREFIX}/providers/:key`, async (request, reply) => {
    const records = await providersOf(parts, strangers, CID.parse(keyOf(request, parseCid)), request, signalOf(reply))
    return sendRecords(request, reply, 'Providers', records)
  })
  app.get(`${PREFIX}/peers/:key`, (request, reply) => {
    const wanted = keyOf(request, parsePeerId)
    const nodes = parts.publicNodes?.().filter(({ id }) => id === wanted) ?? []
    const records = nodes.map((node) => nodeRecord(node, request.raw))
    return sendRecords(request, reply, 'Peers', records)
  })
  app.get(`${PREFIX}/ipns/:key`, (request, reply) => sendNameRecord(parts, request, reply, signalOf(reply)))
  app.addContentTypeParser(RECORD_TYPE, { parseAs: 'buffer' }, (_request, body, done) => done(null, body))
  app.put(
    `${PREFIX}/ipns/:key`,
    { onRequest: checkHook((request, reply) => admitPut(request, reply, section)) },
    async (request, reply) => {
      const bytes = request.body instanceof Uint8Array ? request.body : new Uint8Array()
      await parts.names.put(keyOf(request, String), bytes, { signal: signalOf(reply) })
      return reply.send()
    }
  )
  app.route({
    method: ['GET', 'PUT', 'POST', 'DELETE'],
    url: `${PREFIX}/*`,
    handler: (request) => {
      const isKnown = /^\/routing\/v1\/(?:providers|peers|ipns|dht)\b/.test(pathOf(request.raw))
      const message = `${PREFIX} supports GET of providers/CID, peers/ID and ipns/KEY, and PUT of ipns/KEY`
      throw new ApiError('bad-request', message, { status: isKnown ? 501 : 400 })
    }
  })
}

function keyOf(request: FastifyRequest, parse: (text: string) => string): string {
  try {
    return parse((request.params as { key: string }).key)
  } catch (cause) {
    throw new ApiError('bad-request', (cause as Error).message, { status: 422, cause })
  }
}

/**
 * Checks the permission and the content type of a request that uploads an IPNS record. It runs before the body is read.
 */
function admitPut(
  request: FastifyRequest,
  reply: FastifyReply,
  { anonymousRole }: Pick<HttpApiSection, 'anonymousRole'>
): undefined {
  const sender = senderOf(request.raw)
  // By default an anonymous caller may only read. It gets a challenge, so that it can send a token.
  if (sender === undefined || (sender.name === '' && anonymousRole === 'default')) {
    reply.header('WWW-Authenticate', 'Bearer')
    throw new UnauthorizedError('unauthorized: an IPNS record needs an access token with the role pin')
  }
  checkRole(sender, 'pin')
  if (request.headers['content-type']?.split(';', 1)[0]?.trim().toLowerCase() !== RECORD_TYPE)
    throw new ApiError('bad-request', `send the record with "Content-Type: ${RECORD_TYPE}"`, { status: 406 })
}

/** Returns the provider records for a CID. The list is empty if the gateway would not serve the CID. */
async function providersOf(
  parts: RoutingComponents,
  { content, locator }: PublicContent,
  cid: CID,
  { raw }: FastifyRequest,
  signal: AbortSignal
): Promise<PeerRecord[]> {
  if (new ReadGuard(parts.denyList).denies(cid)) return []
  try {
    await heldBlocks(content, locator, cid, signal)
  } catch (error) {
    if (codeOf(error) === 'content-not-found') return []
    throw error
  }
  const nodes = parts.publicNodes?.() ?? []
  if (nodes.length === 0) return gatewayRecords(raw)
  // Undefined if the CID is not pinned, and empty if it is pinned on every member.
  const allocations = (await pinOf(content, cid))?.allocations
  const isHere = allocations === undefined && (await isOnThisNode(content, cid, signal))
  const providers = nodes.filter(({ member, isOwn }) =>
    allocations === undefined ? isOwn && isHere : allocations.length === 0 || allocations.includes(member)
  )
  return [...gatewayRecords(raw), ...providers.map((node) => nodeRecord(node, raw))]
}

/**
 * Returns the caching headers. Shared caches must not store a response to an authenticated request, or a response that
 * may contain private addresses (`isPrivate`).
 */
function cacheHeaders(reply: FastifyReply, seconds: number, staleSeconds: number, isPrivate = false) {
  const scope = isPrivate || senderOf(reply.request.raw)?.name ? 'private' : 'public'
  const stale = staleSeconds > 0 ? `, stale-while-revalidate=${staleSeconds}, stale-if-error=${staleSeconds}` : ''
  return {
    'Cache-Control': `${scope}, max-age=${seconds}${stale}`,
    'Last-Modified': new Date().toUTCString(),
    'X-Content-Type-Options': 'nosniff',
    Vary: [reply.getHeader('vary') ?? [], 'Accept'].flat().join(', ')
  }
}

function sendRecords(
  request: FastifyRequest,
  reply: FastifyReply,
  field: 'Providers' | 'Peers',
  all: readonly PeerRecord[]
): FastifyReply {
  const records = filterRecords(all, new URLSearchParams(request.url.slice(pathOf(request.raw).length)))
  const isStream = request.headers.accept?.toLowerCase().includes(NDJSON_TYPE) === true
  const values = isStream ? records : [{ [field]: records.slice(0, MAX_JSON_RECORDS) }]
  const [seconds, staleSeconds] = records.length > 0 ? [FOUND_SECONDS, STALE_SECONDS] : [EMPTY_SECONDS, 0]
  return reply
    .headers(cacheHeaders(reply, seconds, staleSeconds, isNearby(request.raw)))
    .header('Content-Type', isStream ? NDJSON_TYPE : 'application/json')
    .send(Buffer.from(values.map((value) => `${JSON.stringify(value)}\n`).join('')))
}

async function sendNameRecord(
  { names, denyList }: RoutingComponents,
  request: FastifyRequest,
  reply: FastifyReply,
  signal: AbortSignal
): Promise<FastifyReply> {
  const accept = request.headers.accept?.toLowerCase() ?? ''
  if (!accept.includes(RECORD_TYPE) && !accept.includes('*/*'))
    throw new BadRequestError(`ask for the record with "Accept: ${RECORD_TYPE}"`, { status: 406 })
  refuseName(denyList?.get(), keyOf(request, String))
  const record = await names.record(keyOf(request, String), { signal }).catch((error: unknown) => {
    if (codeOf(error) !== 'content-not-found') throw error
    return error as Error
  })
  // For a missing record, the specification requires status 200 with a content type other than that of a record.
  if (record instanceof Error)
    return reply
      .headers(cacheHeaders(reply, EMPTY_SECONDS, 0))
      .type('text/plain')
      .send(`${record.message}\n`)
  const validSeconds = Math.max(0, Math.floor((record.expiresAtMs - Date.now()) / 1000))
  const seconds = Math.min(validSeconds, record.ttlMs > 0 ? Math.floor(record.ttlMs / 1000) : 60)
  const etag = `"${createHash('sha256').update(record.bytes).digest('base64url')}"`
  reply.headers(cacheHeaders(reply, seconds, validSeconds - seconds))
  reply.headers({ ETag: etag, Expires: new Date(record.expiresAtMs).toUTCString() })
  if (request.headers['if-none-match']?.includes(etag)) return reply.code(304).send()
  return reply.header('Content-Type', RECORD_TYPE).send(Buffer.from(record.bytes))
}
