/**
 * Copies a small write to its holders before it is committed (decision 0100). Uploads and trees fall back to committing
 * first, and then waiting for the holders' pins, whenever this gives them too few copies.
 */

import type { AbortOptions } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { IpfsBlock, IpfsConnector, Lease } from '@quorate/ipfs'
import type { Members, Pins } from '@quorate/ports'

export interface LeaseComponents {
  readonly id: PeerIdString
  readonly members: Members
  readonly pins: Pick<Pins, 'fences'>
  readonly connector: Pick<IpfsConnector, 'embedded'>
  /** Returns the ID of a member's IPFS node, or undefined if it is unknown. */
  readonly ipfsNodeOf: (peer: PeerIdString) => PeerIdString | undefined
}

export interface LeasedWrite {
  readonly roots: readonly Omit<Lease, 'fence'>[]
  /** The new blocks, within `LEASE_BATCH`. */
  readonly blocks: readonly IpfsBlock[]
  readonly holders: readonly PeerIdString[]
  readonly minimum: number
  /** See `LeaseRequest`. */
  readonly isPublic?: boolean | undefined
}

export interface LeasedCopies {
  /** The copies count only for a write that commits before the cluster passes this fence. */
  readonly fence: number
  readonly peers: readonly PeerIdString[]
  /** The size of each root. */
  readonly sizes: readonly number[]
}

/** Returns undefined unless the minimum number of holders have synced all roots. */
export async function leaseCopies(
  { id, members, pins, connector, ipfsNodeOf }: LeaseComponents,
  { roots, blocks, holders, minimum, isPublic }: LeasedWrite,
  call: AbortOptions
): Promise<LeasedCopies | undefined> {
  const peers = new Map<string, PeerIdString>()
  // A storing member could report a copy that it does not have, and may not move the fence.
  for (const { id: peer, status, storing } of members.list()) {
    const node = peer === id ? '' : ipfsNodeOf(peer)
    if (node !== undefined && status === 'alive' && !storing && holders.includes(peer)) peers.set(node, peer)
  }
  const features = connector.embedded?.leases
  const fence = features && peers.size >= minimum ? await pins.fences?.next(call) : undefined
  if (fence === undefined) return undefined
  const leases = roots.map((root) => ({ ...root, fence }))
  const leased = await features?.request({ leases, blocks, nodes: [...peers.keys()], count: minimum, isPublic }, call)
  return leased && { fence, peers: leased.nodes.map((node) => peers.get(node)!), sizes: leased.sizes }
}
