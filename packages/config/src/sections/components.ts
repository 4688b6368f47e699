/**
 * The smaller sections of `service.json`: tracker, monitor, allocator, informers, observations. Read by `schema.ts`.
 * The keys and the component names (`stateless`, `pubsubmon`) are those of IPFS Cluster, although the components of
 * Quorate work differently.
 */

import type { Values } from '../field.ts'
import { address, boolean, choice, duration, fraction, integer, text, textMap, texts } from '../field-types.ts'
import { clientsShape } from './api.ts'

export const statelessShape = {
  maxPinQueueSize: integer(1_000_000, 'The queue is on disk, and has no limit.', { min: 1, omit: true, inert: true }),
  concurrentPins: integer(
    32,
    'Maximum number of pins that this peer processes at the same time. Up to eight new versions of trees are pinned in addition. So are small pins whose content another member has, if many pins are waiting and the peer runs the embedded node.',
    { min: 1 }
  ),
  priorityPinMaxAgeMs: duration('24h0m0s', 'Pins younger than this are processed before older ones.'),
  priorityPinMaxRetries: integer(5, 'Pins that failed more often than this are processed after the others.', { min: 1 })
} as const

export const pubsubmonShape = {
  checkIntervalMs: duration('15s', 'Expiry is checked whenever a metric is read.', { inert: true })
} as const

export const balancedShape = {
  allocateBy: texts(
    ['tag:group', 'freespace'],
    'The metrics by which the peers for a pin are chosen, the most important first.',
    { nonEmpty: true }
  )
} as const

export const diskShape = {
  metricTtlMs: duration('30s', 'How long a reported value is valid.'),
  metricType: choice(
    ['freespace', 'reposize'],
    'freespace',
    'The metric that is reported: the free space or the size of the repository.'
  )
} as const

export const tagsShape = {
  metricTtlMs: duration('30s', 'How long a reported tag is valid.'),
  tags: textMap({ group: 'default' }, 'Tags of this peer; pins are spread over the values of `tag:<name>`.')
} as const

export const pinqueueShape = {
  metricTtlMs: duration('30s', 'How long a reported value is valid.'),
  weightBucketSize: integer(100_000, 'Queues that differ by less than this count as equal.', { min: 0 })
} as const

export const metricsShape = {
  enableStats: boolean(false, 'Serve metrics for Prometheus. `daemon --stats` turns it on as well.'),
  prometheusEndpoint: address(
    '/ip4/127.0.0.1/tcp/8888',
    'The address that serves the metrics, at the path `/metrics` and without authentication.'
  ),
  reportingIntervalMs: duration(
    '30s',
    'How often this peer counts its pins by status. All other metrics are read at each request.'
  ),
  allowedHosts: texts(
    [],
    'Host names that callers may use for the metrics, besides [addresses and local names](http-api.md#access-control). `*.example.org`: the names in that domain. `*`: any name. If it is empty, an address other than loopback accepts any name.',
    { omit: true }
  ),
  ...clientsShape
} as const

export const tracingShape = {
  enableTracing: boolean(false, 'Send traces.', { inert: true }),
  jaegerAgentEndpoint: address('/ip4/0.0.0.0/udp/6831', 'Where to.', { inert: true }),
  samplingProb: fraction(0.3, 'How many of them.', { inert: true }),
  serviceName: text('cluster-daemon', 'Under which name.', { inert: true })
} as const

export type MetricsSection = Values<typeof metricsShape>
