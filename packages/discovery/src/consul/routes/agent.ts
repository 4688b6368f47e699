/**
 * The routes below `/v1/agent/` that describe this node, list the members that it sees, and make it join, leave or
 * reload.
 */

import type { GroupMember } from '@quorate/client/api'
import { nodeMeta, nodeOf } from '../../catalog/snapshot.ts'
import type { ConsulContext } from '../catalog-reads.ts'
import { type ConsulRoutes, failure } from '../context.ts'
import { memberJson, nodeId } from '../json.ts'
import { statsOf } from '../stats.ts'

export function agentRoutes(context: ConsulContext): ConsulRoutes {
  const { agent, catalog, version } = context
  return {
    'GET /v1/agent/self': async () => {
      const { self } = catalog.read()
      if (self === undefined) return {}
      return {
        Config: {
          Datacenter: self.datacenter,
          PrimaryDatacenter: self.datacenter,
          NodeName: self.name,
          NodeID: nodeId(self),
          Server: self.role === 'server',
          Version: version
        },
        DebugConfig: {},
        Coord: null,
        Member: memberJson(self),
        Stats: statsOf(context, self),
        Meta: nodeMeta(self)
      }
    },
    'GET /v1/agent/members': async ({ query }) =>
      isSet(query, 'wan')
        ? agent.datacenters.members().map(withProtocol)
        : agent.members().toSorted(byName).map(withProtocol),
    // The route ends in a wildcard because the address may be a multiaddress, which contains slashes.
    'PUT /v1/agent/join/*': async ({ params, query, signal }) => {
      const pool = isSet(query, 'wan') ? agent.datacenters : agent
      const { joined, errors } = await pool.join([params['*'] ?? ''], { signal })
      if (joined === 0) throw failure(errors.map(({ error }) => error).join('; '))
    },
    'PUT /v1/agent/leave': async ({ signal }) => await agent.leave({ signal }),
    'PUT /v1/agent/force-leave/:node': async ({ params, query, signal }) => {
      const { node = '' } = params
      if (!agent.members().some(({ id, name }) => id === node || name.toLowerCase() === node.toLowerCase()))
        throw failure(`agent: No node found with name '${node}'`)
      await agent.forceLeave(
        node,
        { prune: query.has('prune'), allowLoss: query.get('allow-loss') === 'true' },
        { signal }
      )
    },
    'PUT /v1/agent/reload': async ({ signal }) => {
      await agent.reload({ signal })
    }
  }
}

const isSet = (query: URLSearchParams, name: string): boolean => (query.get(name) ?? '') !== ''

const byName = (a: GroupMember, b: GroupMember): number => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0)

/** Converts a member to JSON and adds the tag `vsn`, which `consul members` prints in its Protocol column. */
function withProtocol(member: GroupMember) {
  const json = memberJson(nodeOf(member))
  return { ...json, Tags: { ...json.Tags, vsn: member.protocol } }
}
