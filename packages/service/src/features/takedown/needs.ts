/** The parts of a peer that this feature uses. */

import type { PeerParts, ServerParts } from '../feature.ts'

export type Peer = Pick<
  PeerParts,
  | 'api'
  | 'config'
  | 'id'
  | 'clusterId'
  | 'rpc'
  | 'members'
  | 'pins'
  | 'ownPins'
  | 'lookUp'
  | 'tracker'
  | 'connector'
  | 'denyFiles'
  | 'onlyStores'
  | 'metricTtlMs'
  | 'loggerFor'
  | 'blocks'
  | 'refuseIfReadOnly'
>
export type Server = Pick<
  ServerParts,
  'consensus' | 'state' | 'pins' | 'shards' | 'monitor' | 'isAlive' | 'readiness' | 'checks'
>
