import type { Codec } from './json.ts'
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
  /** The version of its program. */
  build: s.text,
  /** The version of the protocol by which the nodes find each other. */
  protocol: s.text,
  datacenter: s.text,
  tags: s.map(s.text),
  /** Set for a client that only stores. */
  storing: s.optional(s.oneOf<StoringCopies>(['counted', 'uncounted']))
}
/** One node of the group, as the answering node knows it. */
export interface GroupMember extends s.Shape<typeof groupMember> {}
export const groupMemberCodec: Codec<GroupMember> = s.object('member', groupMember)

const joinOutcome = {
  /** The number of addresses through which the group was reached. */
  joined: s.integer,
  errors: s.list(s.object('join.errors', { address: s.text, error: s.text }))
}
export interface JoinOutcome extends s.Shape<typeof joinOutcome> {}
export const joinOutcomeCodec: Codec<JoinOutcome> = s.object('join', joinOutcome)

const datacenterInfo = {
  name: s.text,
  /** Whether one of its servers answers. */
  reachable: s.boolean,
  /** The number of its servers that are alive. */
  servers: s.integer,
  /** To its nearest server and back; 0 for the datacenter of the answering node. Undefined if not measured. */
  roundTripMs: s.orUndefined(s.integer)
}
/** A datacenter, as the answering node knows it. */
export interface DatacenterInfo extends s.Shape<typeof datacenterInfo> {}
export const datacenterCodec: Codec<DatacenterInfo> = s.object('datacenter', datacenterInfo)

const serverReach = {
  /** `NODE.DATACENTER` */
  name: s.text,
  datacenter: s.text,
  /** Host and port. */
  address: s.text,
  /** From the request to the answer. Undefined if there was none. */
  roundTripMs: s.orUndefined(s.integer),
  /** Why there was no answer; empty if there was one. */
  error: s.omitEmpty(s.text)
}
/** Whether a server can send requests to another server in the wide-area pool. */
export interface ServerReach extends s.Shape<typeof serverReach> {}
export const serverReachCodec: Codec<ServerReach> = s.object('server', serverReach)

const agentInfo = {
  id: s.peerId,
  name: s.text,
  role,
  datacenter: s.text,
  /** The ID of the cluster. Empty while the node belongs to none. */
  clusterId: s.omitEmpty(s.text),
  /** How the node becomes part of a cluster: `auto`, `wait`, `single` or `expect`. */
  bootstrapMode: s.text,
  /** What the node waits for, or why it cannot form a cluster. Empty if it belongs to a cluster. */
  waitingFor: s.omitEmpty(s.text),
  /** Why the addresses of `retry_join` do not answer, while this node has found no other node, or with `wan` no other datacenter. */
  joinErrors: s.optional(s.list(s.object('agent.join_errors', { address: s.text, error: s.text, wan: s.boolean }))),
  /** Set if other machines can write through an API of this node without credentials: which APIs, and how to close them. */
  openApis: s.optional(s.object('agent.open_apis', { message: s.text, advice: s.text })),
  /** The sections of the APIs in which a caller without credentials sees or changes the pins of all owners. */
  anonymousApis: s.optional(s.strings()),
  /** The number of members by status, including this node. */
  members: s.integer,
  failed: s.integer,
  left: s.integer
}
/** Describes a node and its start. */
export interface AgentInfo extends s.Shape<typeof agentInfo> {}
export const agentInfoCodec: Codec<AgentInfo> = s.object('agent', agentInfo)

const logLine = { line: s.text }
export interface LogLine extends s.Shape<typeof logLine> {}
export const logLineCodec: Codec<LogLine> = s.object('log', logLine)

const reloadOutcome = {
  /** Keys whose new value is active. */
  applied: s.strings(),
  /** Keys whose new value becomes active after a restart. */
  needRestart: s.strings()
}
export interface ReloadOutcome extends s.Shape<typeof reloadOutcome> {}
export const reloadOutcomeCodec: Codec<ReloadOutcome> = s.object('reload', reloadOutcome)
