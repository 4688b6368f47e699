/** The parts of a peer that this feature uses. */

import type { PeerParts, ServerParts } from '../feature.ts'

export type Peer = Pick<
  PeerParts,
  'config' | 'id' | 'clusterId' | 'rpc' | 'members' | 'leader' | 'swarm' | 'loggerFor' | 'refuseIfReadOnly'
>
export type Server = Pick<
  ServerParts,
  'raft' | 'consensus' | 'state' | 'pins' | 'founding' | 'monitor' | 'datacenters' | 'isLeader'
>
