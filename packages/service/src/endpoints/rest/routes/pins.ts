/** The pinset and its status: `/allocations`, `/pins`, recover (step 2 of `docs/design/architecture.md`). */

import { type CidString, type GlobalPinInfo, type Pin, routes, staleHeader } from '@quorate/client/api'
import type { ClusterPeer } from '../../../ports.ts'
import type { RouteServer } from '../route-server.ts'

/** How many CIDs of one request are looked up at a time. Concurrent calls to the IPFS node and to other peers share messages. */
const CONCURRENT_CIDS = 16

export function pinRoutes(server: RouteServer, peer: ClusterPeer): void {
  server.stream(routes.allocations, ({ query, signal }) =>
    ofTypes(peer.pins.allocations(query.consistency, { signal }), query.filter)
  )
  server.object(routes.allocation, async ({ params, query, signal, setHeader }) => {
    const { pin, stale } = await peer.pins.allocation(params.cid, query.consistency, { signal })
    if (stale) setHeader(staleHeader, 'true')
    return pin
  })

  server.object(routes.pin, ({ params, query, signal }) => peer.pins.pin(params.cid, query, { signal }))
  for (const route of [routes.pinIpfs, routes.pinIpns, routes.pinIpld]) {
    server.object(route, ({ params, query, signal }) => peer.pins.pinPath(params.path, query, { signal }))
  }
  server.object(routes.unpin, ({ params, signal, by }) => peer.pins.unpin(params.cid, { signal, by }))
  for (const route of [routes.unpinIpfs, routes.unpinIpns, routes.unpinIpld]) {
    server.object(route, ({ params, signal, by }) => peer.pins.unpinPath(params.path, { signal, by }))
  }

  server.object(routes.pinClaims, ({ params, signal }) => peer.pins.claims(params.cid, { signal }))
  server.object(routes.protect, ({ params, signal }) => peer.pins.protect(params.cid, true, { signal }))
  server.object(routes.unprotect, ({ params, signal }) => peer.pins.protect(params.cid, false, { signal }))

  server.object(routes.statusCount, ({ query, signal }) => peer.pins.statusCount(query, { signal }))
  server.object(routes.search, ({ query, signal }) => peer.pins.searchPins(query, { signal }))
  server.object(routes.status, ({ params, query, signal }) => peer.pins.status(params.cid, query, { signal }))
  server.pages(routes.statusAll, ({ query: { cids, ...options }, signal }) =>
    cids.length > 0 ? statusOf(peer, cids, options.local, signal) : peer.pins.statusAll(options, { signal })
  )
  server.object(routes.recover, ({ params, query, signal }) => peer.pins.recover(params.cid, query, { signal }))
  server.stream(routes.recoverAll, ({ query, signal }) => peer.pins.recoverAll(query, { signal }))
}

async function* ofTypes(pins: AsyncIterable<Pin>, types: ReadonlySet<Pin['type']> | undefined): AsyncIterable<Pin> {
  for await (const pin of pins) if (types === undefined || types.has(pin.type)) yield pin
}

async function* statusOf(
  peer: ClusterPeer,
  cids: readonly CidString[],
  local: boolean,
  signal: AbortSignal
): AsyncIterable<readonly GlobalPinInfo[]> {
  for (let at = 0; at < cids.length; at += CONCURRENT_CIDS)
    yield await Promise.all(
      cids.slice(at, at + CONCURRENT_CIDS).map((cid) => peer.pins.status(cid, { local }, { signal }))
    )
}
