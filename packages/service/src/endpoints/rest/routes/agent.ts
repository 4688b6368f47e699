/** This node and the nodes around it: `/agent` and what is below. Served also while the node has no cluster yet. */

import { routes } from '@quorate/client/api'
import { whileAdmitted } from '../../../http/authenticate.ts'
import type { Agent } from '../../../ports.ts'
import type { RouteServer } from '../route-server.ts'

export function agentRoutes(server: RouteServer, agent: Agent): void {
  server.object(routes.agent, async () => agent.info())
  server.stream(routes.members, async function* ({ query }) {
    yield* query.wan ? agent.datacenters.members() : agent.members()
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
  server.object(routes.invite, async ({ query }) => agent.invite(query.expireInMs))
  server.stream(routes.log, ({ query, sender, signal }) => whileAdmitted(sender, agent.log(query.level, { signal })))
  server.object(routes.reload, ({ signal }) => agent.reload({ signal }))
}
