import { type Codec, DecodeError } from './json.ts'
import * as s from './shape.ts'

/** Unix time in nanoseconds. It is written as a bigint, because a number would not be exact. */
const nanoseconds: s.Field<number> = {
  ...s.integer,
  encode: (ms) => BigInt(Math.round(ms)) * 1_000_000n,
  decode: (json, at) => s.number.decode(json, at) / 1e6
}

const peerMetric = {
  name: s.text,
  peer: s.peerId,
  value: s.text,
  expireAtMs: s.named('expire', nanoseconds),
  valid: s.boolean,
  /** When peers are chosen by this metric, higher weights are better. */
  weight: s.number,
  /** Peers with the same value form a group, and the copies of a pin are distributed over the groups. */
  partitionable: s.boolean,
  /** Milliseconds since the Unix epoch, by the clock of the answering peer. This applies to all times in this file. */
  receivedAtMs: s.named('received_at', nanoseconds)
}
/** A value that a peer measured on itself. */
export interface PeerMetric extends s.Shape<typeof peerMetric> {}
export const peerMetricCodec: Codec<PeerMetric> = s.object('metric', peerMetric)
export const peerMetricsCodec: Codec<readonly PeerMetric[]> = s.documentOf('metrics', s.list(peerMetricCodec))
export const metricNamesCodec: Codec<readonly string[]> = s.documentOf('metrics.names', s.strings())

const trigger = { triggeredAtMs: s.named('triggered_at', s.givenTime) }
/** A current problem. `name` is its subject, and `value` explains it. */
export interface Alert extends PeerMetric, s.Shape<typeof trigger> {}
export const alertCodec: Codec<Alert> = s.object('alert', { ...peerMetric, ...trigger })
export const alertsCodec: Codec<readonly Alert[]> = s.documentOf('alerts', s.list(alertCodec))

export interface Ready {
  readonly ready: true
}
export const readyCodec: Codec<Ready> = {
  encode: () => ({ ready: true }),
  decode: () => ({ ready: true }),
  schema: s.object('ready', { ready: s.boolean }).schema
}

const drainProgress = {
  /** Pins that are still allocated to the peer. */
  allocated: s.integer,
  /** Copies that the peer keeps until those at other peers are confirmed. */
  kept: s.integer,
  /** The pins of which only this peer has a copy, and which no other peer can take. */
  stuck: s.integer,
  /** Removed pins whose content `cluster.keep_removed` keeps, and no other peer has yet. They are part of `kept`. Missing if there are none. */
  removed: s.optional(s.omitEmpty(s.integer))
}
/** The progress of draining a peer. It is complete when `allocated` and `kept` are 0. */
export interface DrainProgress extends s.Shape<typeof drainProgress> {}
export const drainProgressCodec: Codec<DrainProgress> = s.object('drain', drainProgress)

const diskUse = {
  peer: s.peerId,
  usedBytes: s.integer,
  /** The space that the node may use. */
  totalBytes: s.integer
}
/** The storage of a peer's IPFS node. */
export interface DiskUse extends s.Shape<typeof diskUse> {}
const diskUseCodec: Codec<DiskUse> = s.object('rebalance.disks', diskUse)

/** Unlike other lists, it must be there. */
const disks: s.Field<readonly DiskUse[]> = {
  ...s.list(diskUseCodec),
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
  step: s.oneOf(rebalanceSteps),
  movedPins: s.integer,
  movedBytes: s.integer,
  /** Copies that are kept until the copies on other peers are confirmed. */
  keptCopies: s.integer,
  /** The last measured values. */
  disks
}
/** The progress of a rebalance. */
export interface RebalanceProgress extends s.Shape<typeof rebalanceProgress> {}
export const rebalanceProgressCodec: Codec<RebalanceProgress> = s.object('rebalance', rebalanceProgress)

const bandwidth = {
  totalIn: s.number,
  totalOut: s.number,
  rateIn: s.number,
  rateOut: s.number
}
/** The total number of bytes, and the recent number of bytes per second. */
export interface Bandwidth extends s.Shape<typeof bandwidth> {}
export type BandwidthByProtocol = Readonly<Record<string, Bandwidth>>
export const bandwidthCodec: Codec<BandwidthByProtocol> = s.documentOf(
  'answer.bandwidth',
  s.map(s.object('bandwidth', bandwidth))
)

const connectGraph = {
  /** The answering peer. */
  clusterId: s.peerId,
  peernames: s.named('id_to_peername', s.map(s.text)),
  /** The IPFS nodes to which each IPFS node is connected. */
  ipfsLinks: s.map(s.strings(s.peerId)),
  /** The peers to which each peer is connected. Empty for a peer that does not answer. */
  clusterLinks: s.map(s.strings(s.peerId)),
  trustLinks: s.named('cluster_trust_links', s.map<boolean>({ ...s.boolean, decode: (json) => json === true })),
  /** The IPFS node of each peer, if it is known. */
  clusterToIpfs: s.map(s.text)
}
/** The connections of each peer, as it reports them. */
export interface ConnectGraph extends s.Shape<typeof connectGraph> {}
export const connectGraphCodec: Codec<ConnectGraph> = s.object('graph', connectGraph)
