/**
 * The JSON of what peers measure and report about each other: metrics, alerts, traffic, and the graph of connections. The format is that of IPFS
 * Cluster.
 *
 * @see https://ipfscluster.io/documentation/reference/api/
 */

import { parsePeerId } from './identifiers.ts'
import {
  type Codec,
  DecodeError,
  type JsonObject,
  type JsonValue,
  mapToJson,
  readBoolean,
  readInteger,
  readMap,
  readObject,
  readRequired,
  readString,
  readStrings
} from './json.ts'
import { formatTime, parseTime } from './times.ts'
import type { PeerIdString } from './types.ts'

/** A value that a peer measured on itself. */
export interface PeerMetric {
  readonly name: string
  readonly peer: PeerIdString
  readonly value: string
  /** When peers are chosen by this metric, higher weights are better. */
  readonly weight: number
  /** Peers with the same value form a group, and the copies of a pin are distributed over the groups. */
  readonly partitionable: boolean
  readonly valid: boolean
  /** Milliseconds since the Unix epoch, by the clock of the answering peer. This applies to all times in this file. */
  readonly receivedAtMs: number
  readonly expireAtMs: number
}

/** A current problem. `name` is its subject, and `value` explains it. */
export interface Alert extends PeerMetric {
  readonly triggeredAtMs: number
}

/** The progress of draining a peer. It is complete when `allocated` and `kept` are 0. */
export interface DrainProgress {
  /** Pins that are still allocated to the peer. */
  readonly allocated: number
  /** Copies that the peer keeps until those at other peers are confirmed. */
  readonly kept: number
  /** The pins of which only this peer has a copy, and which no other peer can take. */
  readonly stuck: number
  /** Removed pins whose content `cluster.keep_removed` keeps, and no other peer has yet. They are part of `kept`. Missing if there are none. */
  readonly removed?: number
}

/** The storage of a peer's IPFS node. */
export interface DiskUse {
  readonly peer: PeerIdString
  readonly usedBytes: number
  /** The space that the node may use. */
  readonly totalBytes: number
}

export const rebalanceSteps = ['collecting', 'moving', 'confirming', 'done'] as const

/** The progress of a rebalance. */
export interface RebalanceProgress {
  /**
   * The current step: deleting blocks that no pin needs, moving pins, waiting until the new copies are confirmed and the old ones removed, or done.
   */
  readonly step: (typeof rebalanceSteps)[number]
  readonly movedPins: number
  readonly movedBytes: number
  /** Copies that are kept until the copies on other peers are confirmed. */
  readonly keptCopies: number
  /** The last measured values. */
  readonly disks: readonly DiskUse[]
}

/** The total number of bytes, and the recent number of bytes per second. */
export interface Bandwidth {
  readonly totalIn: number
  readonly totalOut: number
  readonly rateIn: number
  readonly rateOut: number
}

export type BandwidthByProtocol = Readonly<Record<string, Bandwidth>>

/** The connections of each peer, as it reports them. */
export interface ConnectGraph {
  /** The answering peer. */
  readonly clusterId: PeerIdString
  readonly peernames: Readonly<Record<PeerIdString, string>>
  /** The peers to which each peer is connected. Empty for a peer that does not answer. */
  readonly clusterLinks: Readonly<Record<PeerIdString, readonly PeerIdString[]>>
  readonly trustLinks: Readonly<Record<PeerIdString, boolean>>
  /** The IPFS node of each peer, if it is known. */
  readonly clusterToIpfs: Readonly<Record<PeerIdString, PeerIdString>>
  /** The IPFS nodes to which each IPFS node is connected. */
  readonly ipfsLinks: Readonly<Record<PeerIdString, readonly PeerIdString[]>>
}

/** Unix time in nanoseconds. A bigint, because a number would not be exact. */
const nanoseconds = (ms: number): bigint => BigInt(Math.round(ms)) * 1_000_000n

function readNumber(json: JsonObject, key: string, at: string): number {
  const value = json[key] ?? 0
  if (typeof value === 'number') return value
  throw new DecodeError(`${at}.${key}`, `expected a number, got a ${typeof value}`)
}

const encodeMetric = (metric: PeerMetric): Record<string, JsonValue> => ({
  name: metric.name,
  peer: metric.peer,
  value: metric.value,
  expire: nanoseconds(metric.expireAtMs),
  valid: metric.valid,
  weight: metric.weight,
  partitionable: metric.partitionable,
  received_at: nanoseconds(metric.receivedAtMs)
})

function decodeMetric(json: JsonObject, at: string): PeerMetric {
  return {
    name: readString(json, 'name', at),
    peer: readRequired(json, 'peer', at, parsePeerId),
    value: readString(json, 'value', at),
    weight: readNumber(json, 'weight', at),
    partitionable: readBoolean(json, 'partitionable', at),
    valid: readBoolean(json, 'valid', at),
    receivedAtMs: readNumber(json, 'received_at', at) / 1e6,
    expireAtMs: readNumber(json, 'expire', at) / 1e6
  }
}

/** A list as one JSON array. */
function arrayCodec<T>(codec: Codec<T>, at: string): Codec<readonly T[]> {
  return {
    encode: (items) => items.map(codec.encode),
    decode: (value) => {
      if (Array.isArray(value ?? [])) return ((value ?? []) as unknown[]).map(codec.decode)
      throw new DecodeError(at, 'expected an array')
    }
  }
}

