/**
 * The routes for garbage collection on the IPFS nodes (`/ipfs/gc`), and for reading the content of files
 * (`/ipfs/<cid>`).
 */

import { routes } from '@quorate/client/api'
import { BlockLocator, INERT_HEADERS } from '@quorate/gateway'
import {
  answerBytes,
  type DeniedPathsComponents,
  headersOf,
  peerFor,
  type RouteServer,
  readBudget,
  refuseWithTargets
} from '@quorate/http'
import { parseCid } from '@quorate/ipfs/dag'
import type { CatCall, ClusterPeer } from '@quorate/ports'
import { repoGcJson } from '../repo-gc-json.ts'

export function ipfsRoutes(
  server: RouteServer,
  peer: ClusterPeer,
  rules: DeniedPathsComponents,
  stopping: AbortSignal
): void {
  const locator = new BlockLocator(peer.blocks, stopping)
  const elsewhere: CatCall['elsewhere'] = (cid, signal) => locator.get(parseCid(cid), signal)

  server.raw(routes.repoGc, async ({ query, signal }, _request, reply) => {
    const { maxKeys, ...scope } = query
    const start = (): void => void reply.raw.writeHead(200, { ...headersOf(reply), 'Content-Type': 'application/json' })
    await answerBytes(reply.raw, start, repoGcJson(peer.content.repoGc(scope, { signal }), maxKeys), signal)
  })

  server.raw(routes.content, async ({ params, sender, signal: outer }, _request, reply) => {
    await refuseWithTargets(rules, params.path, { signal: outer })
    const response = reply.raw
    const allowance = readBudget.open(response)
    const signal = AbortSignal.any([outer, allowance.controller.signal])
    allowance.root = params.path
    if (readBudget.isShort) await readBudget.enter(allowance, signal)
    const start = (): void => {
      response.writeHead(200, {
        ...headersOf(reply),
        'Content-Type': 'application/octet-stream',
        // These headers stop a browser from running the content as a script. They are needed because this route has the
        // same origin as the dashboard, whose security policy allows every script from that origin.
        ...INERT_HEADERS,
        // The path is escaped, because file names may contain characters that are invalid in a header.
        'X-Ipfs-Path': params.path.split('/').map(encodeURIComponent).join('/')
      })
    }
    const view = peerFor(peer, sender)
    const call = { signal, allowance, ...(view !== peer && { elsewhere }) }
    await answerBytes(response, start, view.content.cat(params.path, call), signal)
  })
}
