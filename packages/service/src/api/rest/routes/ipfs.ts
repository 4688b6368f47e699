/**
 * The routes for garbage collection on the IPFS nodes (`/ipfs/gc`), for downloading content (`/ipfs/<cid>` and
 * `/ipns/<name>`), and for listing folders (`/ls`).
 */

import { errorCode } from '@quorate/base'
import { BadRequestError, routes } from '@quorate/client/api'
import {
  answerBytes,
  type DeniedPathsComponents,
  headersOf,
  peerFor,
  type RouteServer,
  refuseWithTargets
} from '@quorate/http'
import type { ClusterPeer, Pins } from '@quorate/ports'
import { BINARY, contentHeaders, readsOf, sendContent } from '../content-download.ts'
import { listingOf } from '../content-listing.ts'
import type { ContentReader } from '../content-reader.ts'
import { repoGcJson } from '../repo-gc-json.ts'

export interface PrivacyComponents {
  /** @default listings do not say whether content is private */
  readonly pins?: Pick<Pins, 'mayReveal' | 'refresh'>
}

export function ipfsRoutes(
  server: RouteServer,
  peer: ClusterPeer,
  rules: DeniedPathsComponents & PrivacyComponents,
  reader: ContentReader
): void {
  server.raw(routes.repoGc, async ({ query, signal }, _request, reply) => {
    const { maxKeys, ...scope } = query
    const start = (): void => void reply.raw.writeHead(200, { ...headersOf(reply), 'Content-Type': 'application/json' })
    await answerBytes(reply.raw, start, repoGcJson(peer.content.repoGc(scope, { signal }), maxKeys), signal)
  })

  for (const route of [routes.content, routes.contentIpns])
    server.raw(route, async ({ params: { path }, query, sender, signal }, request, reply) => {
      const { format = 'file' } = query
      const response = reply.raw
      const owner = sender?.owner
      if (format !== 'car' && (query.dagScope ?? query.entityBytes ?? query.dups) !== undefined)
        throw new BadRequestError(`dag-scope, entity-bytes and dups need format=car, not format=${format}`)
      const isWholeDag = (query.dagScope ?? 'all') === 'all' && query.entityBytes === undefined
      if (query.from !== undefined && !(query.dups === true && isWholeDag))
        throw new BadRequestError('from needs format=car and dups=y, without dag-scope and entity-bytes')
      if (
        route === routes.contentIpns ||
        format !== 'file' ||
        request.headers.range !== undefined ||
        reader.isOfTree(path, owner)
      ) {
        const content = await reader.open({ path, owner, reads: readsOf(format), response, signal })
        return await sendContent(reply, content, query)
      }
      // A whole file is left to `cat`, which lets Kubo send it in one response instead of block by block.
      await refuseWithTargets(rules, path, { signal })
      const call = {
        ...(await reader.admit(path, response, signal)),
        ...(owner !== undefined && { elsewhere: reader.elsewhere })
      }
      const headers = { 'Content-Type': BINARY, 'Accept-Ranges': 'bytes', ...contentHeaders(path) }
      const start = (): void => void response.writeHead(200, { ...headersOf(reply), ...headers })
      await answerBytes(response, start, peerFor(peer, sender).content.cat(path, call), call.signal)
    })

  server.object(routes.listing, async ({ query, sender, signal }, _request, reply) => {
    const response = reply.raw
    const owner = sender?.owner
    const content = await reader.open({ path: query.path, owner, reads: 'entry', response, signal })
    const listing = await listingOf(content, query)
    if (query.withPrivacy !== true) return listing
    const isPublic = await rules.pins?.mayReveal(listing.entry.cid, { signal }).catch((error: unknown) => {
      // A storing member may not ask. For 0.26.0: its servers lack the call.
      if (errorCode(error) !== 'forbidden' && errorCode(error) !== 'unknown-method') throw error
    })
    return isPublic === undefined ? listing : { ...listing, isPrivate: !isPublic }
  })
}
