/**
 * Decides from which peers a node accepts messages: from the members that it knows, and from peers that one of these
 * members added later. The second group is necessary because a node that was away may have to follow or elect a leader
 * that joined in the meantime, while none of the members that it knows is running.
 *
 * A member that adds a peer signs a grant for it. A grant counts only if its index is above the index up to which the
 * receiver knows the configurations. Up to that index, the receiver's own log says whether the peer is a member. So a
 * removed peer cannot use its old grant.
 *
 * Used by `libp2p-transport.ts` and by the simulator. `driver.ts` passes on which members the node knows. Peers are
 * identified by their peer IDs here, not by their names in a configuration.
 */

import type { Grant, KnownMembers } from '../ports.ts'
import { peerOf } from './node-name.ts'

/** `KnownMembers`, with peer IDs instead of names. */
export interface KnownPeers {
  readonly index: number
  readonly peers: ReadonlySet<string>
}

export const peersOf = ({ index, members }: KnownMembers): KnownPeers => ({
  index,
  peers: new Set(members.map(peerOf))
})

/**
 * @param grants - the proof of the peer: its own grant, then that of the issuer, and so on. Read only as far as
 *   necessary.
 */
export function isAdmitted(known: KnownPeers, peer: string, grants: Iterable<Grant>): boolean {
  if (known.peers.has(peer)) return true
  let subject = peer
  for (const grant of grants) {
    if (grant.subject !== subject || grant.index <= known.index) return false
    if (known.peers.has(grant.issuer)) return true
    subject = grant.issuer
  }
  return false
}
