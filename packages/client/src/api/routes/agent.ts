/**
 * The routes for this node, the other nodes that it knows, and the event stream. IPFS Cluster's API has none of these
 * routes. The routes under `/agent` work even before the node belongs to a cluster.
 */

import { invitationCodec } from '../access-codec.ts'
import {
  agentInfoCodec,
  datacenterCodec,
  groupMemberCodec,
  joinOutcomeCodec,
  logLineCodec,
  reloadOutcomeCodec,
  serverReachCodec
} from '../agent-codec.ts'
import { nodeCheckCodec } from '../check-codec.ts'
import { parseDuration } from '../durations.ts'
import { BadRequestError } from '../errors.ts'
import { clusterEventCodec, type EventType, eventTypes } from '../event-codec.ts'
import { integerParameter, listParameter } from '../query.ts'
import type { StoringCopies } from '../types.ts'
import { eventsOf, nothing, objectOf, route, streamOf } from './declare.ts'
import { localQuery, nameParams, peerParams } from './parameters.ts'
import { allowLossFlag, type PeerRemoveQuery } from './peers.ts'
import { type Parameter, queryChoice, queryFlag, queryOf, queryText, wordOf } from './query-of.ts'

export interface JoinQuery {
  /** The host names, IP addresses or multiaddresses to join. At least one is required. */
  readonly addresses: readonly string[]
  /** Whether the addresses belong to servers of other datacenters. */
  readonly wan: boolean
}
const joinQuery = queryOf<JoinQuery>({
  addresses: {
    name: 'addresses',
    type: 'string',
    read: (query) => {
      const addresses = listParameter(query, 'addresses', 'error decoding address', (text) => text)
      if (addresses.length > 64)
        throw new BadRequestError(`parameter addresses invalid: ${addresses.length} are too many`)
      return addresses
    },
    write: (addresses) => addresses.join(',')
  },
  wan: queryFlag('wan')
})

export interface MembersQuery {
  /** Whether to list the servers of all datacenters (the wide-area pool) instead of the local nodes. */
  readonly wan: boolean
}
const membersQuery = queryOf<MembersQuery>({ wan: queryFlag('wan') })

export interface InviteQuery {
  /** How long the invitation is valid. */
  readonly expireInMs: number
}
const expireInMs = queryText(
  'expire-in',
  'expire-in cannot be parsed',
  (text) => parseDuration(text || '15m'),
  (ms) => `${ms}ms`
)
const inviteQuery = queryOf<InviteQuery>({ expireInMs })

export interface AdmitQuery {
  /** Set this to admit the peer only as a storing member. If undefined, the peer may join as a server or a client. */
  readonly storing: StoringCopies | undefined
}
const storing: Parameter<StoringCopies | undefined> = {
  name: 'storing',
  type: 'string',
  read: (query) => {
    const text = query.get('storing') ?? undefined
    if (text === undefined || text === 'counted' || text === 'uncounted') return text
    throw new BadRequestError(`parameter storing invalid: ${JSON.stringify(text)} is neither counted nor uncounted`)
  },
  write: (value) => value
}
const admitQuery = queryOf<AdmitQuery>({ storing })

export interface InviteStoringQuery extends InviteQuery {
  readonly storing: StoringCopies
}
const inviteStoringQuery = queryOf<InviteStoringQuery>({
  expireInMs,
  storing: { ...storing, read: (query) => storing.read(query) ?? 'uncounted' }
})

export interface ForceLeaveQuery extends PeerRemoveQuery {
  /** Also remove the node from the list. */
  readonly prune: boolean
}
const forceLeaveQuery = queryOf<ForceLeaveQuery>({ prune: queryFlag('prune'), allowLoss: allowLossFlag })

export const logLevels = ['debug', 'info', 'warn', 'error'] as const
export interface LogQuery {
  /** Lines below this level are omitted. */
  readonly level: (typeof logLevels)[number]
}
const logQuery = queryOf<LogQuery>({ level: queryChoice('level', logLevels, 'info') })

