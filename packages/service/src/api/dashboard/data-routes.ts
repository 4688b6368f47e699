/**
 * The routes from which the dashboard reads what the REST API does not offer. They are not part of that API, and may
 * change with the page. Registered by `rest-api.ts`.
 */

import { BadRequestError, pinSearchQuery, type QueryCodec, routes } from '@quorate/client/api'
import { headersOf, peerFor, type RouteServer } from '@quorate/http'
import type { ClusterEvents, ClusterPeer } from '@quorate/ports'
import { reserveMemory } from '@quorate/rules'
import { type DateSearch, pinsByDate } from './pins-by-date.ts'

/** Unlike the files of the dashboard, these paths need the pinset. */
export const DASHBOARD_DATA_PATHS = ['/ui/activity', '/ui/pins'] as const

/** Reads the parameters of `/pins/search`, and in addition `order` and `after-ms`. */
function readDateSearch(query: URLSearchParams): DateSearch {
  const [order, after] = [query.get('order') ?? '', query.get('after-ms') ?? '0']
  if (order !== 'newest' && order !== 'oldest')
    throw new BadRequestError(`parameter order invalid: ${JSON.stringify(order.slice(0, 80))} is not newest or oldest`)
  if (!/^\d{1,15}$/.test(after))
    throw new BadRequestError(`parameter after-ms invalid: ${JSON.stringify(after.slice(0, 80))} is not a whole number`)
  return { ...pinSearchQuery.read(query), isNewestFirst: order === 'newest', afterMs: Number(after) }
}

export function dashboardDataRoutes(server: RouteServer, peer: ClusterPeer, events: ClusterEvents | undefined): void {
  const { params, answer } = routes.search
  const get = { method: 'GET', role: 'read', open: false, params, body: 'none', bodyCodec: undefined } as const
  const query: QueryCodec<DateSearch> = { read: readDateSearch, write: pinSearchQuery.write }
  const byDate = { ...get, path: '/ui/pins', ownerRole: 'read', query, answer } as const
  server.object(byDate, async ({ query, sender, signal }) => {
    await reserveMemory('list', signal)
    return await pinsByDate(peerFor(peer, sender).pins, query, signal)
  })

  // The samples describe the whole cluster. Without `ownerRole` and `forNames`, the route is only for operators.
  const activity = { ...get, path: '/ui/activity', query: routes.version.query, answer: { kind: 'bytes' } }
  server.raw(activity, async ({ signal }, _request, reply) => {
    const body = JSON.stringify((await events?.activity?.({ signal })) ?? [])
    reply.raw.writeHead(200, { ...headersOf(reply), 'Content-Type': 'application/json', 'Cache-Control': 'no-store' })
    reply.raw.end(body)
  })
}
