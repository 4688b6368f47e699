/** Decides which IPFS nodes of the cluster may be revealed to callers of `/routing/v1`. Called by `start-role.ts`. */

import type { PeerIdString } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import type { Members, PublicNode } from '@quorate/ports'
import type { SwarmPeering } from '../../cluster/swarm/swarm-peering.ts'

/**
 * Returns the IPFS nodes that may be revealed. The list is empty unless this peer's embedded node announces its content
 * on the public network. With Kubo it is always empty, because this peer cannot tell whether Kubo is in a private
 * network.
 */
export function publicNodes(
  { ipfsConnector: section }: Pick<ServiceConfig, 'ipfsConnector'>,
  own: PeerIdString,
  members: Pick<Members, 'list'>,
  swarm: Pick<SwarmPeering, 'id' | 'nodeOf' | 'addressesOf'>
): PublicNode[] {
  if (section.kind !== 'embedded' || section.network !== 'public' || section.announce === 'none') return []
  return members.list().flatMap(({ id: member, status, storing }) => {
    // Storing members are left out, because they are not trusted and could direct callers to any address.
    if (status !== 'alive' || storing !== undefined) return []
    const isOwn = member === own
    const id = isOwn ? swarm.id()?.id : swarm.nodeOf(member)
    const addresses = isOwn ? (swarm.id()?.addresses ?? []) : swarm.addressesOf(member)
    return id === undefined ? [] : [{ member, isOwn, id, addresses }]
  })
}
