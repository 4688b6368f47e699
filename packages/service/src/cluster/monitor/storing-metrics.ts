/**
 * Restricts the metrics that a storing member may report to the ones about its own disk, queue, name and IPFS node. All
 * other metrics are dropped. Used by `agent/shared/exchange.ts`.
 */

import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import { orUndefined } from '@quorate/base'
import { formatPing, parsePing } from './informers/ping.ts'
import { REPLACES_METRIC } from './informers/predecessors.ts'
import type { MeasuredMetric } from './metric-store.ts'

const NUMBERS: ReadonlySet<string> = new Set([
  'freespace',
  'reposize',
  'copysize',
  'pinqueue',
  'pin_errors',
  'failed_disks',
  'failed_checks',
  'unusable_denylists'
])
const MAX_TAG_LENGTH = 256
const MAX_ADDRESSES = 16
const MAX_WEIGHT = 2 ** 52

/** Returns a sanitized version of a storing member's metric, or undefined if the metric must be dropped. */
export function limitStoringMetric(metric: MeasuredMetric): MeasuredMetric | undefined {
  const { name, value } = metric
  const weight = Math.max(-MAX_WEIGHT, Math.min(Math.trunc(metric.weight), MAX_WEIGHT))
  if (name.startsWith('tag:')) return value.length <= MAX_TAG_LENGTH ? { ...metric, weight: 0 } : undefined
  if (NUMBERS.has(name)) return /^\d{1,20}$/.test(value) ? { ...metric, weight, partitionable: false } : undefined
  // Without a value, this metric only keeps `peers rm` from removing the member by its name. It retires no member.
  if (name === REPLACES_METRIC) return value === '' ? { ...metric, weight: 0, partitionable: false } : undefined
  return name === 'ping' ? { ...metric, weight: 0, partitionable: false, value: withOneNode(value) } : undefined
}

/**
 * Rewrites a ping so that it contains the addresses of only one IPFS node. An address is kept only if it ends in that
 * node's ID in canonical form, because other nodes compare IDs as text.
 */
function withOneNode(value: string): string {
  const ping = parsePing(value)
  const ipfsId = [ping?.ipfsId].find(
    (id) => id !== undefined && orUndefined(() => peerIdFromString(id).toString() === id)
  )
  const isOwn = (address: string): boolean => {
    const last = multiaddr(address).getComponents().at(-1)
    // Other members dial these addresses. WebSocket and Unix socket addresses are dropped, because dialling a WebSocket
    // sends an HTTP request to whatever listens there.
    if (/\/(?:wss?|unix)\//.test(address)) return false
    return last?.name === 'p2p' && last.value === ipfsId && address.endsWith(`/p2p/${ipfsId}`)
  }
  const ipfsAddresses = (ping?.ipfsAddresses ?? []).filter((address) => orUndefined(() => isOwn(address)))
  return formatPing({
    peername: ping?.peername ?? '',
    node: ping?.node,
    ipfsId,
    ipfsAddresses: ipfsAddresses.slice(0, MAX_ADDRESSES)
  })
}
