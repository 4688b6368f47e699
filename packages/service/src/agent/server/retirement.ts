/** Creates the worker that removes lost members once they have been replaced. Called by `parts.ts`. */

import type { BackgroundWorker } from '@quorate/base'
import type { PeerMonitor } from '@quorate/ports'
import { peerOf } from '@quorate/raft'
import { namesOf } from '../../cluster/consensus/member-names.ts'
import { hasCaughtUp } from '../../cluster/consensus/voter-choice.ts'
import { REPLACES_METRIC } from '../../cluster/members/predecessors.ts'
import { Retirement, type RetirementComponents } from '../../pins/placement/retirement.ts'
import type { OpenNode } from '../open-node.ts'
import { repinGraceMs } from '../shared/components.ts'
import type { ReplicatedState } from './replicated-state.ts'

export function createRetirement(
  { config, network, pool, logger }: OpenNode,
  { members, membership, pins, raft }: ReplicatedState,
  { monitor, ...parts }: Pick<RetirementComponents, 'content' | 'pausedFor'> & { readonly monitor: PeerMonitor }
): BackgroundWorker {
  return new Retirement(
    {
      ...parts,
      members,
      pins,
      isLeader: () => raft.status().role === 'leader',
      readBarrier: (options) => raft.readBarrier(options),
      replacedBy: (peer) => monitor.current(REPLACES_METRIC, peer)?.value.split(',') ?? [],
      isHeard: (peer) => network.connected().has(peer) || pool.isAlive(peer),
      isVoter(server) {
        const { config } = raft.status()
        // A server that rejoins without its data is a voter under its old name, and a learner under the one that it uses.
        return namesOf(config, server).every((name) => config.voters.includes(name))
      },
      hasCaughtUp(server) {
        const { peers, lastIndex } = raft.status()
        return server === network.id || peers.some((peer) => peerOf(peer.id) === server && hasCaughtUp(peer, lastIndex))
      },
      // This is not forwarded to another leader, which has not seen the grace period pass.
      async remove(peer, options) {
        await membership.removePeer(peer, options)
        pool.forget(peer)
      },
      logger: logger('cluster')
    },
    repinGraceMs(config)
  )
}
