/** The peer as one owner sees it. It is built from what is allowed, so a part that is added to the peer is closed to owners. */

import type { Semaphore } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { DenyListSource } from '@quorate/ipfs/dag'
import type { ClusterPeer, Members, Pins, SeriesParts } from '@quorate/ports'
import type { Copies } from '../../../content/upload/copies.ts'
import type { AskCopies } from '../../../pins/status/chosen-copies.ts'
import type { NameContents } from '../../names/own/name-content.ts'
import type { Rooms } from '../room.ts'
import { ownerContent } from './view-content.ts'
import { viewNames } from './view-names.ts'
import { ownerPins, ownerSizes, ownerTrash } from './view-pins.ts'
import { ownerFollows, ownerVersions } from './view-series.ts'

export interface OwnerViewComponents {
  /** As the operators see it. */
  readonly peer: ClusterPeer
  readonly pins: Pick<Pins, 'refresh' | 'claims'>
  readonly members: Members
  readonly askCopies: AskCopies
  /** For the bulk requests of all owners, so that those of the operators do not wait for them. */
  readonly batchSlots: Semaphore
  /** It refuses denied blocks. */
  readonly connector: IpfsConnector
  readonly denyList?: DenyListSource | undefined
  readonly copies: Copies
  readonly nameContents: NameContents
  readonly rooms: Rooms
  readonly series: SeriesParts
  /** @throws {ApiError} `read-only` if this peer must not change the cluster */
  readonly refuseFollower: () => void
}

/** An object with these members. Each other method throws. */
export function only<T extends object>(owner: string, allowed: Partial<T> = {}): T {
  const refuse = (): never => {
    throw new ApiError('forbidden', `this request is for the operators of the cluster, not for the owner ${owner}`)
  }
  return new Proxy(allowed as T, { get: (own, key) => (key in own ? Reflect.get(own, key) : refuse) })
}

export function ownerView(parts: OwnerViewComponents, owner: string): ClusterPeer {
  const { peer } = parts
  return only<ClusterPeer>(owner, {
    id: peer.id,
    version: peer.version,
    pins: ownerPins(parts, owner),
    sizes: ownerSizes(parts, owner),
    trash: ownerTrash(parts, owner),

    content: only<ClusterPeer['content']>(owner, ownerContent(parts, owner)),

    names: viewNames(peer.names, owner, () => parts.nameContents.ofOwner(owner, peer.ownerClaims)),
    versions: ownerVersions(parts, owner),
    follows: ownerFollows(parts, owner),

    peers: only(owner),
    blocks: only(owner),
    backup: only(owner),
    health: only(owner),
    mirrors: only(owner),
    denials: only(owner),
    takedown: only(owner),
    owners: only(owner),
    ownerClaims: only(owner)
  })
}
