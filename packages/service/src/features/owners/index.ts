/**
 * The owners feature. Owners are people or projects that share one cluster, each with its own tokens, pins and quota
 * (`docs/reference/owners.md`).
 *
 * - `view/` restricts the peer's operations to what one owner may see and do.
 * - `fetch-worker.ts` runs on the leader, and fetches and measures the content that owners pin by CID.
 * - `sweeper.ts` makes the members delete content that owners have stopped claiming.
 */

import { FairSlots } from '@quorate/base'
import type { OwnerClaims, OwnersApi } from '@quorate/ports'
import { answer } from '../../client-role/relay.ts'
import { chosenCopies } from '../../pins/copies/chosen-copies.ts'
import { MAX_BATCHES } from '../../pins/requests/pin-lines.ts'
import type { PredecessorOf } from '../../pins/tracker/run.ts'
import type { Feature, FeatureParts } from '../feature.ts'
import { connectBaseCounts } from './base-counts.ts'
import { claimCalls, ownerCalls, ownerMethods } from './calls.ts'
import { connectDiscards } from './discard.ts'
import { FetchWorker } from './fetch-worker.ts'
import { answerChanges } from './followed-changes.ts'
import { guardOwners } from './guard.ts'
import { LocalOwnerClaims } from './local-claims.ts'
import { LocalOwners } from './local-owners.ts'
import type { Peer, Server } from './needs.ts'
import { OwnerLog } from './owner-log.ts'
import { OwnerRequests } from './owner-request.ts'
import { answerPredecessors, localPredecessors, remotePredecessors } from './predecessors.ts'
import { remoteOwnerClaims, remoteOwners } from './remote-owners.ts'
import { Rooms } from './room.ts'
import { ownerRoutes } from './routes.ts'
import { Strays } from './strays.ts'
import { Sweeper } from './sweeper.ts'
import { OwnerEvents } from './view/owner-events.ts'
import { ownerView } from './view/owner-view.ts'
import { pinOfOwner } from './view/view-pins.ts'

export { bytesBesideTree, lastingBytes, refuseExcess, uploadedBytes } from './allowance.ts'
// Used by the features backups and files.
export { measureDag } from './measure.ts'
export { OwnerLog } from './owner-log.ts'
export { refuseCopies } from './owner-request.ts'
export { purgeAdvice } from './room.ts'
export * from './saved-owners.ts'

/** How long the removal of an owner waits for the members to delete the owner's content. */
const SWEEP_MS = 10_000

type Api = 'owners' | 'ownerClaims' | 'ofOwner'

export const owners = {
  calls: [ownerCalls, claimCalls, ownerMethods],
  routes: ownerRoutes,
  onServer(peer, server) {
    const { config, api } = peer
    const parts = { ...peer, ...server, log: new OwnerLog({ ...server, sweepMs: SWEEP_MS }) }
    const strays = new Strays((name) => server.state.owners.all.get(name))
    const sweeper = new Sweeper({ ...parts, strays, discardAt: connectDiscards(peer) })
    const owners = new LocalOwners({ ...parts, sweeper })
    const requests = new OwnerRequests({ ...server, replication: config.cluster })
    const ownerClaims = new LocalOwnerClaims({ ...parts, owners, requests })
    const fetchWorker = new FetchWorker(
      {
        pending: ownerClaims.pending(),
        isLeader: server.isLeader,
        contentOf: (owner) => api.ofOwner(owner).content.owned!,
        async pendingPin(owner, cid) {
          const owned = await ownerClaims.get(owner, cid)
          return owned?.state === 'pending' ? owned.pin : undefined
        }
      },
      { pinTimeoutMs: config.ipfsConnector.pinTimeoutMs }
    )
    const common = onEveryPeer(peer, owners, ownerClaims, localPredecessors(server.state))
    return {
      ...common,
      hooks: {
        ...common.hooks,
        strays,
        ownerPins: {
          claimFor: (owner, cid, options) => ownerClaims.ofSeries(owner, cid, options),
          pinOf: (owner, cid) => pinOfOwner({ peer: api, members: peer.members }, owner, cid)
        }
      },
      workers: [sweeper, fetchWorker],
      start() {
        answer(ownerCalls, owners, server.checks)
        answer(claimCalls, ownerClaims, server.checks)
        answerChanges(peer.rpc, ownerClaims, server.checks)
        answerPredecessors(server)
      }
    }
  },
  onClient(peer, client) {
    connectDiscards(peer)
    return onEveryPeer(peer, remoteOwners(client), remoteOwnerClaims(client), remotePredecessors(client))
  }
} satisfies Feature<Api, Peer, Server>

function onEveryPeer(
  peer: Peer,
  owners: OwnersApi,
  ownerClaims: OwnerClaims,
  predecessorOf: PredecessorOf
): FeatureParts<Api> {
  const viewParts = {
    ...peer,
    peer: peer.api,
    connector: peer.refusing,
    rooms: new Rooms(owners, { canDiscard: peer.connector.embedded !== undefined }),
    baseCountsOf: connectBaseCounts(peer, ownerClaims),
    askCopies: chosenCopies(peer, peer.id),
    // Owners get fewer slots than operators, because a small batch can make a server read much more data than the
    // request contains (see `local-claims.ts`).
    batchSlots: new FairSlots(MAX_BATCHES / 4, MAX_BATCHES / 8)
  }
  const events = new OwnerEvents(viewParts)
  return {
    api: {
      ...guardOwners({ owners, ownerClaims }, peer.refuseIfReadOnly),
      ofOwner: (owner) =>
        ownerView(viewParts, owner, Object.assign({}, ...peer.features.all.map((other) => other.ofOwner?.(owner))))
    },
    hooks: { predecessorOf, ownerEvents: (...call) => events.follow(...call) }
  }
}
