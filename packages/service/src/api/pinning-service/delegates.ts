/** Chooses the addresses to which clients can send the content of a pin. Called by `pinning-api.ts`. */

import { isLinkLocalIp, isLoopbackIp } from '@quorate/base'
import type { MultiaddrString } from '@quorate/client/api'

/** The limit of the specification. */
const MAX_DELEGATES = 20

function isOnlyLocal(address: MultiaddrString): boolean {
  const [, , host = ''] = address.split('/')
  return isLoopbackIp(host) || isLinkLocalIp(host)
}

/**
 * The IPFS nodes that hold the pin take turns, and addresses for other machines come first.
 *
 * @param allocations - without any, all peers hold the pin
 * @param addresses - those of the IPFS nodes, by peer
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
