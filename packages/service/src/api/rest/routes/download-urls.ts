/**
 * The routes for download URLs, with which a browser shows or saves content without sending a header. `/download-urls`
 * creates a URL, and `/download/<ticket>` answers it.
 *
 * A ticket says who may read which path until when, and is signed with an HMAC. Nothing is stored. The key is derived
 * from the cluster secret and from what every peer knows about the caller: the hash of the access token, or the user's
 * password. So a URL works on every peer, and stops working when the token is revoked or the password changes.
 */

import { createHmac, timingSafeEqual } from 'node:crypto'
import { orUndefined } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type ContentFormat,
  formatContentPath,
  parseContentPath,
  routes,
  UnauthorizedError
} from '@quorate/client/api'
import type { RestApiSection } from '@quorate/config'
import { contentDisposition, MEDIA_TYPES, mediaTypeOf, SNIFFED_BYTES } from '@quorate/gateway'
import { allowsAnybody, type RouteServer, requestBudget } from '@quorate/http'
import { contentOf, openEntry } from '@quorate/ipfs/dag'
import type { AccessTokens } from '@quorate/ports'
import { clusterClock, orBadRequest } from '@quorate/rules'
import type { FastifyRequest } from 'fastify'
import { BINARY, findEntries, openFile, readsOf, sendContent } from '../content-download.ts'
import type { ContentReader, OpenContent } from '../content-reader.ts'
import { baseUrlFor } from './upload-urls.ts'

/** How long a URL accepts new requests. A video player sends a new request whenever the user seeks. */
const LIFETIME_MS = 3_600_000
/** nginx accepts request lines of up to 8 KiB by default. */
const MAX_TICKET_CHARACTERS = 7000
const EXTENSIONS = { file: '', tar: '.tar', car: '.car', raw: '.bin' } as const

/** The only media types that are ever shown. None of them can contain a script, which is why SVG is missing. */
const SHOWN_TYPES = new Set([
  ...['png', 'jpeg', 'gif', 'webp', 'avif', 'bmp', 'x-icon', 'vnd.microsoft.icon'].map((type) => `image/${type}`),
  ...['mpeg', 'mp4', 'aac', 'ogg', 'webm', 'flac', 'wav', 'wave'].map((type) => `audio/${type}`),
  ...['x-aac', 'x-flac', 'x-m4a', 'x-wav'].map((type) => `audio/${type}`),
  ...['mp4', 'webm', 'ogg', 'quicktime'].map((type) => `video/${type}`)
])

/** Who created a ticket. It has neither `token` nor `user` if the caller had no credentials. */
interface Issuer {
  /** The ID of the access token. */
  readonly token?: string | undefined
  readonly user?: string | undefined
  readonly owner?: string | undefined
}

interface Ticket extends Issuer {
  readonly path: string
  readonly format: ContentFormat
  readonly filename: string
  readonly entries?: readonly string[] | undefined
  /** The media type with which a file is shown. Without it, the content is saved. */
  readonly shownAs?: string | undefined
}

export interface DownloadUrlComponents {
  readonly tokens?: AccessTokens | undefined
  /** The cluster secret, if the cluster has one. */
  readonly secret?: Uint8Array | undefined
}

export const isDownloadUrl = (request: FastifyRequest): boolean => request.routeOptions.url === routes.download.path

const invalidUrl = (): Error => new UnauthorizedError('unauthorized: this download URL is wrong, or has ended')

