/** The parts of a peer that this feature uses. */

import type { PeerParts, ServerParts } from '../feature.ts'

export type Peer = Pick<
  PeerParts,
  | 'api'
  | 'features'
  | 'config'
  | 'policy'
  | 'id'
  | 'rpc'
  | 'members'
  | 'pins'
  | 'tracker'
  | 'copies'
  | 'blocks'
  | 'connector'
  | 'refusing'
  | 'ipfsNodeOf'
  | 'denyList'
  | 'denyFiles'
  | 'refuseIfReadOnly'
  | 'onlyStores'
  | 'refreshMetric'
  | 'loggerFor'
>
export type Server = Pick<
  ServerParts,
  'raft' | 'consensus' | 'state' | 'servers' | 'allocate' | 'isLeader' | 'isAlive' | 'checks' | 'privacySwitch'
>
