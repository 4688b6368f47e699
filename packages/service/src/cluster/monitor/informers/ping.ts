/**
 * The `ping` metric shows that a peer is alive, and carries its name and the ID and addresses of its IPFS node. The
 * value is JSON with the keys of IPFS Cluster (`cluster.go`, `PingValue`). Called by `cluster/monitor/exchange.ts`.
 */

import { orUndefined } from '@quorate/base'
import type { IpfsId, MultiaddrString, PeerIdString } from '@quorate/client/api'
import type { Informer, NodeKind } from '@quorate/ports'
import { measured } from './measured.ts'

export interface PingValue {
  readonly peername: string
  /** Undefined while the IPFS node is unavailable. */
  readonly ipfsId: PeerIdString | undefined
  readonly ipfsAddresses: readonly MultiaddrString[]
  /** Undefined if the peer runs 0.26.0. */
  readonly node?: Exclude<NodeKind, 'old-release'> | undefined
}

/** These two limits bound the size of a ping, because the latest ping of each member is kept in memory. */
const MAX_ADDRESSES = 64
const MAX_TEXT_LENGTH = 1024

export interface PingInformerInit {
  readonly peername: string
  /** Returns the ID and addresses of the IPFS node, if they are known. */
  readonly ipfsId: () => IpfsId | undefined
  readonly node?: PingValue['node']
  readonly ttlMs: number
}

export function createPingInformer(init: PingInformerInit): Informer {
  return {
    name: 'ping',
    ttlMs: init.ttlMs,
    async measure() {
      const ipfs = init.ipfsId()
      const { peername, node } = init
      const value = formatPing({ peername, node, ipfsId: ipfs?.id, ipfsAddresses: ipfs?.addresses ?? [] })
      return [measured('ping', value)]
    }
  }
}

export function formatPing(ping: PingValue): string {
  return JSON.stringify({
    peer_name: ping.peername,
    ...(ping.ipfsId === undefined ? {} : { ipfs_id: ping.ipfsId }),
    ipfs_addresses: ping.ipfsAddresses.slice(0, MAX_ADDRESSES),
    node: ping.node
  })
}

/**
 * Parses the ping of another peer. Returns undefined if the value is not a JSON object. Fields that are invalid or too
 * long are left out.
 */
export function parsePing(value: string): PingValue | undefined {
  const parsed: unknown = orUndefined(() => JSON.parse(value))
  if (typeof parsed !== 'object' || parsed === null) return undefined
  const { peer_name: peername, ipfs_id: ipfsId, ipfs_addresses: addresses, node } = parsed as Record<string, unknown>
  return {
    peername: isText(peername) ? peername : '',
    ipfsId: isText(ipfsId) && ipfsId !== '' ? ipfsId : undefined,
    ipfsAddresses: Array.isArray(addresses) ? addresses.filter(isText).slice(0, MAX_ADDRESSES) : [],
    ...((node === 'embedded' || node === 'kubo') && { node })
  }
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value.length <= MAX_TEXT_LENGTH
}

/**
 * Returns the IPFS addresses in the value of a `ping` metric. For a node that does not listen on any address, it
 * returns `/p2p/<ID>`, because that node must still be served when it connects.
 */
export function ipfsAddressesIn(ping: string): readonly MultiaddrString[] {
  const { ipfsId, ipfsAddresses = [] } = parsePing(ping) ?? {}
  return ipfsAddresses.length > 0 || ipfsId === undefined ? ipfsAddresses : [`/p2p/${ipfsId}`]
}
