/** Opens the consensus data of a server and takes part in consensus. */

import { join } from 'node:path'
import type { Logger } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { raftTiming, type ServiceConfig } from '@quorate/config'
import {
  createLibp2pTransport,
  type Libp2pTransport,
  openDiskReserve,
  openFlightRecordFiles,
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
import type { Network } from '../../cluster/network/network.ts'
import { nameIn, seedOf } from '../../node/data-folder/group-file.ts'
import { blankKeys } from '../../state/blank-keys.ts'
import { SUPPORTED_LEVEL } from '../../state/feature-levels.ts'
import type { OpResult } from '../../state/ops.ts'
import type { PinsetState } from '../../state/pinset-state.ts'

/** What this peer knows of the logs of the others (`PeersSeen` of `@quorate/raft`). */
const SEEN_FILE = 'peers-seen.json'

/** A folder in that of the consensus data, with the inputs that led to a halt, for a replay. */
const FLIGHT_RECORDS = 'flight-records'

/** How long a leader that stops may take to hand over. */
const HAND_OVER_MS = 1_000

type FlightRecords = ReturnType<typeof openFlightRecordFiles>

const withoutKeys = (files: FlightRecords): FlightRecords => ({
  save: (parts) => files.save(Iterator.from(parts).map(blankKeys))
})

export interface RaftNodeInit extends Pick<JoinedServer, 'group' | 'nodeStart' | 'bootstrap' | 'knownPeers'> {
  readonly config: ServiceConfig
  readonly network: Network
  /** The peers whose addresses are on disk. They are asked for data that is damaged here, and not trusted otherwise. */
  readonly peerstorePeers: readonly PeerIdString[]
  /** Ends the start. */
  readonly signal: AbortSignal
  readonly logger: (component: string) => Logger
}

export interface RaftNode extends AsyncDisposable {
  readonly raft: Raft<OpResult>
  readonly transport: Libp2pTransport
  readonly seen: SeenFile['seen']
  readonly grants: Grants
  /** Aborts when the start must end, also because other nodes refuse this one. */
  readonly starting: AbortSignal
  /** Whether another node refuses this one, because it has seen newer data of it. */
  isOlderCopy(): boolean
  /** From now on `listener` is called when another node refuses this one, because it has seen newer data of it. */
  onRefused(listener: () => void): void
}

/** What was opened is closed again if a part fails. */
export async function openRaftNode(init: RaftNodeInit, state: PinsetState): Promise<RaftNode> {
  const { config, network, group } = init
  const { dataFolder } = config.consensus.raft
  const logger = init.logger('raft')
  await using parts = new AsyncDisposableStack()
  const seenFile = await openSeenFile(join(dataFolder, SEEN_FILE))
  parts.defer(() => seenFile.close())

  const joined = group.joined && { ...group.joined, proof: Buffer.from(group.joined.proof, 'base64') }
  const grants = new Grants(network.privateKey, group.clusterId, joined?.proof)
  // Aborts the start of a node that is refused while it still repairs its log, because no peer would help it.
  const refused = new AbortController()
  const starting = AbortSignal.any([init.signal, refused.signal])
  let listener: (() => void) | undefined
  let isOlderCopy = false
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
    onRefused: (peer, reason) => logger.warn({ peer, reason }, 'a peer refuses our messages'),
    onOlderCopy: (_peer, reason) => {
      isOlderCopy = true
      if (listener === undefined) refused.abort(new QuarantineNeededError('history-lost', reason))
      else listener()
    },
    logger
  })
  const disk = openDiskReserve({ folder: dataFolder, releasesEarly: false, logger })
  const raft = await openRaft<OpResult>(
    {
      storage: openSegmentLog({ folder: dataFolder, seedContext: seedOf(group), reserve: disk }),
      disk,
      snapshots: openSnapshotStore({ folder: dataFolder }),
      transport,
      stateMachine: state,
      flightRecords: withoutKeys(openFlightRecordFiles({ folder: join(dataFolder, FLIGHT_RECORDS) })),
      logger
    },
    {
      id: nameIn(group, network.id),
      // A node that is damaged repairs itself from its peers first, and may have to wait for them.
      signal: starting,
      supportedLevel: SUPPORTED_LEVEL,
      knownPeers: [...init.knownPeers, ...init.peerstorePeers],
      ...(joined === undefined ? {} : { joined: { index: joined.index, members: joined.peers } }),
      options: raftTiming(config.consensus.raft),
      seed: Number.parseInt(network.sessions.session.slice(-8), 16),
      ...(init.bootstrap === undefined ? {} : { bootstrap: init.bootstrap })
    }
  )
  parts.defer(() => raft.close({ handOverMs: HAND_OVER_MS }))
  raft.on('alarm', ({ code, detail, peer }) => {
    // That node is refused from now on, and finds out why (`membership-watch.ts`).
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
