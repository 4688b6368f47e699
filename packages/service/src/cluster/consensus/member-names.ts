/**
 * Translates between node names in a Raft configuration and peer IDs. In consensus, a peer gets a new name each time it starts with an empty
 * data folder (`nodeNameOf` of `@quorate/raft`). Everywhere else it is known by its peer ID. While a peer that lost its data rejoins, the
 * configuration has two names of it: the old voter and the new learner. Pure.
 */

import type { PeerIdString } from '@quorate/client/api'
import { type ClusterConfig, type NodeId, peerOf } from '@quorate/raft'

/** Returns the peer IDs for these node names, sorted and without duplicates. */
export const peersOf = (names: readonly NodeId[]): PeerIdString[] => [...new Set(names.map(peerOf))].sort()

/** All names in a configuration. */
export const namesIn = ({ voters, outgoing, learners }: ClusterConfig): NodeId[] => [
  ...new Set([...voters, ...outgoing, ...learners])
]

/** The names that one peer has in a configuration. */
export const namesOf = (config: ClusterConfig, peer: PeerIdString): NodeId[] =>
  namesIn(config).filter((name) => peerOf(name) === peer)
