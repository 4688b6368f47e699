/** The parts of a peer that this feature uses. */

import type { PeerParts, ServerParts } from '../feature.ts'

export type Peer = Pick<PeerParts, 'api' | 'config' | 'rpc' | 'members' | 'leader' | 'pins' | 'connector' | 'loggerFor'>
export type Server = Pick<ServerParts, 'consensus' | 'state'>
