/**
 * Restricts versions and follows to those of one owner, by prefixing names and paths with the owner's name. A server
 * treats `<owner>/<name>` and `<owner>/ipns/…` as belonging to that owner, and charges the content to its quota.
 */

import { ApiError, type NameVersions, type PinOptions } from '@quorate/client/api'
import type { ClusterPeer, Follows, OwnedContent, SeriesParts, VersionsApi } from '@quorate/ports'
import { withOwner, withoutOwner } from '@quorate/rules'
import type { PeerParts } from '../../feature.ts'
import { asSeenBy } from '../own/owner-view.ts'
import { guardFollows, versionOperations } from './operations.ts'

interface OwnerSeriesComponents extends Pick<PeerParts, 'api' | 'denyList' | 'refuseIfReadOnly'> {
  readonly series: SeriesParts
}

/** Returns the function that fetches and measures content for an owner, within the owner's quota. */
export const measureOf = (peer: ClusterPeer, owner: string): OwnedContent['measure'] =>
  peer.ofOwner(owner).content.owned!.measure

function refusePeers(owner: string, { userAllocations }: PinOptions): void {
  if (userAllocations.length === 0) return
  const message = `only the operators of the cluster can choose the peers of a pin, and not the owner ${owner}`
  throw new ApiError('forbidden', message)
}

export function ownerVersions(parts: OwnerSeriesComponents, owner: string): VersionsApi {
  const { api: peer, series, refuseIfReadOnly } = parts
  const stored = (which: string): string => withOwner(owner, which)
  const answer = (asked: Promise<NameVersions>): Promise<NameVersions> =>
    asked.then((versions) => ({ ...versions, name: withoutOwner(versions.name) }), asSeenBy(owner))
  return versionOperations({
    copiesOf: (...call) => peer.ofOwner(owner).copiesOf(...call),
    refuseIfReadOnly,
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

export function ownerFollows({ series, refuseIfReadOnly }: OwnerSeriesComponents, owner: string): Follows {
  const follows = guardFollows(series.follows, refuseIfReadOnly, owner)
  return {
    ...follows,
    async add(path, pin, call) {
      refusePeers(owner, pin)
      return await follows.add(path, pin, call)
    }
  }
}