export const peerMetricCodec: Codec<PeerMetric> = {
  encode: encodeMetric,
  decode: (value) => decodeMetric(readObject(value, 'metric'), 'metric')
}
export const peerMetricsCodec = arrayCodec(peerMetricCodec, 'metrics')

export const metricNamesCodec: Codec<readonly string[]> = {
  encode: (names) => names,
  decode: (value) => readStrings({ names: value }, 'names', 'metrics', (name) => name)
}

export const alertCodec: Codec<Alert> = {
  encode: (alert) => ({ ...encodeMetric(alert), triggered_at: formatTime(alert.triggeredAtMs) }),
  decode: (value) => {
    const json = readObject(value, 'alert')
    const triggeredAtMs = parseTime(readString(json, 'triggered_at', 'alert')) ?? 0
    return { ...decodeMetric(json, 'alert'), triggeredAtMs }
  }
}
export const alertsCodec = arrayCodec(alertCodec, 'alerts')

export interface Ready {
  readonly ready: true
}

export const readyCodec: Codec<Ready> = { encode: () => ({ ready: true }), decode: () => ({ ready: true }) }

export const drainProgressCodec: Codec<DrainProgress> = {
  encode: ({ allocated, kept, stuck, removed = 0 }) => ({ allocated, kept, stuck, ...(removed > 0 && { removed }) }),
  decode: (value) => {
    const json = readObject(value, 'drain')
    const count = (key: string): number => readInteger(json, key, 'drain')
    const removed = json.removed === undefined ? {} : { removed: count('removed') }
    return { allocated: count('allocated'), kept: count('kept'), stuck: count('stuck'), ...removed }
  }
}

export const rebalanceProgressCodec: Codec<RebalanceProgress> = {
  encode: ({ step, movedPins, movedBytes, keptCopies, disks }) => ({
    step,
    moved_pins: movedPins,
    moved_bytes: movedBytes,
    kept_copies: keptCopies,
    disks: disks.map(({ peer, usedBytes, totalBytes }) => ({ peer, used_bytes: usedBytes, total_bytes: totalBytes }))
  }),
  decode: (value) => {
    const at = 'rebalance'
    const json = readObject(value, at)
    const step = rebalanceSteps.find((known) => known === json.step)
    if (step === undefined) throw new DecodeError(`${at}.step`, `expected one of ${rebalanceSteps.join(', ')}`)
    if (!Array.isArray(json.disks)) throw new DecodeError(`${at}.disks`, 'expected an array')
    return {
      step,
      movedPins: readInteger(json, 'moved_pins', at),
      movedBytes: readInteger(json, 'moved_bytes', at),
      keptCopies: readInteger(json, 'kept_copies', at),
      disks: json.disks.map((item) => {
        const disk = readObject(item, `${at}.disks`)
        return {
          peer: readRequired(disk, 'peer', `${at}.disks`, parsePeerId),
          usedBytes: readInteger(disk, 'used_bytes', `${at}.disks`),
          totalBytes: readInteger(disk, 'total_bytes', `${at}.disks`)
        }
      })
    }
  }
}

export const bandwidthCodec: Codec<BandwidthByProtocol> = {
  encode: (byProtocol) =>
    mapToJson(byProtocol, ({ totalIn, totalOut, rateIn, rateOut }) => ({
      total_in: totalIn,
      total_out: totalOut,
      rate_in: rateIn,
      rate_out: rateOut
    })),
  decode: (value) =>
    readMap({ bandwidth: value }, 'bandwidth', 'answer', (item, protocol) => {
      const at = `bandwidth.${protocol}`
      const json = readObject(item, at)
      return {
        totalIn: readNumber(json, 'total_in', at),
        totalOut: readNumber(json, 'total_out', at),
        rateIn: readNumber(json, 'rate_in', at),
        rateOut: readNumber(json, 'rate_out', at)
      }
    })
}

const linksToJson = (links: ConnectGraph['clusterLinks']): JsonValue => mapToJson(links, (peers) => peers)

export const connectGraphCodec: Codec<ConnectGraph> = {
  encode: (graph) => ({
    cluster_id: graph.clusterId,
    id_to_peername: mapToJson(graph.peernames, (name) => name),
    ipfs_links: linksToJson(graph.ipfsLinks),
    cluster_links: linksToJson(graph.clusterLinks),
    cluster_trust_links: mapToJson(graph.trustLinks, (trusted) => trusted),
    cluster_to_ipfs: mapToJson(graph.clusterToIpfs, (id) => id)
  }),
  decode: (value) => {
    const at = 'graph'
    const json = readObject(value, at)
    const text = (item: unknown, key: string): string => readString({ [key]: item as never }, key, at)
    const peers = (item: unknown, key: string): string[] => readStrings({ [key]: item }, key, at, parsePeerId)
    return {
      clusterId: readRequired(json, 'cluster_id', at, parsePeerId),
      peernames: readMap(json, 'id_to_peername', at, text),
      ipfsLinks: readMap(json, 'ipfs_links', at, peers),
      clusterLinks: readMap(json, 'cluster_links', at, peers),
      trustLinks: readMap(json, 'cluster_trust_links', at, (item) => item === true),
      clusterToIpfs: readMap(json, 'cluster_to_ipfs', at, text)
    }
  }
}
