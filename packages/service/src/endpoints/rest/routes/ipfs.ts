/** Garbage collection on the IPFS nodes (`/ipfs/gc`), and the content of files (`/ipfs/<cid>`). */

import { type PeerIdString, type RepoGc, routes } from '@quorate/client/api'
import type { ClusterPeer } from '../../../ports.ts'
import { headersOf, type RouteServer } from '../route-server.ts'
import { answerBytes } from '../stream-answer.ts'

export function ipfsRoutes(server: RouteServer, peer: ClusterPeer): void {
  server.object(routes.repoGc, async ({ query, signal }) => {
    const peerMap: Record<PeerIdString, RepoGc> = {}
    for await (const result of peer.content.repoGc(query, { signal })) {
      peerMap[result.peer] = {
        peer: result.peer,
        peername: result.peername,
        keys: result.keys.map((key) => ({ key, error: '' })),
        error: result.error
      }
    }
    return { peerMap }
  })

  server.raw(routes.content, async ({ params, signal }, _request, reply) => {
    const response = reply.raw
    const start = (): void => {
      response.writeHead(200, {
        ...headersOf(reply),
        'Content-Type': 'application/octet-stream',
        // Escaped, because names may contain characters that are invalid in a header.
        'X-Ipfs-Path': params.path.split('/').map(encodeURIComponent).join('/')
      })
    }
    await answerBytes(response, start, peer.content.cat(params.path, { signal }), signal)
  })
}
