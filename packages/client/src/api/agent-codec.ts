import type { Codec } from './json.ts'
import {
  boolean,
  integer,
  list,
  map,
  object,
  omitEmpty,
  oneOf,
  optional,
  orUndefined,
  peerId,
  type Shape,
  strings,
  text
} from './shape.ts'
import type { StoringCopies } from './types.ts'

const role = oneOf(['server', 'client'])

const groupMember = {
  name: text,
  id: peerId,
  /** Host and port, such as `172.20.20.10:9096`. Empty if the node does not announce an address. */
  address: text,
  addresses: strings(),
  status: oneOf(['alive', 'left', 'failed']),
  role,
  /** The version of its program. */
  build: text,
  /** The version of the protocol by which the nodes find each other. */
  protocol: text,
  datacenter: text,
  tags: map(text),
  /** Set for a client that only stores. */
  storing: optional(oneOf<StoringCopies>(['counted', 'uncounted']))
}
/** One node of the group, as the answering node knows it. */
export interface GroupMember extends Shape<typeof groupMember> {}
export const groupMemberCodec: Codec<GroupMember> = object('member', groupMember)

const joinOutcome = {
  /** The number of addresses through which the group was reached. */
  joined: integer,
  errors: list(object('join.errors', { address: text, error: text }))
}
export interface JoinOutcome extends Shape<typeof joinOutcome> {}
export const joinOutcomeCodec: Codec<JoinOutcome> = object('join', joinOutcome)

const datacenterInfo = {
  name: text,
  /** Whether one of its servers answers. */
  reachable: boolean,
  /** The number of its servers that are alive. */
  servers: integer,
  /** To its nearest server and back; 0 for the datacenter of the answering node. Undefined if not measured. */
  roundTripMs: orUndefined(integer)
}
/** A datacenter, as the answering node knows it. */
export interface DatacenterInfo extends Shape<typeof datacenterInfo> {}
export const datacenterCodec: Codec<DatacenterInfo> = object('datacenter', datacenterInfo)

const serverReach = {
  /** `NODE.DATACENTER` */
  name: text,
  datacenter: text,
  /** Host and port. */
  address: text,
  /** From the request to the answer. Undefined if there was none. */
  roundTripMs: orUndefined(integer),
  /** Why there was no answer; empty if there was one. */
  error: omitEmpty(text)
}
/** Whether a server can send requests to another server in the wide-area pool. */
export interface ServerReach extends Shape<typeof serverReach> {}
export const serverReachCodec: Codec<ServerReach> = object('server', serverReach)

const agentInfo = {
  id: peerId,
  name: text,
  role,
  datacenter: text,
  /** The ID of the cluster. Empty while the node belongs to none. */
  clusterId: omitEmpty(text),
  /** How the node becomes part of a cluster: `auto`, `wait`, `single` or `expect`. */
  bootstrapMode: text,
  /** What the node waits for, or why it cannot form a cluster. Empty if it belongs to a cluster. */
  waitingFor: omitEmpty(text),
  /** Why the addresses of `retry_join` do not answer, while this node has found no other node, or with `wan` no other datacenter. */
  joinErrors: optional(list(object('agent.join_errors', { address: text, error: text, wan: boolean }))),
  /** Set if other machines can write through an API of this node without credentials: which APIs, and how to close them. */
  openApis: optional(object('agent.open_apis', { message: text, advice: text })),
  /** The number of members by status, including this node. */
  members: integer,
  failed: integer,
  left: integer
}
/** Describes a node and its start. */
export interface AgentInfo extends Shape<typeof agentInfo> {}
export const agentInfoCodec: Codec<AgentInfo> = object('agent', agentInfo)

const logLine = { line: text }
export interface LogLine extends Shape<typeof logLine> {}
export const logLineCodec: Codec<LogLine> = object('log', logLine)

const reloadOutcome = {
  /** Keys whose new value is active. */
  applied: strings(),
  /** Keys whose new value becomes active after a restart. */
  needRestart: strings()
}
export interface ReloadOutcome extends Shape<typeof reloadOutcome> {}
export const reloadOutcomeCodec: Codec<ReloadOutcome> = object('reload', reloadOutcome)
