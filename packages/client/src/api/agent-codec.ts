/**
 * The JSON of the group of nodes: its members, joining, and how a node started. IPFS Cluster's API does not have these routes. `members`, `join`,
 * `info`, `monitor` and `reload` of the command line read it.
 */

import { parsePeerId } from './identifiers.ts'
import {
  type Codec,
  DecodeError,
  mapToJson,
  omitEmpty,
  readBoolean,
  readInteger,
  readList,
  readMap,
  readObject,
  readRequired,
  readString,
  readStrings
} from './json.ts'
import type { MultiaddrString, PeerIdString, StoringCopies } from './types.ts'

/** One node of the group, as the answering node knows it. */
export interface GroupMember {
  readonly name: string
  readonly id: PeerIdString
  /** Host and port, such as `172.20.20.10:9096`. Empty if the node does not announce an address. */
  readonly address: string
  readonly addresses: readonly MultiaddrString[]
  readonly status: 'alive' | 'left' | 'failed'
  readonly role: 'server' | 'client'
  /** The version of its program. */
  readonly build: string
  /** The version of the protocol by which the nodes find each other. */
  readonly protocol: string
  readonly datacenter: string
  readonly tags: Readonly<Record<string, string>>
  /** Set for a client that only stores. */
  readonly storing?: StoringCopies
}

export interface JoinOutcome {
  /** The number of addresses through which the group was reached. */
  readonly joined: number
  readonly errors: readonly { readonly address: string; readonly error: string }[]
}

/** A datacenter, as the answering node knows it. */
export interface DatacenterInfo {
  readonly name: string
  /** Whether one of its servers answers. */
  readonly reachable: boolean
  /** The number of its servers that are alive. */
  readonly servers: number
  /** To its nearest server and back; 0 for the datacenter of the answering node. Undefined if not measured. */
  readonly roundTripMs: number | undefined
}

/** Whether a server can send requests to another server in the wide-area pool. */
export interface ServerReach {
  /** `NODE.DATACENTER` */
  readonly name: string
  readonly datacenter: string
  /** Host and port. */
  readonly address: string
  /** From the request to the answer. Undefined if there was none. */
  readonly roundTripMs: number | undefined
  /** Why there was no answer; empty if there was one. */
  readonly error: string
}

/** Describes a node and its start. */
export interface AgentInfo {
  readonly id: PeerIdString
  readonly name: string
  readonly role: 'server' | 'client'
  readonly datacenter: string
  /** The ID of the cluster. Empty while the node belongs to none. */
  readonly clusterId: string
  /** How the node becomes part of a cluster: `auto`, `wait`, `single` or `expect`. */
  readonly bootstrapMode: string
  /** What the node waits for, or why it cannot form a cluster. Empty if it belongs to a cluster. */
  readonly waitingFor: string
  /** Why the addresses of `retry_join` do not answer, while this node has found no other node, or with `wan` no other datacenter. */
  readonly joinErrors?: readonly { readonly address: string; readonly error: string; readonly wan: boolean }[]
  /** Set if other machines can write through an API of this node without credentials: which APIs, and how to close them. */
  readonly openApis?: { readonly message: string; readonly advice: string }
  /** The number of members by status, including this node. */
  readonly members: number
  readonly failed: number
  readonly left: number
}

export interface LogLine {
  readonly line: string
}

export interface ReloadOutcome {
  /** Keys whose new value is active. */
  readonly applied: readonly string[]
  /** Keys whose new value becomes active after a restart. */
  readonly needRestart: readonly string[]
}

const text = (value: string): string => value

function readWord<T extends string>(value: string, at: string, words: readonly T[]): T {
  const word = words.find((known) => known === value)
  if (word === undefined) throw new DecodeError(at, `expected one of ${words.join(', ')}`)
  return word
}

const roles = ['server', 'client'] as const

export const groupMemberCodec: Codec<GroupMember> = {
  encode: (member) => ({
    name: member.name,
    id: member.id,
    address: member.address,
    addresses: [...member.addresses],
    status: member.status,
    role: member.role,
    build: member.build,
    protocol: member.protocol,
    datacenter: member.datacenter,
    tags: mapToJson(member.tags, text),
    ...(member.storing && { storing: member.storing })
  }),
  decode: (value) => {
    const at = 'member'
    const json = readObject(value, at)
    return {
      name: readString(json, 'name', at),
      id: readRequired(json, 'id', at, parsePeerId),
      address: readString(json, 'address', at),
      addresses: readStrings(json, 'addresses', at, text),
      status: readWord(readString(json, 'status', at), `${at}.status`, ['alive', 'left', 'failed']),
      role: readWord(readString(json, 'role', at), `${at}.role`, roles),
      build: readString(json, 'build', at),
      protocol: readString(json, 'protocol', at),
      datacenter: readString(json, 'datacenter', at),
      tags: readMap(json, 'tags', at, (tag, place) => readString({ tag }, 'tag', place)),
      ...(json.storing !== undefined && {
        storing: readWord(readString(json, 'storing', at), `${at}.storing`, ['counted', 'uncounted'] as const)
      })
    }
  }
}

