/** Opens the Raft log and snapshots of a server, and starts its Raft node. */

import { join } from 'node:path'
import type { Logger } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { raftTiming, type ServiceConfig } from '@quorate/config'
import {
  createLibp2pTransport,
  type Libp2pTransport,
  openDiskReserve,
  openRaft,
  openSeenFile,
  openSegmentLog,
  openSnapshotStore,
  peerOf,
  QuarantineNeededError,
  type Raft,
  type SeenFile
} from '@quorate/raft'
import type { JoinedServer } from '../../cluster/bootstrap/server.ts'
import { Grants } from '../../cluster/consensus/grants.ts'
import { linkHandicap } from '../../cluster/consensus/quorum-report.ts'
import type { Network } from '../../cluster/network/network.ts'
import { nameIn, seedOf } from '../../node/data-folder/group-file.ts'
import { MIN_LEVEL, SUPPORTED_LEVEL } from '../../state/feature-levels.ts'
import type { OpResult } from '../../state/log/ops.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import { openFlightRecords } from '../flight-records.ts'

/** The file that stores what this server has seen of the other servers' logs (`PeersSeen` of `@quorate/raft`). */
const SEEN_FILE = 'peers-seen.json'

/** Maximum time that a stopping leader spends on handing its leadership to another server. */
const HAND_OVER_MS = 1_000

/**
 * A leader whose connections are open is replaced only after this much silence. A busy machine or a lost packet can
 * silence it for a second or two, and an election would not help then.
 */
const LEADER_SILENCE_MS = 3000

export interface RaftNodeInit extends Pick<JoinedServer, 'group' | 'nodeStart' | 'bootstrap' | 'knownPeers'> {
  readonly config: ServiceConfig
  readonly network: Network
  /**
   * The peers listed in the peerstore file. They are asked for Raft data that is damaged on this server, but are not
   * trusted for anything else.
   */
  readonly peerstorePeers: readonly PeerIdString[]
  /** Aborts the start of the Raft node. */
  readonly signal: AbortSignal
  readonly logger: (component: string) => Logger
}

export interface RaftNode extends AsyncDisposable {
  readonly raft: Raft<OpResult>
  readonly transport: Libp2pTransport
  readonly seen: SeenFile['seen']
  readonly grants: Grants
  /** Aborts when the start is cancelled, or when another server refuses this one during the start. */
  readonly starting: AbortSignal
  /**
   * Returns whether another server refuses this one because this server's data is older than what it had before, for
   * example after a restore from a disk backup.
   */
  isOlderCopy(): boolean
  /**
   * Sets the listener that is called when another server refuses this one as an older copy. Throws if such a refusal
   * has already aborted the start.
   */
  onRefused(listener: () => void): void
}

/** Opens the Raft node. If a part fails to open, the parts opened before it are closed again. */
export async function openRaftNode(init: RaftNodeInit, state: PinsetState): Promise<RaftNode> {
  const { config, network, group } = init
  const { dataFolder } = config.consensus.raft
  const logger = init.logger('raft')
  await using parts = new AsyncDisposableStack()
  const seenFile = await openSeenFile(join(dataFolder, SEEN_FILE))
  parts.defer(() => seenFile.close())

  const joined = group.joined && { ...group.joined, proof: Buffer.from(group.joined.proof, 'base64') }
  const grants = new Grants(network.privateKey, group.clusterId, joined?.proof)
  // If this server is refused while it is still repairing its log, the start is aborted, because no peer would help
  // with the repair.
  const refused = new AbortController()
  const starting = AbortSignal.any([init.signal, refused.signal])
  let listener: (() => void) | undefined
  let isOlderCopy = false
  let neededLevel = (): number => MIN_LEVEL
  const transport = createLibp2pTransport({
    libp2p: network.libp2p,
    nodeId: nameIn(group, network.id),
    clusterId: group.clusterId,
    incarnation: group.incarnation,
    nodeStart: init.nodeStart,
    featureLevel: SUPPORTED_LEVEL,
    seen: seenFile.seen,
    ...(joined === undefined ? {} : { proof: joined.proof }),
    readProof: (peer, proof) => grants.read(peer, proof),
    refuse: (peer, supported) => network.olderReleases.refusalOf(peer, { supported, needed: neededLevel() }),
    onRefused: (peer, reason) => logger.warn({ peer, reason }, 'a peer refuses our messages'),
    onOlderCopy: (_peer, reason) => {
      isOlderCopy = true
      if (listener === undefined) refused.abort(new QuarantineNeededError('history-lost', reason))
      else listener()
    },
    logger
  })
  const disk = openDiskReserve({ folder: dataFolder, releasesEarly: false, logger })
  let handicap = (): string | undefined => undefined
  const raft = await openRaft<OpResult>(
    {
      storage: openSegmentLog({ folder: dataFolder, seedContext: seedOf(group), reserve: disk }),
      disk,
      snapshots: openSnapshotStore({ folder: dataFolder }),
      transport,
      stateMachine: state,
      flightRecords: openFlightRecords(dataFolder),
      logger
    },
    {
      id: nameIn(group, network.id),
      handicap: () => handicap(),
      // Opening can take long, because a node with damaged data first repairs it from its peers and may have to wait
      // for them.
      signal: starting,
      supportedLevel: SUPPORTED_LEVEL,
      minLevel: MIN_LEVEL,
      knownPeers: [...init.knownPeers, ...init.peerstorePeers],
      ...(joined === undefined ? {} : { joined: { index: joined.index, members: joined.peers } }),
      options: { ...raftTiming(config.consensus.raft), leaderSilenceMs: LEADER_SILENCE_MS },
      seed: Number.parseInt(network.sessions.session.slice(-8), 16),
      ...(init.bootstrap === undefined ? {} : { bootstrap: init.bootstrap })
    }
  )
  neededLevel = () => Math.max(MIN_LEVEL, raft.status().level)
  const narrow = network.narrowLinks.servers
  handicap = () => (narrow.size === 0 ? undefined : linkHandicap(raft.status().config, narrow))
  parts.defer(() => raft.close({ handOverMs: HAND_OVER_MS }))
  raft.on('alarm', ({ code, detail, peer }) => {
    // A peer that has lost part of its log is refused from now on. It then finds out why
    // (`cluster/members/membership-watch.ts`).
    if (code === 'peer-lost-log' && peer !== undefined) transport.refuseNode(peer, detail)
  })
  logRoles(raft, init.logger)
  const running = parts.move()
  return {
    raft,
    transport,
    seen: seenFile.seen,
    grants,
    starting,
    isOlderCopy: () => isOlderCopy,
    onRefused: (next) => {
      listener = next
      refused.signal.throwIfAborted()
    },
    [Symbol.asyncDispose]: () => running.disposeAsync()
  }
}

function logRoles(raft: Raft<OpResult>, logger: (component: string) => Logger): void {
  let leads = false
  raft.on('role', ({ role, term, leader }) => {
    logger('raft').info({ role, term, leader: leader === undefined ? 'none' : peerOf(leader) }, 'role')
    if (leads === (role === 'leader')) return
    leads = role === 'leader'
    logger('cluster').info({ term }, leads ? 'cluster leadership acquired' : 'cluster leadership lost')
  })
}
