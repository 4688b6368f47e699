/** The versions and follows of one owner. A server takes `<owner>/<name>` and `<owner>/ipns/…` for that owner's, and charges it. */

import { ApiError, type NameVersions, type PinOptions } from '@quorate/client/api'
import {
  type ClusterPeer,
  type Follows,
  type OwnedContent,
  type VersionsApi,
  withOwner,
  withoutOwner
} from '@quorate/ports'
import { type CopyCounters, guardFollows, versionOperations } from '../../names/versions/operations.ts'
import type { OwnerViewComponents } from './owner-view.ts'
import { asSeenBy } from './view-names.ts'
import { shownPin } from './view-status.ts'

/** Counts the copies that the owner has asked for, whatever other holders want. */
export function ownerCounters(
  { peer, members, connector }: Pick<CopyCounters, 'members' | 'connector'> & { readonly peer: ClusterPeer },
  owner: string
): CopyCounters {
  return {
    members,
    connector,
    pins: { get: (cid) => peer.ownerClaims.get(owner, cid).then((owned) => owned && shownPin(owned, members)) },
    status: (...call) => peer.ofOwner(owner).pins.status(...call)
  }
}

export const measureOf = (peer: ClusterPeer, owner: string): OwnedContent['measure'] =>
  peer.ofOwner(owner).content.owned!.measure

function refusePeers(owner: string, { userAllocations }: PinOptions): void {
  if (userAllocations.length === 0) return
  const message = `only the operators of the cluster can choose the peers of a pin, and not the owner ${owner}`
  throw new ApiError('forbidden', message)
}

export function ownerVersions(parts: OwnerViewComponents, owner: string): VersionsApi {
  const { peer, series, refuseFollower } = parts
  const stored = (which: string): string => withOwner(owner, which)
  const answer = (asked: Promise<NameVersions>): Promise<NameVersions> =>
    asked.then((versions) => ({ ...versions, name: withoutOwner(versions.name) }), asSeenBy(owner))
  return versionOperations({
    ...ownerCounters(parts, owner),
    refuseFollower,
    denyList: parts.denyList,
    content: { add: (...call) => peer.ofOwner(owner).content.add(...call) },
    versions: {
      list: (which, call) => answer(series.versions.list(stored(which), call)),
      stage: (which, ...rest) => series.versions.stage(stored(which), ...rest).catch(asSeenBy(owner)),
      switchTo: (which, to, call) => answer(series.versions.switchTo(stored(which), to, call))
    },
    async measure(cid, pin, claim, call) {
      refusePeers(owner, pin)
      return await measureOf(peer, owner)({ cid, mode: 'recursive' }, claim, { ...call, origins: pin.origins })
    }
  })
}

export function ownerFollows({ series, refuseFollower }: OwnerViewComponents, owner: string): Follows {
  const follows = guardFollows(series.follows, refuseFollower, owner)
  return {
    ...follows,
    async add(path, pin, call) {
      refusePeers(owner, pin)
      return await follows.add(path, pin, call)
    }
  }
}
