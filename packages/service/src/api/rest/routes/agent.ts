/**
 * The routes under `/agent`, which concern this node and the other nodes that it knows. They are served even before the
 * node has joined a cluster.
 */

import { routes } from '@quorate/client/api'
import { type RouteServer, whileAdmitted } from '@quorate/http'
import type { Agent } from '@quorate/ports'

export function agentRoutes(server: RouteServer, agent: Agent): void {
  server.object(routes.agent, async () => agent.info())
  server.stream(routes.members, async function* ({ query }) {
    yield* query.wan ? agent.datacenters.members() : agent.allMembers()
  })
  server.stream(routes.healthReachability, async function* ({ signal }) {
    yield* await agent.datacenters.reachability({ signal })
  })
  server.stream(routes.datacenters, async function* ({ signal }) {
    yield* await agent.datacenters.list({ signal })
  })
  server.object(routes.join, ({ query, signal }) =>
    (query.wan ? agent.datacenters : agent).join(query.addresses, { signal })
  )
  server.none(routes.leave, ({ signal }) => agent.leave({ signal }))
  server.none(routes.forceLeave, ({ params, query, signal }) => agent.forceLeave(params.name, query, { signal }))
  server.object(routes.invite, ({ query, signal }) => agent.invite(query.expireInMs, undefined, { signal }))
  server.object(routes.inviteStoring, ({ query, signal }) => agent.invite(query.expireInMs, query.storing, { signal }))
  server.none(routes.admit, ({ params, query, signal }) => agent.admit({ ...params, ...query }, { signal }))
  server.stream(routes.log, ({ query, sender, signal }) => whileAdmitted(sender, agent.log(query.level, { signal })))
  server.object(routes.reload, ({ signal }) => agent.reload({ signal }))
}
