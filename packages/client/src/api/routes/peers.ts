/** The routes under `/peers`, which list and manage the members of the cluster. */

import { drainProgressCodec, rebalanceProgressCodec } from '../health-codec.ts'
import { parsePeerId } from '../identifiers.ts'
import { peerAddCodec, peerInfoCodec } from '../peer-codec.ts'
import { raftLeaderCodec, raftPeerCodec } from '../raft-codec.ts'
import type { PeerIdString } from '../types.ts'
import { nothing, objectOf, route, streamOf } from './declare.ts'
import { peerParams } from './parameters.ts'
import { queryOf, queryText } from './query-of.ts'

export interface TransferQuery {
  /** The peer that should become the leader. If undefined, the voter that can take over soonest is chosen. */
  readonly to: PeerIdString | undefined
}
const transferQuery = queryOf<TransferQuery>({
  to: queryText(
    'to',
    'error decoding Peer ID',
    (text) => (text === '' ? undefined : parsePeerId(text)),
    (to) => to
  )
})

export const peerRoutes = {
  peers: route('GET', '/peers', {
    role: 'read',
    answer: streamOf(peerInfoCodec),
    meaning: 'All members. `error` is set if a member does not answer.'
  }),
  peerAdd: route('POST', '/peers', {
    role: 'admin',
    body: peerAddCodec,
    answer: objectOf(peerInfoCodec),
    meaning: 'Adds the peer with this ID as a member. The body is `{"peer_id": "…"}`.'
  }),
  peerRemove: route('DELETE', '/peers/:peer', {
    role: 'admin',
    params: peerParams,
    answer: nothing,
    meaning: 'Removes a member. Succeeds also if there is none with this ID.'
  }),
  peersRaft: route('GET', '/peers/raft', {
    role: 'read',
    answer: streamOf(raftPeerCodec),
    meaning: 'The Raft state of each member. Not part of IPFS Cluster’s API.'
  }),
  peerDrain: route('POST', '/peers/:peer/drain', {
    role: 'admin',
    params: peerParams,
    answer: streamOf(drainProgressCodec),
    meaning:
      'Moves the pins of a peer to others, and reports the number of remaining pins until it is 0. `removed` counts those that only the trash keeps. Not part of IPFS Cluster’s API.'
  }),
  peerUndrain: route('DELETE', '/peers/:peer/drain', {
    role: 'admin',
    params: peerParams,
    answer: nothing,
    meaning: 'Lets a drained peer hold pins again. Not part of IPFS Cluster’s API.'
  }),
  peersRebalance: route('POST', '/peers/rebalance', {
    role: 'admin',
    answer: streamOf(rebalanceProgressCodec),
    meaning:
      'Moves pins until the disks of all peers are equally full, and reports the progress. Not part of IPFS Cluster’s API.'
  }),
  peersTransfer: route('POST', '/peers/transfer', {
    role: 'admin',
    query: transferQuery,
    answer: objectOf(raftLeaderCodec),
    meaning:
      'Transfers leadership to the voter `to`, or to the best successor, and returns the new leader. Not part of IPFS Cluster’s API.'
  })
}
