/** The routes for the cluster's health, metrics, mirrors and background workers. */

import { alertsCodec, bandwidthCodec, connectGraphCodec, metricNamesCodec, peerMetricsCodec } from '../health-codec.ts'
import { clusterIdentityCodec, mirrorCodec } from '../mirror-codec.ts'
import { workerCodec } from '../worker-codec.ts'
import { nothing, objectOf, route, streamOf } from './declare.ts'
import { nameParams } from './parameters.ts'

export const healthRoutes = {
  healthGraph: route('GET', '/health/graph', {
    role: 'read',
    answer: objectOf(connectGraphCodec),
    meaning: 'Returns which peers are connected to each other, and which IPFS nodes are connected to each other.'
  }),
  healthAlerts: route('GET', '/health/alerts', {
    role: 'read',
    answer: objectOf(alertsCodec),
    meaning: 'Lists the cluster’s current problems, newest first. The field `value` of each alert explains the problem.'
  }),
  healthBandwidth: route('GET', '/health/bandwidth', {
    role: 'read',
    answer: objectOf(bandwidthCodec),
    meaning: 'Returns how much data this peer has exchanged with other peers, by protocol.'
  }),
  metricNames: route('GET', '/monitor/metrics', {
    role: 'read',
    answer: objectOf(metricNamesCodec),
    meaning: 'Lists the names of the metrics that the members report about themselves.'
  }),
  // The answer is empty if no member has this metric.
  metrics: route('GET', '/monitor/metrics/:name', {
    role: 'read',
    params: nameParams,
    answer: objectOf(peerMetricsCodec),
    meaning: 'Returns each member’s latest value of the metric with this name.'
  }),
  mirrors: route('GET', '/mirrors', {
    role: 'read',
    answer: streamOf(mirrorCodec),
    meaning:
      'Shows the progress of each [mirror](../operate/datacenters.md#mirrors). A mirror copies the pins of another datacenter to this datacenter.'
  }),
  mirrorKeep: route('POST', '/mirrors/:name/keep', {
    role: 'admin',
    params: nameParams,
    answer: nothing,
    meaning:
      'Keeps this datacenter’s [orphaned copies](../operate/datacenters.md#if-the-source-is-rebuilt), and clears the alert about them. These are mirrored pins that the source datacenter has lost, for example in a rebuild. `:name` is the source datacenter.'
  }),
  mirrorRelease: route('POST', '/mirrors/:name/release', {
    role: 'admin',
    params: nameParams,
    answer: nothing,
    meaning:
      'Unpins this datacenter’s [orphaned copies](../operate/datacenters.md#if-the-source-is-rebuilt) in the background. These are mirrored pins that the source datacenter has lost, for example in a rebuild. `:name` is the source datacenter.'
  }),
  identity: route('GET', '/identity', {
    role: 'read',
    answer: objectOf(clusterIdentityCodec),
    meaning:
      'Returns the cluster ID and the founding ID, a random ID that distinguishes a rebuilt cluster from the original. The peer responds only after a majority of the servers has confirmed that these IDs are current.'
  }),
  // This requires `admin`, as the log does, because the workers' errors may contain paths and addresses.
  workers: route('GET', '/workers', {
    isInternal: true,
    role: 'admin',
    answer: streamOf(workerCodec),
    meaning:
      'Lists the [background tasks](../operate/monitoring.md#background-work) of this peer, each with its progress and its last error.'
  })
}
