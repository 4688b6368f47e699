/** The JSON formats of metrics, alerts, bandwidth, connections, and the progress of draining and rebalancing. */

import { type Codec, DecodeError } from './json.ts'
import * as s from './shape.ts'

/**
 * A time that is Unix nanoseconds in JSON and milliseconds in the code. It is encoded through a bigint, because a
 * number would lose precision.
 */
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
  /** The peer's score when pins are allocated by this metric. Peers with a higher weight are preferred. */
  weight: s.number,
  /** If true, peers with the same value form a group, and the copies of a pin are spread across the groups. */
  partitionable: s.boolean,
  /**
   * When the responding peer received the metric, by its own clock. Like all times in this file, it is in milliseconds
   * since the Unix epoch.
   */
  receivedAtMs: s.named('received_at', nanoseconds)
}
/** A metric that a peer reports about itself. */
export interface PeerMetric extends s.Shape<typeof peerMetric> {}
export const peerMetricCodec: Codec<PeerMetric> = s.object('metric', peerMetric)
export const peerMetricsCodec: Codec<readonly PeerMetric[]> = s.documentOf('metrics', s.list(peerMetricCodec))
export const metricNamesCodec: Codec<readonly string[]> = s.documentOf('metrics.names', s.strings())

const trigger = { triggeredAtMs: s.named('triggered_at', s.givenTime) }
/** A current problem. `name` identifies the kind of problem, and `value` explains it. */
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
  /** Number of pins that are still allocated to the peer. */
  allocated: s.integer,
  /** Number of copies that the peer keeps until the new copies on other peers are confirmed. */
  kept: s.integer,
  /** Number of pins whose only copy is on this peer, and which no other peer can take over. */
  stuck: s.integer,
  /**
   * Number of removed pins whose content is retained because of `cluster.keep_removed`, and which no other peer has
   * yet. They are included in `kept`. Absent if there are none.
   */
  removed: s.optional(s.omitEmpty(s.integer)),
  /** What the drain is waiting for, as text for people. Absent if it is not known. */
  waitsFor: s.optional(s.omitEmpty(s.text))
}
/** The progress of draining a peer. It is complete when `allocated` and `kept` are 0. */
export interface DrainProgress extends s.Shape<typeof drainProgress> {}
export const drainProgressCodec: Codec<DrainProgress> = s.object('drain', drainProgress)

const diskUse = {
  peer: s.peerId,
  usedBytes: s.integer,
  /** The storage capacity that the IPFS node may use. */
  totalBytes: s.integer
}
/** The storage usage of a peer's IPFS node. */
export interface DiskUse extends s.Shape<typeof diskUse> {}
const diskUseCodec: Codec<DiskUse> = s.object('rebalance.disks', diskUse)

/** A list of disks. Unlike other lists, it must be present in the JSON. */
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
   * The current step:
   *
   * - `collecting`: deleting blocks that no pin needs.
   * - `moving`: moving pins.
   * - `confirming`: waiting until the new copies are confirmed and the old copies are removed.
   * - `done`: the rebalancing is complete.
   */
  step: s.oneOf(rebalanceSteps),
  movedPins: s.integer,
  movedBytes: s.integer,
  /** Number of old copies that are kept until the new copies on other peers are confirmed. */
  keptCopies: s.integer,
  /** The most recently measured disk usage of each peer. */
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
/** Network traffic. The totals are in bytes, and the rates are recent averages in bytes per second. */
export interface Bandwidth extends s.Shape<typeof bandwidth> {}
export type BandwidthByProtocol = Readonly<Record<string, Bandwidth>>
export const bandwidthCodec: Codec<BandwidthByProtocol> = s.documentOf(
  'answer.bandwidth',
  s.map(s.object('bandwidth', bandwidth))
)

const connectGraph = {
  /** The ID of the responding peer. */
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
