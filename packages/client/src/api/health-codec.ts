import { type Codec, DecodeError } from './json.ts'
import {
  boolean,
  documentOf,
  type Field,
  givenTime,
  integer,
  list,
  map,
  named,
  number,
  object,
  omitEmpty,
  oneOf,
  optional,
  peerId,
  type Shape,
  strings,
  text
} from './shape.ts'

/** Unix time in nanoseconds. It is written as a bigint, because a number would not be exact. */
const nanoseconds: Field<number> = {
  ...integer,
  encode: (ms) => BigInt(Math.round(ms)) * 1_000_000n,
  decode: (json, at) => number.decode(json, at) / 1e6
}

const peerMetric = {
  name: text,
  peer: peerId,
  value: text,
  expireAtMs: named('expire', nanoseconds),
  valid: boolean,
  /** When peers are chosen by this metric, higher weights are better. */
  weight: number,
  /** Peers with the same value form a group, and the copies of a pin are distributed over the groups. */
  partitionable: boolean,
  /** Milliseconds since the Unix epoch, by the clock of the answering peer. This applies to all times in this file. */
  receivedAtMs: named('received_at', nanoseconds)
}
/** A value that a peer measured on itself. */
export interface PeerMetric extends Shape<typeof peerMetric> {}
export const peerMetricCodec: Codec<PeerMetric> = object('metric', peerMetric)
export const peerMetricsCodec: Codec<readonly PeerMetric[]> = documentOf('metrics', list(peerMetricCodec))
export const metricNamesCodec: Codec<readonly string[]> = documentOf('metrics.names', strings())

const trigger = { triggeredAtMs: named('triggered_at', givenTime) }
/** A current problem. `name` is its subject, and `value` explains it. */
export interface Alert extends PeerMetric, Shape<typeof trigger> {}
export const alertCodec: Codec<Alert> = object('alert', { ...peerMetric, ...trigger })
export const alertsCodec: Codec<readonly Alert[]> = documentOf('alerts', list(alertCodec))

export interface Ready {
  readonly ready: true
}
export const readyCodec: Codec<Ready> = {
  encode: () => ({ ready: true }),
  decode: () => ({ ready: true }),
  schema: object('ready', { ready: boolean }).schema
}

const drainProgress = {
  /** Pins that are still allocated to the peer. */
  allocated: integer,
  /** Copies that the peer keeps until those at other peers are confirmed. */
  kept: integer,
  /** The pins of which only this peer has a copy, and which no other peer can take. */
  stuck: integer,
  /** Removed pins whose content `cluster.keep_removed` keeps, and no other peer has yet. They are part of `kept`. Missing if there are none. */
  removed: optional(omitEmpty(integer))
}
/** The progress of draining a peer. It is complete when `allocated` and `kept` are 0. */
export interface DrainProgress extends Shape<typeof drainProgress> {}
export const drainProgressCodec: Codec<DrainProgress> = object('drain', drainProgress)

const diskUse = {
  peer: peerId,
  usedBytes: integer,
  /** The space that the node may use. */
  totalBytes: integer
}
/** The storage of a peer's IPFS node. */
export interface DiskUse extends Shape<typeof diskUse> {}
const diskUseCodec: Codec<DiskUse> = object('rebalance.disks', diskUse)

/** Unlike other lists, it must be there. */
const disks: Field<readonly DiskUse[]> = {
  ...list(diskUseCodec),
  decode(json, at) {
    if (!Array.isArray(json)) throw new DecodeError(at, 'expected an array')
    return json.map(diskUseCodec.decode)
  }
}

export const rebalanceSteps = ['collecting', 'moving', 'confirming', 'done'] as const

const rebalanceProgress = {
  /**
   * The current step: deleting blocks that no pin needs, moving pins, waiting until the new copies are confirmed and the old ones removed, or done.
   */
  step: oneOf(rebalanceSteps),
  movedPins: integer,
  movedBytes: integer,
  /** Copies that are kept until the copies on other peers are confirmed. */
  keptCopies: integer,
  /** The last measured values. */
  disks
}
/** The progress of a rebalance. */
export interface RebalanceProgress extends Shape<typeof rebalanceProgress> {}
export const rebalanceProgressCodec: Codec<RebalanceProgress> = object('rebalance', rebalanceProgress)

const bandwidth = {
  totalIn: number,
  totalOut: number,
  rateIn: number,
  rateOut: number
}
/** The total number of bytes, and the recent number of bytes per second. */
export interface Bandwidth extends Shape<typeof bandwidth> {}
export type BandwidthByProtocol = Readonly<Record<string, Bandwidth>>
export const bandwidthCodec: Codec<BandwidthByProtocol> = documentOf(
  'answer.bandwidth',
  map(object('bandwidth', bandwidth))
)

const connectGraph = {
  /** The answering peer. */
  clusterId: peerId,
  peernames: named('id_to_peername', map(text)),
  /** The IPFS nodes to which each IPFS node is connected. */
  ipfsLinks: map(strings(peerId)),
  /** The peers to which each peer is connected. Empty for a peer that does not answer. */
  clusterLinks: map(strings(peerId)),
  trustLinks: named('cluster_trust_links', map<boolean>({ ...boolean, decode: (json) => json === true })),
  /** The IPFS node of each peer, if it is known. */
  clusterToIpfs: map(text)
}
/** The connections of each peer, as it reports them. */
export interface ConnectGraph extends Shape<typeof connectGraph> {}
export const connectGraphCodec: Codec<ConnectGraph> = object('graph', connectGraph)
