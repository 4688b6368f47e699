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
    meaning: 'The connections between peers and IPFS nodes.'
  }),
  healthAlerts: route('GET', '/health/alerts', {
    role: 'read',
    answer: objectOf(alertsCodec),
    meaning: 'The current problems, newest first. `value` explains each of them.'
  }),
  healthBandwidth: route('GET', '/health/bandwidth', {
    role: 'read',
    answer: objectOf(bandwidthCodec),
    meaning: 'The traffic of this peer in the cluster network, by protocol.'
  }),
  metricNames: route('GET', '/monitor/metrics', {
    role: 'read',
    answer: objectOf(metricNamesCodec),
    meaning: 'The names of all metrics.'
  }),
  // The answer is empty if no member has this metric.
  metrics: route('GET', '/monitor/metrics/:name', {
    role: 'read',
    params: nameParams,
    answer: objectOf(peerMetricsCodec),
    meaning: 'The latest value of a metric on each member.'
  }),
  mirrors: route('GET', '/mirrors', {
    role: 'read',
    answer: streamOf(mirrorCodec),
    meaning:
      'How far this datacenter has [copied the pins of others](../operate/datacenters.md#mirrors). Not part of IPFS Cluster’s API.'
  }),
  mirrorKeep: route('POST', '/mirrors/:name/keep', {
    role: 'admin',
    params: nameParams,
    answer: nothing,
    meaning:
      'Keeps the [orphaned copies](../operate/datacenters.md#if-the-source-is-rebuilt) of the datacenter with this name, and ends their alert.'
  }),
  mirrorRelease: route('POST', '/mirrors/:name/release', {
    role: 'admin',
    params: nameParams,
    answer: nothing,
    meaning:
      'Lets the mirror remove the orphaned copies of the datacenter with this name. It does so in the background.'
  }),
  identity: route('GET', '/identity', {
    role: 'read',
    answer: objectOf(clusterIdentityCodec),
    meaning:
      'The cluster ID and the [founding ID](../decisions/0072-the-founding-id.md), confirmed by a majority of the servers. Not part of IPFS Cluster’s API.'
  }),
  // This requires `admin`, as the log does, because the workers' errors may contain paths and addresses.
  workers: route('GET', '/workers', {
    role: 'admin',
    answer: streamOf(workerCodec),
    meaning:
      'The [background work](../operate/monitoring.md#background-work) of this peer, with its progress and last error. Not part of IPFS Cluster’s API.'
  })
}
