/** Creates the background workers of a server that belong to no feature. They do their work only on the leader. */

import type { BackgroundWorker, Logger } from '@quorate/base'
import { peerOf } from '@quorate/raft'
import { namesOf } from '../../cluster/consensus/member-names.ts'
import { hasCaughtUp } from '../../cluster/consensus/voter-choice.ts'
import { REPLACES_METRIC } from '../../cluster/monitor/informers/predecessors.ts'
import { followsSource } from '../../features/datacenters/index.ts'
import type { ServerParts } from '../../features/feature.ts'
import { Expiry } from '../../pins/placement/expiry.ts'
import { Repair } from '../../pins/placement/repair.ts'
import { Replacements } from '../../pins/placement/replacements.ts'
import { Retirement, type RetirementComponents } from '../../pins/placement/retirement.ts'
import { concerns } from '../../pins/tracker/decide.ts'
import { OldEntries } from '../../pins/trash/old-entries.ts'
import type { OpenNode } from '../open-node.ts'
import { repinGraceMs } from '../shared/components.ts'
import type { Peer } from '../shared/peer.ts'
import type { ReplicatedState } from './replicated-state.ts'

/** The parts of a server that its workers use. */
export interface Server extends ReplicatedState, Pick<ServerParts, 'allocate' | 'isAlive' | 'monitor'> {
  /** Returns the reason why no copy may be moved or removed at the moment, or undefined if there is none. */
  readonly pausedFor: () => string | undefined
}

/** Creates the worker that reallocates the pins of peers that are down or were removed. */
export function createRepair({ config, logger }: OpenNode, server: Server): Repair {
  const { pins, consensus, allocate } = server
  return new Repair(
    {
      ...server,
      pinset: pins,
      follow: (listener) => pins.follow(listener),
      choose: (pin, lost) =>
        allocate({
          pin: { ...pin, replicationFactorMin: 0 },
          existing: pin,
          userAllocations: [],
          excluded: lost,
          wantedMin: pin.replicationFactorMin
        }),
      reallocate: (cid, from, to, options) => consensus.reallocate(cid, from, to, options),
      logger: logger('repair')
    },
    repinGraceMs(config)
  )
}

/** Creates the workers that remove expired pins and old entries from the replicated state. */
export function createSweepers({ config, logger }: OpenNode, server: Server): BackgroundWorker[] {
  const { stateSyncIntervalMs, mirrors } = config.cluster
  const { state, pins, servers } = server
  const shared = { ...server, commonTime: servers.commonTime.bind(servers), logger: logger('cluster') }
  const follow = pins.follow.bind(pins)
  return [
    new Expiry(
      { ...shared, pinset: state, follow, followsSource: (claim) => followsSource(claim, mirrors) },
      stateSyncIntervalMs
    ),
    new OldEntries(shared, stateSyncIntervalMs)
  ]
}

/** Creates the worker that releases a replaced pin once its successor has its copies. */
export function createReplacements(
  { state, consensus, shards, pins, members, isLeader }: Server,
  { api, calls: { pinnedAt } }: Peer,
  logger: Logger
): BackgroundWorker {
  return new Replacements({
    state,
    consensus,
    shards,
    follow: (listener) => pins.follow(listener),
    isLeader,
    async hasCopies(cid, owner, call) {
      const view = owner === undefined ? api : api.ofOwner(owner)
      if ((await view.copiesOf(cid, call)).type !== 'reached') return false
      const pin = await pins.get(cid)
      if (pin?.type !== 'pin') return pin !== undefined
      // The pin's mode is checked at a holder, because a peer that has not seen the change yet reports an earlier
      // direct pin of the same CID as pinned.
      for (const { id } of members.list().filter((member) => member.status === 'alive' && concerns(pin, member)))
        if ((await pinnedAt(id, [pin], call).catch(() => []))[0] === true) return true
      return false
    },
    logger
  })
}

/** Creates the worker that removes lost members once they have been replaced. */
export function createRetirement(
  { config, network, pool, logger }: OpenNode,
  server: Server,
  content: RetirementComponents['content']
): BackgroundWorker {
  const { membership, raft, monitor } = server
  return new Retirement(
    {
      ...server,
      content,
      readBarrier: (options) => raft.readBarrier(options),
      replacedBy: (peer) => monitor.current(REPLACES_METRIC, peer)?.value.split(',') ?? [],
      isHeard: (peer) => network.connected().has(peer) || pool.isAlive(peer),
      isVoter(member) {
        const { config } = raft.status()
        // A server that rejoins without its data has two Raft names: the old one is a voter and the new one is a
        // learner. The server counts as a voter only when all its names do.
        return namesOf(config, member).every((name) => config.voters.includes(name))
      },
      hasCaughtUp(member) {
        const { peers, lastIndex } = raft.status()
        return member === network.id || peers.some((peer) => peerOf(peer.id) === member && hasCaughtUp(peer, lastIndex))
      },
      // The removal is never forwarded to a new leader, because that leader has not observed the whole grace period.
      async remove(peer, options) {
        await membership.removePeer(peer, options)
        pool.forget(peer)
      },
      logger: logger('cluster')
    },
    repinGraceMs(config)
  )
}
