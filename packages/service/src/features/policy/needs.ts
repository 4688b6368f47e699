/** The parts of a peer that this feature uses. */

import type { PeerParts, ServerParts } from '../feature.ts'

export type Peer = Pick<PeerParts, 'id' | 'rpc' | 'members' | 'policy' | 'loggerFor' | 'refuseIfReadOnly'>
export type Server = Pick<ServerParts, 'consensus' | 'state' | 'privacySwitch' | 'isLeader' | 'checks'>
