/** Describes the IPFS nodes of the members, and this gateway, as records of `/routing/v1`. Called by `routing-api.ts`. */

import { createHash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { isIP } from 'node:net'
import { TLSSocket } from 'node:tls'
import { isPrivateIp } from '@libp2p/utils'
import { isLocalName, isLoopbackIp, orUndefined } from '@quorate/base'
import { type MultiaddrString, parseMultiaddr } from '@quorate/client/api'
import { clientOf, mayBeForwarded } from '@quorate/http'
import type { PublicNode } from '@quorate/ports'
import { hostOf, isLoopbackAddress, withoutPeerId } from '@quorate/wire/hosts'
import { base58btc } from 'multiformats/bases/base58'

export interface PeerRecord {
  readonly Schema: 'peer'
  readonly ID: string
  readonly Addrs: readonly MultiaddrString[]
  readonly Protocols: readonly string[]
}

/** Whether the caller is in a private network or on this machine. Behind a proxy, a caller counts as one from the internet. */
export const isNearby = (request: IncomingMessage): boolean =>
  !mayBeForwarded(request) && isPrivateIp(clientOf(request).address) === true

/** Has only the addresses that the caller can use, so that the internet learns nothing about the private network. */
export function nodeRecord({ id, addresses }: PublicNode, request: IncomingMessage): PeerRecord {
  const isNear = isNearby(request)
  const isUsable = (address: string): boolean =>
    isLoopbackAddress(address)
      ? isNear && isLoopbackIp(clientOf(request).address)
      : isNear || (isPrivateIp(hostOf(address)) !== true && !isLocalName(hostOf(address)))
  const Addrs = addresses.map(withoutPeerId).flatMap(valid).filter(isUsable)
  return { Schema: 'peer', ID: id, Addrs, Protocols: ['transport-bitswap'] }
}

/** This gateway, at the address that the caller has used. None below a path of a proxy, which clients do not expect in a multiaddr. */
export function gatewayRecords(request: IncomingMessage): PeerRecord[] {
  const { isForwarded, isHttps, prefix } = clientOf(request)
  const isSecure = isForwarded ? isHttps === true : request.socket instanceof TLSSocket
  const url = URL.parse(`${isSecure ? 'https' : 'http'}://${request.headers.host ?? ''}`)
  if (url === null || prefix !== undefined) return []
  const host = url.hostname.replace(/^\[|\]$/g, '')
  const kind = isIP(host) === 0 ? 'dns' : `ip${isIP(host)}`
  const address = `/${kind}/${host}/tcp/${url.port || (isSecure ? 443 : 80)}/${isSecure ? 'tls/http' : 'http'}`
  // A record needs an ID, which HTTP does not use. A multihash of the address reveals no node.
  const ID = base58btc.baseEncode(Uint8Array.of(0x12, 32, ...createHash('sha256').update(address).digest()))
  return [{ Schema: 'peer', ID, Addrs: valid(address), Protocols: ['transport-ipfs-gateway-http'] }]
}

const valid = (address: string): MultiaddrString[] => orUndefined(() => [parseMultiaddr(address)]) ?? []
