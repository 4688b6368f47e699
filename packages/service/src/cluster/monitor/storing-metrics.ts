/** The metrics that a member which only stores may report: those of its own disk, queue and IPFS node. All others are dropped. Used by `agent/shared/peer.ts`. */

import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import { orUndefined } from '@quorate/base'
import { formatPing, parsePing } from './informers/ping.ts'
import type { MeasuredMetric } from './metric-store.ts'

const NUMBERS: ReadonlySet<string> = new Set([
  'freespace',
  'reposize',
  'copysize',
  'pinqueue',
  'pin_errors',
  'failed_disks',
  'unusable_denylists'
])
const MAX_TAG_LENGTH = 256
const MAX_ADDRESSES = 16
const MAX_WEIGHT = 2 ** 52

/** @returns undefined if the metric is dropped */
export function limitStoringMetric(metric: MeasuredMetric): MeasuredMetric | undefined {
  const { name, value } = metric
  const weight = Math.max(-MAX_WEIGHT, Math.min(Math.trunc(metric.weight), MAX_WEIGHT))
  if (name.startsWith('tag:')) return value.length <= MAX_TAG_LENGTH ? { ...metric, weight: 0 } : undefined
  if (NUMBERS.has(name)) return /^\d{1,20}$/.test(value) ? { ...metric, weight, partitionable: false } : undefined
  return name === 'ping' ? { ...metric, weight: 0, partitionable: false, value: withOneNode(value) } : undefined
}

/** Keeps the addresses of one IPFS node, and only if they spell its ID as other nodes compare it. */
function withOneNode(value: string): string {
  const ping = parsePing(value)
  const ipfsId = [ping?.ipfsId].find(
    (id) => id !== undefined && orUndefined(() => peerIdFromString(id).toString() === id)
  )
  const isOwn = (address: string): boolean => {
    const last = multiaddr(address).getComponents().at(-1)
    // Other members trust these addresses, and a WebSocket begins with an HTTP request to whatever listens there.
    if (/\/(?:wss?|unix)\//.test(address)) return false
    return last?.name === 'p2p' && last.value === ipfsId && address.endsWith(`/p2p/${ipfsId}`)
  }
  const ipfsAddresses = (ping?.ipfsAddresses ?? []).filter((address) => orUndefined(() => isOwn(address)))
  return formatPing({ peername: ping?.peername ?? '', ipfsId, ipfsAddresses: ipfsAddresses.slice(0, MAX_ADDRESSES) })
}
