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
  | 'trash'
  | 'connector'
  | 'refusing'
  | 'resolver'
  | 'denyList'
  | 'loggerFor'
  | 'blocks'
  | 'content'
  | 'status'
  | 'refuseIfReadOnly'
>
export type Server = Pick<
  ServerParts,
  'keptContent' | 'consensus' | 'state' | 'pins' | 'shards' | 'privacy' | 'isLeader' | 'checks'
>
