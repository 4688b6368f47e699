/** Creates the parts of a server that keep owners and their claims, and the workers that fetch their pins and delete what they leave behind. */

import type { BackgroundWorker } from '@quorate/base'
import type { ClusterPeer } from '@quorate/ports'
import type { ReplicatedState } from '../../agent/server/replicated-state.ts'
import { FetchWorker } from './fetch-worker.ts'
import { LocalOwnerClaims, type LocalOwnerClaimsComponents } from './local-claims.ts'
import { LocalOwners } from './local-owners.ts'
import { OwnerLog } from './owner-log.ts'
import { Sweeper, type SweeperComponents } from './sweeper.ts'

/** The removal of an owner waits this long for the members to delete its content. */
const SWEEP_MS = 10_000

export interface OwnerParts {
  readonly owners: LocalOwners
  readonly ownerClaims: LocalOwnerClaims
  /** Neither is started yet. */
  readonly sweeper: BackgroundWorker
  fetchWorker(peer: ClusterPeer, pinTimeoutMs: number): BackgroundWorker
}

export function createOwners(
  { stored: state, consensus, pins, raft, members }: ReplicatedState,
  given: Pick<LocalOwnerClaimsComponents, 'requests' | 'content'> & Pick<SweeperComponents, 'discardAt'>
): OwnerParts {
  const shared = { state, pins, log: new OwnerLog({ consensus, state, sweepMs: SWEEP_MS }) }
  const isLeader = (): boolean => raft.status().role === 'leader'
  const sweeper = new Sweeper({ ...shared, members, isLeader, discardAt: given.discardAt })
  const owners = new LocalOwners({ ...shared, sweeper })
  const ownerClaims = new LocalOwnerClaims({ ...shared, ...given, consensus, owners })
  return {
    owners,
    ownerClaims,
    sweeper,
    fetchWorker: (peer, pinTimeoutMs) =>
      new FetchWorker(
        {
          pending: ownerClaims.pending(),
          isLeader,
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
