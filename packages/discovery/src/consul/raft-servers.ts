/** The servers in the configuration of Raft, with the names and addresses that gossip has for them. A server that has stopped is still one of them. */

import type { PeerIdString, RaftPeer } from '@quorate/client/api'
import { nodeOf } from '../catalog/snapshot.ts'
import type { ConsulApiComponents } from './context.ts'
import { hostAndPort, nodeId } from './json.ts'

export interface RaftServer {
  readonly peer: PeerIdString
  /** In the form of Consul's IDs. */
  readonly id: string
  /** Empty if gossip does not list the server. */
  readonly name: string
  /** Host and port. Empty if gossip does not list the server. */
  readonly address: string
  readonly votes: boolean
}

const UNLISTED = {
  name: '',
  address: '',
  addresses: [],
  status: 'failed',
  role: 'server',
  build: '',
  protocol: '',
  datacenter: '',
  tags: {}
} as const

/** @param state - of any server */
export function raftServers({ catalog }: ConsulApiComponents, state: RaftPeer): RaftServer[] {
  const nodes = new Map(catalog.read().nodes.map((node) => [node.id, node]))
  // Both sets of voters decide while the configuration changes.
  const voters = [...state.voters, ...state.outgoing]
  return [...new Set([...voters, ...state.learners])].map((peer) => {
    const node = nodes.get(peer) ?? nodeOf({ ...UNLISTED, id: peer })
    // A server that rejoins is a voter under its old name, and a learner under the one that it uses.
    const votes = voters.includes(peer) && !state.learners.includes(peer)
    return { peer, id: nodeId(node), name: node.name, address: hostAndPort(node), votes }
  })
}

/** The servers as this server knows them. A client asks for them, and prefers the answer of the leader. None while this node has no cluster. */
export async function readRaftServers(parts: ConsulApiComponents, signal: AbortSignal): Promise<RaftServer[]> {
  const own = parts.ownRaft()
  if (own !== undefined) return raftServers(parts, own)
  const answers: RaftPeer[] = []
  for await (const answer of parts.peer.peers.raft({ signal })) if (answer.error === '') answers.push(answer)
  const state = answers.find(({ role }) => role === 'leader') ?? answers[0]
  return state === undefined ? [] : raftServers(parts, state)
}
