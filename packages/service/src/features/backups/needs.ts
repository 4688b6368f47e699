/** The parts of a peer that this feature uses. */

import type { PeerParts, ServerParts } from '../feature.ts'

export type Peer = Pick<
  PeerParts,
  | 'api'
  | 'features'
  | 'config'
  | 'policy'
  | 'id'
  | 'clusterId'
  | 'rpc'
  | 'members'
  | 'pins'
  | 'tracker'
  | 'connector'
  | 'ipfsNodeOf'
  | 'denyList'
  | 'services'
  | 'publishedServices'
  | 'metricTtlMs'
  | 'refreshMetric'
  | 'loggerFor'
  | 'blocks'
  | 'refuseIfReadOnly'
>
export type Server = Pick<
  ServerParts,
  | 'consensus'
  | 'state'
  | 'pins'
  | 'shards'
  | 'mayImport'
  | 'privacy'
  | 'privacySwitch'
  | 'tokens'
  | 'allocate'
  | 'monitor'
  | 'isAlive'
  | 'readiness'
  | 'openPrivateApi'
  | 'signal'
>
