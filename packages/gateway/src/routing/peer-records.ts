/**
 * Describes the IPFS nodes of the members, and this gateway, as records of `/routing/v1`. Called by `routing-api.ts`.
 */

import { createHash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { isIP } from 'node:net'
import { TLSSocket } from 'node:tls'
import { isPrivateIp } from '@libp2p/utils'
import { isLocalName, isLoopbackIp, orUndefined } from '@quorate/base'
import { type MultiaddrString, parseMultiaddr } from '@quorate/client/api'
import { callerOf, mayBeForwarded } from '@quorate/http'
import type { PublicNode } from '@quorate/ports'
import { hostOf, isLoopbackAddress, withoutPeerId } from '@quorate/wire/hosts'
import { base58btc } from 'multiformats/bases/base58'

export interface PeerRecord {
  readonly Schema: 'peer'
  readonly ID: string
  readonly Addrs: readonly MultiaddrString[]
  readonly Protocols: readonly string[]
}

/**
 * Whether the caller is on this machine or in a private network. A request that came through a proxy is always treated
 * as coming from the internet.
 */
export const isNearby = (request: IncomingMessage): boolean =>
  !mayBeForwarded(request) && isPrivateIp(callerOf(request).address) === true

/**
 * Builds the record for a member's IPFS node. It lists only the addresses that the caller can reach, so that callers on
 * the internet learn nothing about the private network.
 */
export function nodeRecord({ id, addresses }: PublicNode, request: IncomingMessage): PeerRecord {
  const isNear = isNearby(request)
  const isUsable = (address: string): boolean =>
    isLoopbackAddress(address)
      ? isNear && isLoopbackIp(callerOf(request).address)
      : isNear || (isPrivateIp(hostOf(address)) !== true && !isLocalName(hostOf(address)))
  const Addrs = addresses.map(withoutPeerId).flatMap(valid).filter(isUsable)
  return { Schema: 'peer', ID: id, Addrs, Protocols: ['transport-bitswap'] }
}

/**
 * Builds the record for this gateway, with the address that the caller used to reach it. Returns no record if a proxy
 * serves the gateway under a path prefix, because IPFS clients do not expect a path in a multiaddr.
 */
export function gatewayRecords(request: IncomingMessage): PeerRecord[] {
  const { isForwarded, isHttps, prefix } = callerOf(request)
  const isSecure = isForwarded ? isHttps === true : request.socket instanceof TLSSocket
  const url = URL.parse(`${isSecure ? 'https' : 'http'}://${request.headers.host ?? ''}`)
  if (url === null || prefix !== undefined) return []
  const host = url.hostname.replace(/^\[|\]$/g, '')
  const kind = isIP(host) === 0 ? 'dns' : `ip${isIP(host)}`
  const address = `/${kind}/${host}/tcp/${url.port || (isSecure ? 443 : 80)}/${isSecure ? 'tls/http' : 'http'}`
  // A record must have a peer ID, although HTTP does not use it. Use a multihash of the address, which reveals no real
  // node's ID.
  const ID = base58btc.baseEncode(Uint8Array.of(0x12, 32, ...createHash('sha256').update(address).digest()))
  return [{ Schema: 'peer', ID, Addrs: valid(address), Protocols: ['transport-ipfs-gateway-http'] }]
}

const valid = (address: string): MultiaddrString[] => orUndefined(() => [parseMultiaddr(address)]) ?? []
