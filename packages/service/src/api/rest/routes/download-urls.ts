/**
 * The routes for download URLs, with which a browser shows or saves content without sending a header. `/download-urls`
 * creates a URL, and `/download/<ticket>` answers it. A URL's recipient may learn nothing but its item, neither from
 * the ticket (`download-ticket.ts`) nor from an answer.
 */

import {
  ApiError,
  BadRequestError,
  type ContentFormat,
  formatContentPath,
  parseContentPath,
  routes
} from '@quorate/client/api'
import type { RestApiSection } from '@quorate/config'
import { contentDisposition, mediaTypeOf, SNIFFED_BYTES } from '@quorate/gateway'
import { codeOf, type RouteServer, requestBudget } from '@quorate/http'
import { contentOf, openEntry } from '@quorate/ipfs/dag'
import { clusterClock, orBadRequest } from '@quorate/rules'
import type { FastifyRequest } from 'fastify'
import {
  BINARY,
  CHOSEN_ENTRIES,
  FORMAT_TYPES,
  findEntries,
  openFile,
  readsOf,
  sendContent
} from '../content-download.ts'
import type { ContentReader, OpenContent } from '../content-reader.ts'
import { discreetError } from '../discreet-error.ts'
import { invalidUrl, type TicketComponents, Tickets } from '../download-ticket.ts'
import { baseUrlFor } from './upload-urls.ts'

/** How long a URL accepts new requests. A video player sends a new request whenever the user seeks. */
const LIFETIME_MS = 3_600_000
const EXTENSIONS = { file: '', tar: '.tar', zip: '.zip', car: '.car', raw: '.bin' } as const

/** The only media types that are ever shown. None of them can contain a script, which is why SVG is missing. */
const SHOWN_TYPES = new Set([
  ...['png', 'jpeg', 'gif', 'webp', 'avif', 'bmp', 'x-icon', 'vnd.microsoft.icon'].map((type) => `image/${type}`),
  ...['mpeg', 'mp4', 'aac', 'ogg', 'webm', 'flac', 'wav', 'wave'].map((type) => `audio/${type}`),
  ...['x-aac', 'x-flac', 'x-m4a', 'x-wav'].map((type) => `audio/${type}`),
  ...['mp4', 'webm', 'ogg', 'quicktime'].map((type) => `video/${type}`)
])

export const isDownloadUrl = (request: FastifyRequest): boolean => request.routeOptions.url === routes.download.path

export function downloadUrlRoutes(
  server: RouteServer,
  reader: ContentReader,
  parts: TicketComponents,
  config: RestApiSection
): void {
  const { tokens } = parts
  const tickets = new Tickets(parts, config)

  server.object(routes.downloadUrl, async ({ body, sender, signal }, request, reply) => {
    const { tokenId: token, user, owner, datacenter } = sender!
    // This cluster would not learn when a token of another datacenter is revoked.
    if (datacenter !== undefined) throw new ApiError('forbidden', 'another datacenter cannot create a download URL')
    const asked = { path: checkedPath(body.path), owner, reads: readsOf(body.format) }
    const content = await reader.open({ ...asked, response: reply.raw, signal })
    const format = body.format ?? (await usualFormat(content))
    const { entries } = body
    if (entries !== undefined && format !== 'tar' && format !== 'zip')
      throw new BadRequestError(`entries can only be chosen for the format tar or zip, not ${format}`)
    const name = entries === undefined ? (content.path.segments.at(-1) ?? content.path.root) : CHOSEN_ENTRIES
    const filename = body.filename || name + EXTENSIONS[format]
    // Read the start of the content now, because a browser does not show why an image or a download has failed.
    if (format !== 'file') await content.blocks.read(content.cid)
    const type = format === 'file' ? await typeOfFile(content, filename) : FORMAT_TYPES[format]
    const shownAs = body.inline === true && SHOWN_TYPES.has(type) ? type : undefined
    const expireAtMs = Math.floor(Math.min(clusterClock.after(LIFETIME_MS), sender!.token?.expireAtMs ?? Infinity))
    // An IPNS name is resolved only once, so that all ranges of a download come from the same file.
    const ticket = { path: formatContentPath(content.path), format, filename, entries, shownAs, token, user, owner }
    const path = routes.download.path.replace('*', tickets.seal(ticket, expireAtMs))
    // The length of the ticket has limited the number of entries.
    if (entries !== undefined) await findEntries(content, entries)
    const mediaType = format === 'file' ? (shownAs ?? BINARY) : type
    return { url: baseUrlFor(request, config.publicUrl) + path, path, mediaType, expireAtMs }
  })

  server.raw(routes.download, async ({ params, signal: gone }, _request, reply) => {
    reply.headers({ 'Cache-Control': 'private, no-store', 'Referrer-Policy': 'no-referrer' })
    const { path, format, filename, entries, shownAs, token, owner } = await tickets.read(params.ticket)
    const response = reply.raw
    const revoked = new AbortController()
    const unwatch = token === undefined ? undefined : tokens?.onRevoked(token, () => revoked.abort(invalidUrl()))
    try {
      if (owner !== undefined) requestBudget.begin(`the owner ${owner}`, response)
      const signal = AbortSignal.any([gone, revoked.signal])
      await sendContent(reply, await reader.open({ path, owner, reads: readsOf(format), response, signal }), {
        format,
        entries,
        isAlone: true,
        mediaType: shownAs ?? BINARY,
        topName: filename.replace(/\.(?:tar|zip)$/, ''),
        headers: { 'Content-Disposition': contentDisposition(shownAs ? 'inline' : 'attachment', filename) }
      })
    } catch (error) {
      throw codeOf(error) === 'unauthorized' ? error : discreetError(error)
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
