/**
 * Translates between peer IDs and the node names in a Raft configuration. In consensus, a peer gets a new node name
 * each time it starts with an empty data folder (`nodeNameOf` of `@quorate/raft`). Everywhere else, it is known by its
 * peer ID. While a peer that lost its data is rejoining, it appears in the configuration twice: as a voter under its
 * old name, and as a learner under its new name.
 */

import type { PeerIdString } from '@quorate/client/api'
import { type ClusterConfig, type NodeId, peerOf } from '@quorate/raft'

/** Returns the peer IDs for these node names, sorted and without duplicates. */
export const peersOf = (names: readonly NodeId[]): PeerIdString[] => [...new Set(names.map(peerOf))].sort()

/** Returns all node names in a configuration. */
export const namesIn = ({ voters, outgoing, learners }: ClusterConfig): NodeId[] => [
  ...new Set([...voters, ...outgoing, ...learners])
]

/** Returns the node names that one peer has in a configuration. */
export const namesOf = (config: ClusterConfig, peer: PeerIdString): NodeId[] =>
  namesIn(config).filter((name) => peerOf(name) === peer)