export interface EventsQuery {
  /** The types of events to send, or undefined for all types. `restored` events are always sent. */
  readonly types: ReadonlySet<EventType> | undefined
  /**
   * The log index after which to resume the changes of the pinset. It comes from the `id` of an earlier event. If
   * undefined, only new changes are sent.
   */
  readonly after: number | undefined
}
const eventsQuery = queryOf<EventsQuery>({
  types: {
    name: 'types',
    type: 'string',
    read: (query) => {
      const names = listParameter(query, 'types', 'parameter types invalid', (text) => wordOf(eventTypes, text))
      return names.length === 0 ? undefined : new Set(names as EventType[])
    },
    write: (types) => types && [...types].join(',')
  },
  after: {
    name: 'after',
    type: 'string',
    read: (query) => {
      const after = integerParameter(query, 'after', -1)
      if (after < -1) throw new BadRequestError(`parameter after invalid: ${after} is below 0`)
      return after === -1 ? undefined : after
    },
    write: (after) => after?.toString()
  }
})

export const agentRoutes = {
  agent: route('GET', '/agent', {
    role: 'read',
    answer: objectOf(agentInfoCodec),
    meaning:
      'Returns the name, role and cluster ID of this node. If the node is not in a cluster yet, the response says what it is waiting for.'
  }),
  members: route('GET', '/agent/members', {
    role: 'read',
    query: membersQuery,
    answer: streamOf(groupMemberCodec),
    meaning:
      'Lists all servers and clients of this datacenter, including nodes that have left or failed. With `wan=true`, it lists the servers of all datacenters instead.'
  }),
  join: route('POST', '/agent/join', {
    role: 'admin',
    query: joinQuery,
    answer: objectOf(joinOutcomeCodec),
    meaning:
      'Connects this node to the nodes at `addresses`, and through them to all nodes that they know. Set `wan=true` if the addresses belong to servers of other datacenters.'
  }),
  datacenters: route('GET', '/datacenters', {
    role: 'read',
    answer: streamOf(datacenterCodec),
    meaning: 'Lists the known datacenters, nearest first.'
  }),
  healthReachability: route('GET', '/health/reachability', {
    isInternal: true,
    role: 'read',
    answer: streamOf(serverReachCodec),
    meaning: 'Contacts the servers of all datacenters, and reports for each server whether this peer could reach it.'
  }),
  healthChecks: route('GET', '/health/checks', {
    isInternal: true,
    role: 'read',
    query: localQuery,
    answer: streamOf(nodeCheckCodec),
    meaning:
      'Makes the nodes test their ports by opening new connections to each other. For each node, the response lists the ports that the node can reach. It also lists stalled pins, which a node is fetching without receiving any blocks. The test takes up to 16 seconds.'
  }),
  leave: route('POST', '/agent/leave', {
    role: 'admin',
    answer: nothing,
    meaning: 'Removes this node from the cluster permanently, and stops its process.'
  }),
  forceLeave: route('POST', '/agent/force-leave/:name', {
    role: 'admin',
    params: nameParams,
    query: forceLeaveQuery,
    answer: nothing,
    meaning:
      'Permanently removes the failed node with this name from the cluster. A node that may have the only copy of content needs `allow-loss=true`.'
  }),
  invite: route('POST', '/agent/invite', {
    role: 'admin',
    query: inviteQuery,
    answer: objectOf(invitationCodec),
    meaning:
      'Creates an invitation: a token with which one new machine [can join the cluster](../secure/cluster.md#invite-a-machine). The invitation expires after `expire-in`, by default 15 minutes.'
  }),
  inviteStoring: route('POST', '/agent/invite/store-only', {
    role: 'admin',
    query: inviteStoringQuery,
    answer: objectOf(invitationCodec),
    meaning:
      'Creates an invitation for a [storing member](../secure/storing-members.md), which stores copies but may change nothing. Creating the first such invitation permanently makes the cluster invitation-only: the cluster secret alone is no longer enough to join.'
  }),
  admit: route('POST', '/agent/admit/:peer', {
    role: 'admin',
    params: peerParams,
    query: admitQuery,
    answer: nothing,
    meaning:
      'Allows the peer with this ID to join a cluster that [admits peers only by invitation](../secure/storing-members.md). The peer must already have the cluster secret.'
  }),
  log: route('GET', '/agent/log', {
    role: 'admin',
    query: logQuery,
    answer: streamOf(logLineCodec),
    meaning: 'Streams the log lines of this node as they are written.'
  }),
  reload: route('POST', '/agent/reload', {
    role: 'admin',
    answer: objectOf(reloadOutcomeCodec),
    meaning: 'Reloads the configuration of this node, and lists the keys that have changed.'
  }),
  events: route('GET', '/events', {
    role: 'read',
    ownerRole: 'read',
    query: eventsQuery,
    answer: eventsOf(clusterEventCodec),
    meaning: 'Streams events, such as new pins and changes of the leader.'
  })
}
