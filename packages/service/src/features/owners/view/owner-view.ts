/**
 * Builds an owner's view: the peer's operations, restricted to what one owner may see and do. The view lists what is
 * allowed, so any operation that is later added to the peer is closed to owners by default.
 */

import { ApiError } from '@quorate/client/api'
import type { ClusterPeer } from '@quorate/ports'
import { copiesOf } from '../../../pins/copies/copies-of.ts'
import type { OwnerViewComponents } from './components.ts'
import { ownerContent } from './view-content.ts'
import { ownerPins, ownerSizes, ownerTrash, pinOfOwner } from './view-pins.ts'

/** Returns an object with the `allowed` members. Calling any other method on it throws a `forbidden` error. */
export function only<T extends object>(owner: string, allowed: Partial<T> = {}): T {
  const refuse = (): never => {
    throw new ApiError('forbidden', `this request is for the operators of the cluster, not for the owner ${owner}`)
  }
  return new Proxy(allowed as T, { get: (own, key) => (key in own ? Reflect.get(own, key) : refuse) })
}

/**
 * Creates the view for one owner.
 *
 * @param ofFeatures - the operations that other features offer to this owner
 */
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
    trees: only(owner),
    backup: only(owner),
    health: only(owner),
    mirrors: only(owner),
    policy: only(owner),
    denials: only(owner),
    takedown: only(owner),
    owners: only(owner),
    ownerClaims: only(owner),
    ...ofFeatures
  })
  return view
}
