/**
 * Lists the servers in the Raft configuration, with the names and addresses that gossip knows for them. A server that
 * has stopped is still listed, because it is still in the Raft configuration.
 */

import type { PeerIdString, RaftPeer } from '@quorate/client/api'
import { nodeOf } from '../catalog/snapshot.ts'
import type { ConsulApiComponents } from './context.ts'
import { hostAndPort, nodeId } from './json.ts'

export interface RaftServer {
  readonly peer: PeerIdString
  /** The server's node ID as a UUID, which is the form that Consul uses. */
  readonly id: string
  /** The server's node name. Empty if gossip does not list the server. */
  readonly name: string
  /** The server's address as `host:port`. Empty if gossip does not list the server. */
  readonly address: string
  readonly votes: boolean
}

const UNLISTED = { name: '', addresses: [], status: 'failed', role: 'server', datacenter: '', tags: {} } as const

/**
 * Lists the voters and learners of a Raft configuration.
 *
 * @param state - the Raft state that any one server reports
 */
export function raftServers({ catalog }: ConsulApiComponents, state: RaftPeer): RaftServer[] {
  const nodes = new Map(catalog.read().nodes.map((node) => [node.id, node]))
  // During a membership change, the old and the new set of voters both have a vote.
  const voters = [...state.voters, ...state.outgoing]
  return [...new Set([...voters, ...state.learners])].map((peer) => {
    const node = nodes.get(peer) ?? nodeOf({ ...UNLISTED, id: peer })
    // A server that rejoins can be in both lists: its previous incarnation is a voter, and its current incarnation is a
    // learner. Such a server does not vote yet.
    const votes = voters.includes(peer) && !state.learners.includes(peer)
    return { peer, id: nodeId(node), name: node.name, address: hostAndPort(node), votes }
  })
}

/**
 * Lists the servers in the Raft configuration. A server uses its own Raft state. A client asks the servers, and prefers
 * the leader's response. The list is empty while this node is in no cluster.
 */
export async function readRaftServers(parts: ConsulApiComponents, signal: AbortSignal): Promise<RaftServer[]> {
  const own = parts.ownRaft()
  if (own !== undefined) return raftServers(parts, own)
  const answers: RaftPeer[] = []
  for await (const answer of parts.peer.peers.raft({ signal })) if (answer.error === '') answers.push(answer)
  const state = answers.find(({ role }) => role === 'leader') ?? answers[0]
  return state === undefined ? [] : raftServers(parts, state)
}