export const joinOutcomeCodec: Codec<JoinOutcome> = {
  encode: ({ joined, errors }) => ({ joined, errors: errors.map(({ address, error }) => ({ address, error })) }),
  decode: (value) => {
    const at = 'join'
    const json = readObject(value, at)
    return {
      joined: readInteger(json, 'joined', at),
      errors: readList(json, 'errors', at, (item) => {
        const error = readObject(item, `${at}.errors`)
        return { address: readString(error, 'address', at), error: readString(error, 'error', at) }
      })
    }
  }
}

export const agentInfoCodec: Codec<AgentInfo> = {
  encode: (info) => ({
    id: info.id,
    name: info.name,
    role: info.role,
    datacenter: info.datacenter,
    cluster_id: omitEmpty(info.clusterId),
    bootstrap_mode: info.bootstrapMode,
    waiting_for: omitEmpty(info.waitingFor),
    ...(info.joinErrors && { join_errors: info.joinErrors }),
    ...(info.openApis && { open_apis: info.openApis }),
    members: info.members,
    failed: info.failed,
    left: info.left
  }),
  decode: (value) => {
    const at = 'agent'
    const json = readObject(value, at)
    const open = json.open_apis === undefined ? undefined : readObject(json.open_apis, `${at}.open_apis`)
    return {
      id: readRequired(json, 'id', at, parsePeerId),
      name: readString(json, 'name', at),
      role: readWord(readString(json, 'role', at), `${at}.role`, roles),
      datacenter: readString(json, 'datacenter', at),
      clusterId: readString(json, 'cluster_id', at),
      bootstrapMode: readString(json, 'bootstrap_mode', at),
      waitingFor: readString(json, 'waiting_for', at),
      ...(json.join_errors !== undefined && {
        joinErrors: readList(json, 'join_errors', at, (item) => {
          const failure = readObject(item, `${at}.join_errors`)
          return {
            address: readString(failure, 'address', at),
            error: readString(failure, 'error', at),
            wan: readBoolean(failure, 'wan', at)
          }
        })
      }),
      ...(open && { openApis: { message: readString(open, 'message', at), advice: readString(open, 'advice', at) } }),
      members: readInteger(json, 'members', at),
      failed: readInteger(json, 'failed', at),
      left: readInteger(json, 'left', at)
    }
  }
}

export const datacenterCodec: Codec<DatacenterInfo> = {
  encode: ({ name, reachable, servers, roundTripMs }) => ({
    name,
    reachable,
    servers,
    ...(roundTripMs === undefined ? {} : { round_trip_ms: roundTripMs })
  }),
  decode: (value) => {
    const at = 'datacenter'
    const json = readObject(value, at)
    return {
      name: readString(json, 'name', at),
      reachable: readBoolean(json, 'reachable', at),
      servers: readInteger(json, 'servers', at),
      roundTripMs: json.round_trip_ms === undefined ? undefined : readInteger(json, 'round_trip_ms', at)
    }
  }
}

export const serverReachCodec: Codec<ServerReach> = {
  encode: ({ name, datacenter, address, roundTripMs, error }) => ({
    name,
    datacenter,
    address,
    ...(roundTripMs === undefined ? {} : { round_trip_ms: roundTripMs }),
    error: omitEmpty(error)
  }),
  decode: (value) => {
    const at = 'server'
    const json = readObject(value, at)
    return {
      name: readString(json, 'name', at),
      datacenter: readString(json, 'datacenter', at),
      address: readString(json, 'address', at),
      roundTripMs: json.round_trip_ms === undefined ? undefined : readInteger(json, 'round_trip_ms', at),
      error: readString(json, 'error', at)
    }
  }
}

export const logLineCodec: Codec<LogLine> = {
  encode: ({ line }) => ({ line }),
  decode: (value) => ({ line: readString(readObject(value, 'log'), 'line', 'log') })
}

export const reloadOutcomeCodec: Codec<ReloadOutcome> = {
  encode: ({ applied, needRestart }) => ({ applied, need_restart: needRestart }),
  decode: (value) => {
    const json = readObject(value, 'reload')
    return {
      applied: readStrings(json, 'applied', 'reload', text),
      needRestart: readStrings(json, 'need_restart', 'reload', text)
    }
  }
}
