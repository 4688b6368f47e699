/**
 * Serves the dashboard at `/ui/`, and the manual at `/ui/manual/`. It uses the listener of the REST API, so that the
 * page has the same origin and the same access rules as the API. Registered by `rest-api.ts`.
 */

import type { IncomingMessage } from 'node:http'
import { escapeXml } from '@quorate/base/xml'
import { RouteNotFoundError, UnauthorizedError } from '@quorate/client/api'
import type { HttpApiSection, PublicGateway } from '@quorate/config'
import { allowsAnybody, type LimitRule, mayBeForwarded, senderOf } from '@quorate/http'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { type DashboardFile, filesOf, type Site } from './files.ts'

/**
 * Security headers for the dashboard. They forbid loading anything from other origins, showing the page in a frame, and
 * turning user content into a script.
 */
const HEADERS = {
  'Content-Security-Policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; media-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
  'Referrer-Policy': 'no-referrer',
  'X-Content-Type-Options': 'nosniff',
  'X-Frame-Options': 'DENY',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Permissions-Policy': 'camera=(), geolocation=(), microphone=()'
}

export const isDashboardPath = (path: string): boolean => path === '/ui' || path.startsWith('/ui/')

/**
 * Returns the gateway URL for links in the page, or an empty string if the request may have come through a proxy. A
 * browser behind a proxy may be unable to reach the gateway, so the page then links to the API instead.
 */
const gatewayFor = (request: IncomingMessage, url = ''): string => (mayBeForwarded(request) ? '' : url)

/** What the dashboard needs to know about the gateway in order to link to content. */
export interface DashboardLinks {
  /** Returns the URL of this peer's gateway, or undefined if there is no gateway. */
  readonly gateway?: () => string | undefined
  /** The public gateway that the operator has configured. If it is set, the page links to it instead of `gateway`. */
  readonly publicGateway?: PublicGateway | undefined
  /** The gateway's configuration, which says whether a link works without credentials. */
  readonly gatewaySection?: HttpApiSection | undefined
}

const forEverySender: LimitRule = { ownerRole: 'read', forNames: true }

/**
 * Registers the routes of the dashboard. Its static files contain no data of the cluster, so anybody may load them. The
 * page `/ui/` itself requires credentials, which makes a browser ask for a password.
 */
export function dashboardRoutes(
  app: FastifyInstance,
  { gateway, publicGateway, gatewaySection }: DashboardLinks,
  section: HttpApiSection
): void {
  const isGatewayClosed = gatewaySection !== undefined && !allowsAnybody(gatewaySection)
  const open = { config: { role: 'none' } }
  const guarded = { config: { role: 'read', rule: forEverySender } }
  // The redirect is relative, like every URL in the page, so that it works when a proxy serves the page under another
  // path.
  app.get('/ui', open, (_request, reply) => reply.code(307).header('Location', 'ui/').send())
  const errorHandler = (error: Error, _request: FastifyRequest, reply: FastifyReply): void => {
    if (!(error instanceof UnauthorizedError)) throw error
    // The browser shows this sign-in page if the user cancels the password prompt. If other callers need no
    // credentials, there is no prompt, and the page says why this caller does.
    const isExplained = allowsAnybody(section) && section.basicAuthCredentials === undefined
    if (isExplained) reply.header('WWW-Authenticate', 'Bearer')
    sendPage(reply.code(401), true, isExplained ? error.message : '').catch(
      (failure: unknown) => void reply.send(failure)
    )
  }
  for (const path of ['/ui/', '/ui/index.html'])
    app.get(path, { ...guarded, errorHandler }, (_request, reply) => sendPage(reply, false))
  app.get('/ui/sign-in', open, (_request, reply) => sendPage(reply, true))
  // This route exists only for the dashboard, which uses it to show what the current user may do.
  app.get('/ui/session', guarded, ({ raw }, reply) => {
    const { name, role, tokenId, owner, names } = senderOf(raw)!
    return reply.header('Cache-Control', 'no-store').send({
      name,
      role,
      tokenId,
      owner,
      names,
      gateway: gatewayFor(raw, gateway?.()),
      publicGateway,
      isGatewayClosed,
      // For 0.26.0: its `quorate-ctl link` and its web page demand these two fields.
      hasShares: true,
      hasShareNames: true
    })
  })
  app.get<FileRoute>('/ui/*', open, (request, reply) => sendFile(request, reply, 'ui'))
  app.get('/ui/manual', open, (_request, reply) => reply.code(307).header('Location', 'manual/').send())
  app.get<FileRoute>('/ui/manual/*', open, (request, reply) => sendFile(request, reply, 'manual'))
  // `quorate-ctl` asks this before it prints a link. Unlike a page, it does not load the manual into memory.
  app.get('/ui/has-manual', open, (_request, reply) => reply.code(204).send())
}

interface FileRoute {
  Params: { '*': string }
}

async function sendFile(request: FastifyRequest<FileRoute>, reply: FastifyReply, site: Site): Promise<FastifyReply> {
  const file = await fileFor(reply, site, request.params['*'] || 'index.html')
  reply.header('ETag', file.etag)
  if (request.headers['if-none-match'] === file.etag) return reply.code(304).send()
  if (!/\bgzip\b/.test(request.headers['accept-encoding'] ?? '')) return reply.send(file.body)
  return reply.header('Content-Encoding', 'gzip').send(file.gzipped)
}

/** @param needsToken - whether the page asks for a token, instead of using the credentials of the browser */
async function sendPage(reply: FastifyReply, needsToken: boolean, why = ''): Promise<FastifyReply> {
  const { body } = await fileFor(reply, 'ui', 'index.html')
  const tag = (): string => `<html data-needs-token="${escapeXml(why)}"`
  return reply.send(needsToken ? Buffer.from(body.toString().replace('<html', tag)) : body)
}

/** Looks up a file, and sets the response headers for it. */
async function fileFor(reply: FastifyReply, site: Site, name: string): Promise<DashboardFile> {
  const file = (await filesOf(site)).get(name)
  if (file === undefined) throw new RouteNotFoundError()
  reply.headers(HEADERS).headers({ 'Content-Type': file.type, 'Cache-Control': 'no-cache', Vary: 'Accept-Encoding' })
  return file
}
