/**
 * Chooses the *delegates* of the Pinning Service API: the addresses of IPFS nodes to which a caller can connect to send
 * the content of a pin. Called by `pinning-api.ts`.
 */

import { isLinkLocalIp, isLoopbackIp } from '@quorate/base'
import type { MultiaddrString } from '@quorate/client/api'

/** Maximum number of delegates that the specification allows. */
const MAX_DELEGATES = 20

function isOnlyLocal(address: MultiaddrString): boolean {
  const [, , host = ''] = address.split('/')
  return isLoopbackIp(host) || isLinkLocalIp(host)
}

/**
 * Returns the delegates for a pin. It takes the addresses from the holders' IPFS nodes in round-robin order. Loopback
 * and link-local addresses come last.
 *
 * @param allocations - the holders of the pin. An empty list means all peers
 * @param addresses - the addresses of each peer's IPFS node, by peer ID
 */
export function delegatesOf(
  allocations: readonly string[],
  addresses: ReadonlyMap<string, readonly MultiaddrString[]>
): readonly MultiaddrString[] {
  const ids = allocations.length === 0 ? [...addresses.keys()] : allocations
  const ranked = ids.flatMap((id) => {
    const counts = [0, 0]
    return (addresses.get(id) ?? []).map((address) => {
      const group = Number(isOnlyLocal(address))
      return { address, group, turn: counts[group]!++ }
    })
  })
  ranked.sort((a, b) => a.group - b.group || a.turn - b.turn)
  return [...new Set(ranked.map(({ address }) => address))].slice(0, MAX_DELEGATES)
}
