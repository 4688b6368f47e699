/** Creates the cluster's own names on a server, and the worker that republishes them. */

import type { AbortOptions } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { Announcement, Pins } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import type { RaftNodeInit } from '../../../agent/server/raft-node.ts'
import { FEATURE_LEVELS } from '../../../cluster/consensus/feature-levels.ts'
import type { RaftConsensus } from '../../../cluster/consensus/raft-consensus.ts'
import { rpcMethods } from '../../../cluster/rpc/methods.ts'
import type { OpResult } from '../../../state/ops.ts'
import type { PinsetState } from '../../../state/pinset-state.ts'
import type { NameRouting } from '../resolve/ipns-records.ts'
import { LocalNames } from './local-names.ts'
import { Republisher } from './republisher.ts'

const LEADER_TIMEOUT_MS = 2_000

export interface OwnNamesComponents {
  readonly state: PinsetState
  readonly raft: Raft<OpResult>
  readonly consensus: RaftConsensus
  readonly pins: Pick<Pins, 'refresh'>
  readonly routing: NameRouting | undefined
}

export function createOwnNames(
  { network: { id, rpc }, logger }: Pick<RaftNodeInit, 'network' | 'logger'>,
  { state, raft, consensus, pins, routing }: OwnNamesComponents
): { ownNames: LocalNames; republisher: Republisher } {
  const announcements = async (options: AbortOptions): Promise<ReadonlyMap<PeerIdString, Announcement>> => {
    const leader = consensus.leader()
    if (leader === undefined || leader === id) return republisher.announcements()
    const rows = rpc.stream(leader, rpcMethods.names.announcements, null, { ...options, timeoutMs: LEADER_TIMEOUT_MS })
    return new Map(await Array.fromAsync(rows).catch(() => []))
  }
  const ownNames = new LocalNames({
    state,
    consensus,
    routing,
    announcements,
    isSupported: () => raft.status().level >= FEATURE_LEVELS.names,
    catchUp: (options) =>
      consensus.withLeader('read the names', options, (_leader, signal) => consensus.readBarrier({ signal })),
    refresh: (options) => pins.refresh('default', options)
  })
  const isLeader = (): boolean => raft.status().role === 'leader'
  const republisher = new Republisher({ state, names: ownNames, routing, isLeader, logger: logger('names') })
  rpc.handleStream(rpcMethods.names.announcements, async function* () {
    yield* republisher.announcements()
  })
  return { ownNames, republisher }
}