export function downloadUrlRoutes(
  server: RouteServer,
  reader: ContentReader,
  { tokens, secret }: DownloadUrlComponents,
  config: RestApiSection
): void {
  /** Returns what this peer knows of the issuer's credentials, or undefined if they are not valid any more. */
  function credentialOf({ token, user }: Issuer): Uint8Array | string | undefined {
    if (token !== undefined) {
      const record = tokens?.get(token)
      const hasExpired = clusterClock.now() >= (record?.expireAtMs ?? Number.POSITIVE_INFINITY)
      return hasExpired || record?.upload !== undefined ? undefined : record?.hash
    }
    if (user === undefined) return allowsAnybody(config) ? '' : undefined
    const passwords = config.basicAuthCredentials ?? {}
    return (Object.hasOwn(passwords, user) && passwords[user]) || undefined
  }

  function signatureOf(issuer: Issuer, text: string): string {
    const credential = credentialOf(issuer)
    if (credential === undefined) throw invalidUrl()
    const key = createHmac('sha256', secret ?? '')
      .update('quorate download URL 1\n')
      .update(credential)
    return createHmac('sha256', key.digest()).update(text).digest('base64url')
  }

  /** The text has three parts like a JSON Web Token, so that `hideTokenSecrets` keeps its signature out of logs. */
  function writeTicket(ticket: Ticket, expireAtMs: number): string {
    const signed = `${Buffer.from(JSON.stringify(ticket)).toString('base64url')}.${expireAtMs}`
    if (signed.length > MAX_TICKET_CHARACTERS)
      throw new BadRequestError('the path and the names are too long for a URL. Use the CID, or shorter or fewer names')
    return `${signed}.${signatureOf(ticket, signed)}`
  }

  async function readTicket(text: string): Promise<Ticket> {
    const [, signed, json, expireAtMs, signature] = /^((eyJ[\w-]+)\.(\d{1,16}))\.([\w-]{43})$/.exec(text) ?? []
    const ticket = orUndefined((): Ticket => JSON.parse(Buffer.from(json ?? '', 'base64url').toString()))
    if (ticket === undefined) throw invalidUrl()
    // Only these two fields are used before the signature has been verified.
    if (![ticket.token, ticket.user].every((field) => field === undefined || typeof field === 'string'))
      throw invalidUrl()
    if (ticket.token !== undefined && tokens?.get(ticket.token) === undefined) await tokens?.catchUp()
    const isGenuine = timingSafeEqual(Buffer.from(signatureOf(ticket, signed!)), Buffer.from(signature!))
    if (!isGenuine || clusterClock.now() >= Number(expireAtMs)) throw invalidUrl()
    return ticket
  }

  server.object(routes.downloadUrl, async ({ body, sender, signal }, request, reply) => {
    const { tokenId: token, user, owner, datacenter } = sender!
    // This cluster would not learn when a token of another datacenter is revoked.
    if (datacenter !== undefined) throw new ApiError('forbidden', 'another datacenter cannot create a download URL')
    const asked = { path: checkedPath(body.path), isOwner: owner !== undefined, reads: readsOf(body.format) }
    const content = await reader.open({ ...asked, response: reply.raw, signal })
    const format = body.format ?? (await usualFormat(content))
    const { entries } = body
    if (entries !== undefined && format !== 'tar')
      throw new BadRequestError(`entries can only be chosen for the format tar, not ${format}`)
    const filename = body.filename || (content.path.segments.at(-1) ?? content.path.root) + EXTENSIONS[format]
    // Read the start of the content now, because a browser does not show why an image or a download has failed.
    if (format !== 'file') await content.blocks.read(content.cid)
    const type = format === 'file' ? await typeOfFile(content, filename) : MEDIA_TYPES[format]
    const shownAs = body.inline === true && SHOWN_TYPES.has(type) ? type : undefined
    const expireAtMs = Math.floor(Math.min(clusterClock.after(LIFETIME_MS), sender!.token?.expireAtMs ?? Infinity))
    // An IPNS name is resolved only once, so that all ranges of a download come from the same file.
    const ticket = { path: formatContentPath(content.path), format, filename, entries, shownAs, token, user, owner }
    const path = routes.download.path.replace('*', writeTicket(ticket, expireAtMs))
    // The length of the ticket has limited the number of entries.
    if (entries !== undefined) await findEntries(content, entries)
    const mediaType = format === 'file' ? (shownAs ?? BINARY) : type
    return { url: baseUrlFor(request, config.publicUrl) + path, path, mediaType, expireAtMs }
  })

  server.raw(routes.download, async ({ params, signal: gone }, _request, reply) => {
    reply.headers({ 'Cache-Control': 'private, no-store', 'Referrer-Policy': 'no-referrer' })
    const { path, format, filename, entries, shownAs, token, owner } = await readTicket(params.ticket)
    const response = reply.raw
    if (owner !== undefined) requestBudget.begin(`the owner ${owner}`, response)
    const revoked = new AbortController()
    const unwatch = token === undefined ? undefined : tokens?.onRevoked(token, () => revoked.abort(invalidUrl()))
    try {
      const signal = AbortSignal.any([gone, revoked.signal])
      const isOwner = owner !== undefined
      await sendContent(reply, await reader.open({ path, isOwner, reads: readsOf(format), response, signal }), {
        format,
        entries,
        mediaType: shownAs ?? BINARY,
        topName: filename.replace(/\.tar$/, ''),
        headers: { 'Content-Disposition': contentDisposition(shownAs ? 'inline' : 'attachment', filename) }
      })
    } finally {
      unwatch?.()
    }
  })
}

function checkedPath(text: string): string {
  return orBadRequest('error parsing path', () => formatContentPath(parseContentPath(text)))
}

async function usualFormat({ cid, blocks }: OpenContent): Promise<ContentFormat> {
  const { type } = await openEntry(cid, blocks)
  return type === 'directory' ? 'tar' : type === 'object' ? 'car' : 'file'
}

/** Determines the media type of a file from its name and its first bytes. */
async function typeOfFile(content: OpenContent, filename: string): Promise<string> {
  const file = await openFile(content)
  if (file.isSymlink) return BINARY
  const { size } = file
  for await (const start of contentOf(file, { length: Math.min(size, SNIFFED_BYTES) }))
    return mediaTypeOf(filename, start, size)
  return BINARY
}
