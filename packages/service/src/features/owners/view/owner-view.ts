/** The peer as one owner sees it. It is built from what is allowed, so a part that is added to the peer is closed to owners. */

import { ApiError } from '@quorate/client/api'
import type { ClusterPeer } from '@quorate/ports'
import { copiesOf } from '../../../pins/status/copies-of.ts'
import type { OwnerViewComponents } from './components.ts'
import { ownerContent } from './view-content.ts'
import { ownerPins, ownerSizes, ownerTrash, pinOfOwner } from './view-pins.ts'

/** An object with these members. Each other method throws. */
export function only<T extends object>(owner: string, allowed: Partial<T> = {}): T {
  const refuse = (): never => {
    throw new ApiError('forbidden', `this request is for the operators of the cluster, not for the owner ${owner}`)
  }
  return new Proxy(allowed as T, { get: (own, key) => (key in own ? Reflect.get(own, key) : refuse) })
}

/** @param ofFeatures - the operations that other features open to this owner */
export function ownerView(parts: OwnerViewComponents, owner: string, ofFeatures: Partial<ClusterPeer>): ClusterPeer {
  const { peer } = parts
  const view: ClusterPeer = only<ClusterPeer>(owner, {
    id: peer.id,
    version: peer.version,
    pins: ownerPins(parts, owner),
    sizes: ownerSizes(parts, owner),
    trash: ownerTrash(parts, owner),

    content: only<ClusterPeer['content']>(owner, ownerContent(parts, owner)),

    copiesOf: (cid, call) =>
      copiesOf(
        {
          ...parts,
          pins: { get: (cid) => pinOfOwner(parts, owner, cid) },
          status: (...asked) => view.pins.status(...asked)
        },
        cid,
        call
      ),

    peers: only(owner),
    blocks: only(owner),
    backup: only(owner),
    health: only(owner),
    mirrors: only(owner),
    denials: only(owner),
    takedown: only(owner),
    owners: only(owner),
    ownerClaims: only(owner),
    ...ofFeatures
  })
  return view
}
