/**
 * The smaller sections of `service.json`: tracker, monitor, allocator, informers, observations. Read by `schema.ts`.
 * The keys and the component names (`stateless`, `pubsubmon`) are those of IPFS Cluster, although the components of
 * Quorate work differently.
 */

import { tcpRule } from '../addresses/listen-options.ts'
import type { Values } from '../field.ts'
import { address, boolean, choice, duration, fraction, integer, text, textMap, texts } from '../field-types.ts'
import { clientsShape } from './api.ts'

export const statelessShape = {
  maxPinQueueSize: integer(1_000_000, 'The queue is on disk, and has no limit.', { min: 1, omit: true, inert: true }),
  concurrentPins: integer(
    32,
    'Maximum number of pins whose content this peer fetches at the same time. The peer [may exceed this limit](#pins-beyond-the-concurrency-limit) for batches of small pins, and for changes to trees (replicated folders).',
    { min: 1 }
  ),
  priorityPinMaxAgeMs: duration(
    '24h0m0s',
    'Pins that were created less than this long ago have priority: the peer processes them before older pins.'
  ),
  priorityPinMaxRetries: integer(
    5,
    'The peer processes recent pins before older pins (see `priority_pin_max_age`). A recent pin loses this priority when it has failed more than this many times.',
    { min: 1 }
  )
} as const

export const pubsubmonShape = {
  checkIntervalMs: duration('15s', 'Expiry is checked whenever a metric is read.', { inert: true })
} as const

export const balancedShape = {
  allocateBy: texts(
    ['tag:group', 'freespace'],
    'The criteria by which the cluster chooses the peers for a pin, in order of importance. Each criterion is a metric that peers report through one of the `informer` sections. By default, the cluster spreads the copies across peers with different values of the tag `group`. Within each group, it prefers the peers with the most free space.',
    { nonEmpty: true }
  )
} as const

export const diskShape = {
  metricTtlMs: duration('30s', 'How long a value that this peer has reported remains valid.'),
  metricType: choice(
    ['freespace', 'reposize'],
    'freespace',
    'The metric that this peer reports: `freespace` is the free space of its IPFS repository, and `reposize` is the used space.'
  )
} as const

export const tagsShape = {
  metricTtlMs: duration('30s', 'How long the tags that this peer has reported remain valid.'),
  tags: textMap(
    { group: 'default' },
    'The tags of this peer, such as its rack or region. If `allocator.balanced.allocate_by` contains `tag:rack`, the copies of a pin are spread across peers with different values of the tag `rack`.'
  )
} as const

export const pinqueueShape = {
  metricTtlMs: duration('30s', 'How long a value that this peer has reported remains valid.'),
  weightBucketSize: integer(
    100_000,
    'When the cluster compares peers to allocate a pin, it first rounds the queue length of each peer down to a multiple of this number. With the default, peers with 0 and 99,999 pending pins rank equally, and the next metric in `allocate_by` decides.',
    { min: 0 }
  )
} as const

export const metricsShape = {
  enableStats: boolean(false, 'If true, the peer serves metrics for Prometheus. `daemon --stats` has the same effect.'),
  prometheusEndpoint: address(
    '/ip4/127.0.0.1/tcp/8888',
    'The address on which the peer serves the metrics, at the path `/metrics`. The endpoint has no authentication.'
  ),
  reportingIntervalMs: duration(
    '30s',
    'How often this peer updates three metrics: the number of pins that are queued, being fetched, and failed. All other metrics are computed each time Prometheus requests them.'
  ),
  allowedHosts: texts(
    [],
    'Host names under which callers may request the metrics, in addition to [IP addresses and local names](http-api.md#access-control). `*.example.org` allows all names in that domain, and `*` allows any name. If the list is empty, the host name is checked only when the endpoint listens on a loopback address.',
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

export const metricsRules = ({ prometheusEndpoint }: MetricsSection) =>
  tcpRule('prometheus_endpoint', [prometheusEndpoint], '/ip4/127.0.0.1/tcp/8888')
