/** The parts of a peer that this feature uses. */

import type { PeerParts, ServerParts } from '../feature.ts'

export type Peer = Pick<
  PeerParts,
  | 'api'
  | 'features'
  | 'config'
  | 'id'
  | 'rpc'
  | 'members'
  | 'pins'
  | 'lookUp'
  | 'tracker'
  | 'copies'
  | 'connector'
  | 'refusing'
  | 'denyList'
  | 'refuseIfReadOnly'
>
export type Server = Pick<
  ServerParts,
  'consensus' | 'state' | 'pins' | 'allocate' | 'holderCount' | 'keptContent' | 'isLeader' | 'checks' | 'privacy'
>
