/**
 * Passes the addresses of other IPFS nodes to `cluster/swarm/swarm-peering.ts`. A server learns these addresses from
 * metrics, and a client learns them from the member list that its server sends.
 */

import type { PeerIdString } from '@quorate/client/api'
import type { FollowedMember } from '../../client-role/client-members.ts'
import { ipfsAddressesIn } from '../../cluster/monitor/informers/ping.ts'
import { REMOTE_NODES_METRIC, REMOTE_READERS_METRIC, readRemoteMetric } from '../../cluster/swarm/remote-metrics.ts'
import type { SwarmPeering } from '../../cluster/swarm/swarm-peering.ts'

export function noteMetric(
  swarm: SwarmPeering,
  peer: PeerIdString,
  { name, value }: { readonly name: string; readonly value: string },
  isStoring = false
): void {
  if (name === 'ping') swarm.setPeer(peer, ipfsAddressesIn(value), { isStoring })
  else if (name === REMOTE_NODES_METRIC) swarm.setRemoteNodes(readRemoteMetric(value))
  else if (name === REMOTE_READERS_METRIC) swarm.setReaders(readRemoteMetric(value))
}

export function noteMembers(swarm: SwarmPeering, members: readonly FollowedMember[]): void {
  for (const { id, ipfsAddresses, farAddresses = [], farReaders, storing } of members) {
    swarm.setPeer(
      id,
      ipfsAddresses.filter((address) => !farAddresses.includes(address)),
      { isStoring: storing !== undefined }
    )
    swarm.setRemoteNodes(farAddresses)
    if (farReaders !== undefined) swarm.setReaders(farReaders)
  }
}
