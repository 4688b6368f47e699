/** The routes under `/peers`, which list and manage the members of the cluster. */

import { drainProgressCodec, rebalanceProgressCodec } from '../health-codec.ts'
import { parsePeerId } from '../identifiers.ts'
import { peerAddCodec, peerInfoCodec } from '../peer-codec.ts'
import { raftLeaderCodec, raftPeerCodec } from '../raft-codec.ts'
import type { PeerIdString } from '../types.ts'
import { nothing, objectOf, route, streamOf } from './declare.ts'
import { peerParams } from './parameters.ts'
import { queryFlag, queryOf, queryText, unlessAbsent } from './query-of.ts'

export interface TransferQuery {
  /** The peer that should become the leader. If undefined, the voter that can take over soonest is chosen. */
  readonly to: PeerIdString | undefined
}
const transferQuery = queryOf<TransferQuery>({
  to: unlessAbsent(queryText('to', 'error decoding Peer ID', parsePeerId, String))
})

export interface PeerRemoveQuery {
  /** Remove a peer that is down even if it may have the only copy of content. */
  readonly allowLoss?: boolean
}
export const allowLossFlag = queryFlag('allow-loss')

export const peerRoutes = {
  peers: route('GET', '/peers', {
    role: 'read',
    answer: streamOf(peerInfoCodec),
    meaning: 'Lists all members of the cluster. The entry of a member that does not respond has the field `error` set.'
  }),
  peerAdd: route('POST', '/peers', {
    role: 'admin',
    body: peerAddCodec,
    answer: objectOf(peerInfoCodec),
    meaning: 'Adds a peer to the cluster as a member. The body is `{"peer_id": "…"}`.'
  }),
  peerRemove: route('DELETE', '/peers/:peer', {
    role: 'admin',
    params: peerParams,
    query: queryOf<PeerRemoveQuery>({ allowLoss: allowLossFlag }),
    answer: nothing,
    meaning:
      'Removes the member with this peer ID from the cluster. The request also succeeds if there is no such member. A member that is down and may have the only copy of content needs `allow-loss=true`.'
  }),
  peersRaft: route('GET', '/peers/raft', {
    isInternal: true,
    role: 'read',
    answer: streamOf(raftPeerCodec),
    meaning: 'Lists the Raft state of each member.'
  }),
  peerDrain: route('POST', '/peers/:peer/drain', {
    role: 'admin',
    params: peerParams,
    answer: streamOf(drainProgressCodec),
    meaning:
      'Drains a peer: moves all its pins to other peers, and reports progress until no pin is left. Removed pins that are still in the [trash](api-trash.md) are moved too. In each progress report, the field `removed` says how many of these have yet to move.'
  }),
  peerUndrain: route('DELETE', '/peers/:peer/drain', {
    role: 'admin',
    params: peerParams,
    answer: nothing,
    meaning: 'Cancels the draining of a peer, so that pins can be allocated to the peer again.'
  }),
  peerAllowPrivate: route('POST', '/peers/:peer/private', {
    role: 'admin',
    params: peerParams,
    answer: nothing,
    meaning: 'Allows a [storing member](../secure/storing-members.md) to hold private content, which it can then read.'
  }),
  peerForbidPrivate: route('DELETE', '/peers/:peer/private', {
    role: 'admin',
    params: peerParams,
    answer: nothing,
    meaning: 'Stops giving private content to a storing member, and moves its private copies to other members.'
  }),
  peersRebalance: route('POST', '/peers/rebalance', {
    role: 'admin',
    answer: streamOf(rebalanceProgressCodec),
    meaning: 'Moves pins between peers until all disks are equally full, and reports the progress.'
  }),
  peersTransfer: route('POST', '/peers/transfer', {
    role: 'admin',
    query: transferQuery,
    answer: objectOf(raftLeaderCodec),
    meaning:
      'Transfers the Raft leadership to the voter whose peer ID is given in `to`, and returns the new leader. Without `to`, the voter that can take over soonest is chosen.'
  })
}
