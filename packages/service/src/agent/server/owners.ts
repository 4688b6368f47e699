/** Creates the parts of a server that keep owners and their claims, and the worker that fetches their pins. */

import type { BackgroundWorker } from '@quorate/base'
import { OwnerLog } from '../../consensus/owner-log.ts'
import { FetchWorker } from '../../owners/fetch-worker.ts'
import { LocalOwnerClaims, type LocalOwnerClaimsComponents } from '../../owners/local-claims.ts'
import { LocalOwners } from '../../owners/local-owners.ts'
import type { ClusterPeer } from '../../ports.ts'
import type { ReplicatedState } from './replicated-state.ts'

export interface OwnerParts {
  readonly owners: LocalOwners
  readonly ownerClaims: LocalOwnerClaims
  /** Not started yet. */
  fetchWorker(peer: ClusterPeer, pinTimeoutMs: number): BackgroundWorker
}

export function createOwners(
  { stored: state, consensus, pins, raft }: ReplicatedState,
  given: Pick<LocalOwnerClaimsComponents, 'requests' | 'content'>
): OwnerParts {
  const shared = { state, pins, log: new OwnerLog({ consensus, state }) }
  const owners = new LocalOwners(shared)
  const ownerClaims = new LocalOwnerClaims({ ...shared, ...given, consensus, owners })
  return {
    owners,
    ownerClaims,
    fetchWorker: (peer, pinTimeoutMs) =>
      new FetchWorker(
        {
          pending: ownerClaims.pending(),
          isLeader: () => raft.status().role === 'leader',
          contentOf: (owner) => peer.ofOwner(owner).content.owned!,
          async pendingPin(owner, cid) {
            const owned = await ownerClaims.get(owner, cid)
            return owned?.state === 'pending' ? owned.pin : undefined
          }
        },
        { pinTimeoutMs }
      )
  }
}
