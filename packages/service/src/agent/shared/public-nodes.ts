/** Decides which IPFS nodes the callers of `/routing/v1` may learn of. Called by `start-role.ts`. */

import type { PeerIdString } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import type { Members, PublicNode } from '@quorate/ports'
import type { SwarmPeering } from '../../cluster/swarm/swarm-peering.ts'

/** None unless this peer announces its content. A Kubo may be in a private network, which this peer cannot tell. */
export function publicNodes(
  { ipfsConnector: section }: Pick<ServiceConfig, 'ipfsConnector'>,
  own: PeerIdString,
  members: Pick<Members, 'list'>,
  swarm: Pick<SwarmPeering, 'id' | 'nodeOf' | 'addressesOf'>
): PublicNode[] {
  if (section.kind !== 'embedded' || section.network !== 'public' || section.announce === 'none') return []
  return members.list().flatMap(({ id: member, status, storing }) => {
    // A member that only stores could send clients to any address.
    if (status !== 'alive' || storing !== undefined) return []
    const isOwn = member === own
    const id = isOwn ? swarm.id()?.id : swarm.nodeOf(member)
    const addresses = isOwn ? (swarm.id()?.addresses ?? []) : swarm.addressesOf(member)
    return id === undefined ? [] : [{ member, isOwn, id, addresses }]
  })
}
