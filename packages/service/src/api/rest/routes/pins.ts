/**
 * The routes for the pinset and its status: `/allocations`, and `/pins` including recovery
 * (step 2 of "The life of a pin" in `docs/design/architecture.md`).
 */

import { slicesOf } from '@quorate/base'
import {
  type CidString,
  type GlobalPinInfo,
  isPrivate,
  type Pin,
  PinNotFoundError,
  type PinQuery,
  routes,
  staleHeader
} from '@quorate/client/api'
import {
  type Call,
  type DeniedPathsComponents,
  peerFor,
  type RouteServer,
  refuseWithTargets,
  type Sender,
  withWarning
} from '@quorate/http'
import type { ClusterPeer, PinCall, PinsApi } from '@quorate/ports'
import { contentOfShare, reserveMemory, updatingPin } from '@quorate/rules'

/**
 * How many CIDs of one status request are queried concurrently. Concurrent calls to the IPFS node and to other peers
 * are batched into shared messages.
 */
const CONCURRENT_CIDS = 16

type Pinning = (pins: PinsApi, call: PinCall) => Promise<Pin>

export function pinRoutes(server: RouteServer, peer: ClusterPeer, rules: DeniedPathsComponents): void {
  const pins = (sender: Sender | undefined): PinsApi => peerFor(peer, sender).pins
  server.stream(routes.allocations, ({ query: { consistency = 'linearizable', filter }, sender, signal }) =>
    ofTypes(pins(sender).allocations(consistency, { signal, withHidden: sender?.isMirror }), filter, sender)
  )
  server.object(routes.allocation, async ({ params, query, sender, signal, setHeader }) => {
    const { pin, stale } = await pins(sender).allocation(params.cid, query.consistency, {
      signal,
      withHidden: sender?.isMirror
    })
    if (!maySee(sender, pin)) throw new PinNotFoundError()
    if (stale) setHeader(staleHeader, 'true')
    return pin
  })

  function pinning({ query, sender, signal, by }: Call<unknown, PinQuery, unknown>, pin: Pinning): Promise<Pin> {
    const run = () => withWarning((warn) => pin(pins(sender), { signal, warn, stated: query.stated }))
    return query.pinUpdate ? updatingPin(peerFor(peer, sender), query.pinUpdate, { signal, by }, run) : run()
  }
  server.object(routes.pin, (call) => pinning(call, (api, own) => api.pin(call.params.cid, call.query, own)))
  for (const route of [routes.pinIpfs, routes.pinIpns, routes.pinIpld]) {
    server.object(route, async (call) => {
      const { params, query, signal } = call
      await refuseWithTargets(rules, params.path, { signal })
      return await pinning(call, (api, own) => api.pinPath(params.path, query, own))
    })
  }
  server.object(routes.unpin, ({ params, sender, signal, by }) => pins(sender).unpin(params.cid, { signal, by }))
  for (const route of [routes.unpinIpfs, routes.unpinIpns, routes.unpinIpld]) {
    server.object(route, ({ params, sender, signal, by }) => pins(sender).unpinPath(params.path, { signal, by }))
  }

  server.stream(routes.pinsContaining, async function* ({ params, signal }) {
    yield* peer.takedown.search(await contentOfShare(peer, params.cid, signal), { signal })
  })
  server.object(routes.pinClaims, ({ params, sender, signal }) => pins(sender).claims(params.cid, { signal }))
  server.pages(routes.replacements, ({ sender, signal }) => pins(sender).replacements({ signal }))
  server.object(routes.protect, ({ params, sender, signal }) => pins(sender).protect(params.cid, true, { signal }))
  server.object(routes.unprotect, ({ params, sender, signal }) =>
    withWarning((warn) => pins(sender).protect(params.cid, false, { signal, warn }))
  )

  server.object(routes.statusCount, ({ query, sender, signal }) => pins(sender).statusCount(query, { signal }))
  server.object(routes.search, ({ query, sender, signal }) => pins(sender).searchPins(query, { signal }))
  server.object(routes.status, ({ params, query, sender, signal }) =>
    pins(sender).status(params.cid, query, { signal })
  )
  server.pages(routes.statusAll, ({ query: { cids, ...options }, sender, signal }) =>
    cids.length > 0 ? statusOf(pins(sender), cids, options.local, signal) : pins(sender).statusAll(options, { signal })
  )
  server.object(routes.recover, ({ params, query, sender, signal }) =>
    pins(sender).recover(params.cid, query, { signal })
  )
  server.stream(routes.recoverAll, ({ query, sender, signal }) => pins(sender).recoverAll(query, { signal }))
}

const maySee = (sender: Sender | undefined, pin: Pin): boolean => sender?.onlyPublic !== true || !isPrivate(pin)

async function* ofTypes(
  pins: AsyncIterable<Pin>,
  types: ReadonlySet<Pin['type']> | undefined,
  sender: Sender | undefined
): AsyncIterable<Pin> {
  for await (const pin of pins) if ((types === undefined || types.has(pin.type)) && maySee(sender, pin)) yield pin
}

async function* statusOf(
  pins: PinsApi,
  cids: readonly CidString[],
  local: boolean,
  signal: AbortSignal
): AsyncIterable<readonly GlobalPinInfo[]> {
  if (cids.length > CONCURRENT_CIDS) await reserveMemory('list', signal)
  for (const batch of slicesOf(cids, CONCURRENT_CIDS))
    yield await Promise.all(batch.map((cid) => pins.status(cid, { local }, { signal })))
}
