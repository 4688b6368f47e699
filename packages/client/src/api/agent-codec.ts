/** The JSON formats that describe this node, the other nodes that gossip knows, and the datacenters. */

import type { Codec } from './json.ts'
import type { NoPrivate } from './privacy.ts'
import * as s from './shape.ts'
import type { StoringCopies } from './types.ts'

const role = s.oneOf(['server', 'client'])

const groupMember = {
  name: s.text,
  id: s.peerId,
  /** Host and port, such as `172.20.20.10:9096`. Empty if the node does not announce an address. */
  address: s.text,
  addresses: s.strings(),
  status: s.oneOf(['alive', 'left', 'failed']),
  role,
  /** The version of the software that the node runs. */
  build: s.text,
  /** The version of the protocol by which the nodes find each other. */
  protocol: s.text,
  datacenter: s.text,
  tags: s.map(s.text),
  /** Set only for a storing member. It says whether the member's copies count towards a pin's minimum. */
  storing: s.optional(s.oneOf<StoringCopies>(['counted', 'uncounted'])),
  /** Set only for a member that gets no private content, and says why. */
  noPrivate: s.optional(s.oneOf<NoPrivate>(['kubo', 'storing', 'old-release'])),
  /** Set only for a member whose pins are being moved, or have been moved, to other peers. */
  draining: s.optional(s.boolean)
}
/** One node that gossip knows, as seen by the responding node. */
export interface GroupMember extends s.Shape<typeof groupMember> {}
export const groupMemberCodec: Codec<GroupMember> = s.object('member', groupMember)

const joinOutcome = {
  /** Number of the given addresses through which the join succeeded. */
  joined: s.integer,
  errors: s.list(s.object('join.errors', { address: s.text, error: s.text }))
}
export interface JoinOutcome extends s.Shape<typeof joinOutcome> {}
export const joinOutcomeCodec: Codec<JoinOutcome> = s.object('join', joinOutcome)

const datacenterInfo = {
  name: s.text,
  /** Whether at least one server of the datacenter responds. */
  reachable: s.boolean,
  /** Number of servers in the datacenter that are alive. */
  servers: s.integer,
  /**
   * The round-trip time to the datacenter's nearest server. It is 0 for the responding node's own datacenter, and
   * undefined if it has not been measured.
   */
  roundTripMs: s.orUndefined(s.integer)
}
/** A datacenter, as seen by the responding node. */
export interface DatacenterInfo extends s.Shape<typeof datacenterInfo> {}
export const datacenterCodec: Codec<DatacenterInfo> = s.object('datacenter', datacenterInfo)

const serverReach = {
  /** The server's name, in the form `NODE.DATACENTER`. */
  name: s.text,
  datacenter: s.text,
  /** Host and port. */
  address: s.text,
  /** The round-trip time of the test request. Undefined if the server did not respond. */
  roundTripMs: s.orUndefined(s.integer),
  /** Why the server did not respond. Empty if it responded. */
  error: s.omitEmpty(s.text)
}
/**
 * The result of a test request from one server to another in the wide-area pool, which consists of the servers of all
 * datacenters.
 */
export interface ServerReach extends s.Shape<typeof serverReach> {}
export const serverReachCodec: Codec<ServerReach> = s.object('server', serverReach)

const agentInfo = {
  id: s.peerId,
  name: s.text,
  role,
  datacenter: s.text,
  /** The ID of the cluster. Empty if the node does not belong to a cluster yet. */
  clusterId: s.omitEmpty(s.text),
  /** How the node becomes part of a cluster: `auto`, `wait`, `single` or `expect`. */
  bootstrapMode: s.text,
  /** What the node waits for, or why it cannot form a cluster. Empty if it belongs to a cluster. */
  waitingFor: s.omitEmpty(s.text),
  /**
   * The errors for the `retry_join` addresses that do not respond. They are reported only while this node has found no
   * other node. Entries with `wan` are reported while it has found no other datacenter.
   */
  joinErrors: s.optional(s.list(s.object('agent.join_errors', { address: s.text, error: s.text, wan: s.boolean }))),
  /**
   * A warning that is set if other machines can write through an API of this node without credentials. `message` names
   * the APIs, and `advice` says how to secure them.
   */
  openApis: s.optional(s.object('agent.open_apis', { message: s.text, advice: s.text })),
  /**
   * The configuration sections of the APIs through which a caller without credentials can see or change the pins of all
   * owners.
   */
  anonymousApis: s.optional(s.strings()),
  /** Number of members, including this node. `failed` and `left` count the members with those statuses. */
  members: s.integer,
  failed: s.integer,
  left: s.integer
}
/** Describes a node and its progress in forming or joining a cluster. */
export interface AgentInfo extends s.Shape<typeof agentInfo> {}
export const agentInfoCodec: Codec<AgentInfo> = s.object('agent', agentInfo)

const logLine = { line: s.text }
export interface LogLine extends s.Shape<typeof logLine> {}
export const logLineCodec: Codec<LogLine> = s.object('log', logLine)

const reloadOutcome = {
  /** The changed configuration keys whose new value is already in effect. */
  applied: s.strings(),
  /** The changed configuration keys whose new value takes effect only after a restart. */
  needRestart: s.strings()
}
export interface ReloadOutcome extends s.Shape<typeof reloadOutcome> {}
export const reloadOutcomeCodec: Codec<ReloadOutcome> = s.object('reload', reloadOutcome)
