/**
 * Prepares the data on which a peer runs: reads the folder, lets `plan.ts` decide, and then forms a cluster, joins one, rejoins one, or
 * continues with the existing data. `run-server.ts` calls this and then starts the peer.
 */

import { setTimeout as delay } from 'node:timers/promises'
import type { Logger } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import { type ClusterConfig, type DiskPosition, inspectGroup, type NodeId, peerOf } from '@quorate/raft'
import type { Endpoints } from '../agent/endpoints.ts'
import type { RunDaemonOptions } from '../cli/daemon-options.ts'
import type { ServiceConfig } from '../config/schema.ts'
import { namesIn, peersOf } from '../consensus/member-names.ts'
import {
  clusterIdOfPeerset,
  DamagedFileError,
  foundingGroup,
  type Group,
  mendGroup,
  nameIn,
  newGroup,
  newIncarnation,
  randomClusterId,
  readGroup,
  readMembership,
  seedOf,
  writeGroup,
  writeMembership
} from '../data-folder/group-file.ts'
import type { PeerstoreFile } from '../data-folder/peerstore-file.ts'
import { StartError } from '../errors.ts'
import type { Pool } from '../members/pool.ts'
import type { Network } from '../network/network.ts'
import { moveAside, moveStrayData, setImportAside, takeTrackerBack } from './back-up-data.ts'
import type { Founding } from './bootstrap-expect.ts'
import { agreeOnFirstMembers } from './init-peerset.ts'
import { askToJoin, type JoinAnswer } from './join.ts'
import { listOldPins } from './old-pins.ts'
import { askNamedPeers, useNamedPeers } from './own-cluster.ts'
import { clusterOf, type Found, needsNoJoin, type Plan, planStart } from './plan.ts'
import { rejoin } from './rejoin.ts'
import { waitForCluster } from './wait-for-cluster.ts'

/** An answer to a join comes after the target has found its leader and committed a change. */
const JOIN_MARGIN_MS = 5_000

/** Before a server asks again to join a cluster that it knows by gossip. */
const JOIN_PAUSE_MS = 2_000

/** What a disk without a log holds. */
export const EMPTY_DISK: DiskPosition = { term: 0, lastIndex: 0 }

/** What one run of a daemon has to work with, once its network is open. */
export interface Context {
  readonly config: ServiceConfig
  readonly options: RunDaemonOptions
  readonly network: Network
  readonly peerstore: PeerstoreFile
  /** IDs that the operator wrote addresses of. */
  readonly peerstorePeers: readonly string[]
  /** The nodes that this one knows by gossip. */
  readonly pool: Pool
  readonly founding: Founding
  readonly endpoints: Endpoints
  readonly logger: (component: string) => Logger
  /** Why the existing data must not be used, if this process has learned so. */
  readonly lost: string | undefined
  /** Aborts when the daemon is told to stop. */
  readonly stop: AbortSignal
}

/** The exit code, or the reason why the daemon has to start again without its current data. */
export type Outcome = { readonly exitCode: number } | { readonly lost: string }

/**
 * How a server without data gets into a cluster.
 *
 * - `auto`: as IPFS Cluster does. It forms a cluster alone, or with the peers of `init_peerset`.
 * - `single`: it forms a cluster alone.
 * - `expect`: it forms a cluster with a number of other servers, or joins one.
 * - `wait`: it joins one.
 */
export type StartMode = 'auto' | 'single' | 'expect' | 'wait'

export function startMode(
  { cluster, consensus }: ServiceConfig,
  { bootstrapSingle, server }: Pick<RunDaemonOptions, 'bootstrapSingle' | 'server'>
): StartMode {
  const { bootstrapExpect } = consensus.raft
  if (bootstrapSingle || bootstrapExpect === 1) return 'single'
  if (bootstrapExpect > 1) return 'expect'
  const joins = cluster.startJoin.length + cluster.retryJoin.length > 0 || cluster.autoJoin
  return server || joins ? 'wait' : 'auto'
}

/** Looks at what is there, and decides. @returns `namedMembers`: the other members, if a peer of `--bootstrap` has listed them */
export async function makePlan(
  context: Context
): Promise<{ plan: Plan; position: DiskPosition; namedMembers: readonly string[] }> {
  const { config, options, network, founding, lost } = context
  const raft = config.consensus.raft
  let damage: string | undefined
  const orDamaged = (error: unknown): undefined => {
    if (!(error instanceof DamagedFileError)) throw error
    damage ??= error.message
  }
  const group = await mendGroup(raft.dataFolder).catch(orDamaged)
  const membership = await readMembership(config.folder).catch(orDamaged)
  if (group !== undefined && peerOf(nameIn(group, network.id)) !== network.id) {
    throw new StartError(
      `the consensus data in ${raft.dataFolder} is that of peer ${peerOf(nameIn(group, network.id))}, and this peer is ${network.id}: move it away, or put its identity.json back`
    )
  }
  const stored = group === undefined ? undefined : await inspect(raft.dataFolder, group)
  const unreadable = typeof stored === 'string' ? stored : undefined
  const { position, members } =
    stored === undefined || typeof stored === 'string' ? { position: EMPTY_DISK, members: [] } : stored
  const found: Found = {
    self: network.id,
    group,
    lost: lost ?? unreadable ?? (group === undefined ? damage : undefined),
    logIsEmpty: position.lastIndex === 0,
    members,
    // Written at the first READY: where it is damaged, this peer was a member.
    membership:
      membership ?? (group && damage !== undefined ? { clusterId: group.clusterId, state: 'member' } : undefined),
    bootstrap: options.bootstrap,
    bootstrapSingle: startMode(config, options) === 'single',
    singleName: options.names?.['bootstrap-single'] ?? options.names?.['bootstrap-expect'],
    initPeerset: raft.initPeerset,
    waits: ['wait', 'expect'].includes(startMode(config, options)),
    hasPromised: founding.accepted() !== undefined
  }
  const clusterId = clusterOf(found)
  const answers = clusterId === undefined ? [] : await askNamedPeers(context)
  if (!needsNoJoin(found, answers, context.peerstorePeers))
    return { plan: planStart(found), position, namedMembers: [] }
  const own = answers.filter((answer) => answer.clusterId === clusterId)
  await useNamedPeers(own, context)
  const listed = new Set(own.flatMap(({ peers }) => peers.map(({ id }) => id)))
  const namedMembers = [...listed].filter((id) => id !== network.id)
  return { plan: planStart({ ...found, bootstrap: [] }), position, namedMembers }
}

/** Tells the operator where the API listens, if the node may wait long for its cluster. */
export function announceWaiting({ endpoints, logger }: Context): void {
  logger('cluster').info({ api: endpoints.apiAddresses }, 'listening, but not ready yet')
}

/** @returns how far the disk reaches, and who the members are; or, in words, why nobody can tell any more how this peer voted */
async function inspect(
  dataFolder: string,
  group: Group
): Promise<{ readonly position: DiskPosition; readonly members: readonly string[] } | string> {
  try {
    const stored = await inspectGroup(dataFolder, { seedContext: seedOf(group) })
    if (stored === undefined) return { position: EMPTY_DISK, members: [] }
    const { hardState, damaged, lastIndex, config } = stored
    return {
      position: { term: hardState.term, lastIndex: damaged ? undefined : lastIndex },
      members: peersOf(namesIn(config))
    }
  } catch (error) {
    if (error instanceof Error && error.name === 'HardStateLostError') return error.message
    throw error
  }
}

/** What the peer is to run on. */
export interface Start {
  readonly group: Group
  /** Whether the data begins with this start. */
  readonly fresh: boolean
  readonly bootstrap: ClusterConfig | undefined
  readonly knownPeers: readonly string[]
  /** Whether the start fails without a leader. */
  readonly forming: boolean
}

/**
 * Does what was decided.
 *
 * @returns what to run on; or that this peer was removed while it was away
 * @throws {StartError} when it cannot be done; nothing on this peer was changed then
 */
export async function carryOut(plan: Exclude<Plan, { type: 'refuse' }>, context: Context): Promise<Start | 'removed'> {
  const { config, network, peerstore, logger, stop } = context
  const log = logger('cluster')
  const raft = config.consensus.raft
  switch (plan.type) {
    case 'restart': {
      // This is no warning, because the option may stay in a start script.
      if (raft.bootstrapExpect > 0 && !plan.forming)
        log.info(
          `${context.options.names?.['bootstrap-expect'] ?? 'bootstrap_expect'} has no effect: this peer is already in a cluster`
        )
      else if (plan.note !== undefined) log.warn(plan.note)
      // Data of a cluster that never had a leader: the same first configuration again.
      const { group, forming, voters } = plan
      const haveAgreed = group.founders !== undefined
      if (voters !== undefined && voters.length > 1 && !haveAgreed) await agree(voters, true, context)
      const names = group.name === undefined ? voters : [group.name]
      const bootstrap = forming && voters !== undefined && names !== undefined ? firstConfig(names) : undefined
      return { group, fresh: false, bootstrap, knownPeers: [], forming: forming && !haveAgreed }
    }
    case 'form': {
      const alone = plan.voters.length === 1
      if (plan.asks && alone && context.peerstorePeers.length === 0) await refuseMistypedPeers(peerstore)
      const outcome = plan.asks ? await agree(plan.voters, false, context) : undefined
      if (outcome?.type === 'returns') return await comeBack({ ...outcome, type: 'rejoin' }, context)
      const clusterId = alone ? randomClusterId() : clusterIdOfPeerset(plan.voters)
      const group = alone ? newGroup(clusterId, network.id) : foundingGroup(clusterId)
      await moveStrayData(config, log)
      await writeGroup(raft.dataFolder, group)
      log.info(
        { clusterId, voters: plan.voters },
        alone ? 'forming a new cluster of one peer' : 'forming a new cluster of the peers in init_peerset'
      )
      const bootstrap = firstConfig(alone ? [nameIn(group, network.id)] : plan.voters)
      return { group, fresh: true, bootstrap, knownPeers: [], forming: !alone }
    }
    case 'join': {
      const incarnation = newIncarnation()
      const { current } = plan
      const { addresses: known } = await peerstore.read()
      const remember = (addresses: readonly string[]): Promise<void> =>
        peerstore
          .write(addresses)
          .catch((error: unknown) => log.warn({ error: errorMessage(error) }, 'cannot write the peerstore file'))
      // If this process ends before it gets the answer, it may be a member. The next start then asks these peers, and forms no cluster of its own.
      if (current === undefined) await remember([...known, ...plan.addresses])
      const answer = await askToJoin(
        { libp2p: network.libp2p, rpc: network.rpc, logger: log },
        {
          addresses: plan.addresses,
          peername: config.cluster.peername,
          datacenter: config.cluster.datacenter,
          session: network.sessions.session,
          incarnation,
          current: current && { clusterId: current.clusterId, name: nameIn(current, network.id) },
          dialTimeoutMs: config.cluster.dialPeerTimeoutMs,
          answerTimeoutMs: raft.waitForLeaderTimeoutMs + JOIN_MARGIN_MS,
          signal: stop
        }
      ).catch(async (error: unknown) => {
        if (!stop.aborted) await remember(known)
        throw error
      })
      if (answer.alreadyMember && current !== undefined) {
        const knownPeers = await meet(answer, network)
        log.info(
          { clusterId: answer.clusterId },
          'this peer is a member already: --bootstrap is not needed, and nothing was changed'
        )
        return { group: current, fresh: false, bootstrap: undefined, knownPeers, forming: false }
      }
      await setImportAside(config, log)
      return await begin(answer, incarnation, context)
    }
    case 'rejoin':
      return await comeBack(plan, context)
    case 'wait':
      return await waitAndStart(plan, context)
  }
}

/** Joins the first cluster that is found, or forms one with other new servers. There is no time limit. */
async function waitAndStart(
  { isFormer, hasLeft }: Extract<Plan, { type: 'wait' }>,
  context: Context
): Promise<Start | 'removed'> {
  const { config, pool, founding, logger, stop } = context
  const log = logger('cluster')
  await pool.setCluster(undefined, { isFormer })
  for (;;) {
    const found = await waitForCluster({
      pool,
      founding,
      hasLeft: hasLeft === true,
      logger: logger('raft'),
      signal: stop
    })
    if (found.type === 'form') {
      const { clusterId, voters } = found.proposal
      const group = { ...foundingGroup(clusterId), founders: voters }
      await moveStrayData(config, log)
      await writeGroup(config.consensus.raft.dataFolder, group)
      return { group, fresh: true, bootstrap: firstConfig(voters), knownPeers: [], forming: false }
    }
    pool.setWaitingFor(`joining the cluster of ${found.through.map(pool.nameOf).join(', ')}`)
    const addresses = found.through.flatMap((peer) => pool.addressesOf(peer))
    try {
      return await carryOut({ type: 'join', addresses, current: undefined }, context)
    } catch (error) {
      if (stop.aborted || !(error instanceof StartError)) throw error
      pool.setWaitingFor(error.message)
      log.warn(`${error.message}. Trying again in ${JOIN_PAUSE_MS / 1_000} s`)
      await delay(JOIN_PAUSE_MS, undefined, { signal: stop })
    }
  }
}

/** @throws {StartError} if the operator meant other peers, which may have a cluster, and mistyped their addresses */
async function refuseMistypedPeers(peerstore: PeerstoreFile): Promise<void> {
  const [problem] = (await peerstore.read()).problems
  if (problem === undefined) return
  throw new StartError(
    `not starting a new cluster, because line ${problem.line} of ${peerstore.path} is no address: ${problem.reason}. ` +
      'Correct it, so that this peer finds its cluster. To start a new cluster, run this peer once with --bootstrap-single'
  )
}

const agree = (
  voters: readonly string[],
  hasData: boolean,
  { config, network, peerstorePeers, logger, stop }: Context
) =>
  agreeOnFirstMembers(network, {
    voters,
    peerstorePeers,
    hasData,
    timeoutMs: config.consensus.raft.waitForLeaderTimeoutMs,
    logger: logger('cluster'),
    signal: stop
  })

/** Rejoins under a new name, because the old one may have acknowledged entries or votes that this peer has lost. */
async function comeBack(plan: Extract<Plan, { type: 'rejoin' }>, context: Context): Promise<Start | 'removed'> {
  const { config, network, pool, logger, stop } = context
  const log = logger('cluster')
  const { clusterId, why } = plan
  const waitingFor =
    'consensus data is missing or outdated: rejoining the cluster as a learner. If this peer was alone, or the others are lost for good, stop it and run ' +
    '`quorate-service recover`, which keeps its pins. To start a new cluster without them, stop it and delete raft and membership.json'
  log.warn({ clusterId, why }, waitingFor)
  pool.setWaitingFor(waitingFor)
  const incarnation = newIncarnation()
  const outcome = await rejoin(network, {
    clusterId,
    request: {
      peername: config.cluster.peername,
      datacenter: config.cluster.datacenter,
      session: network.sessions.session,
      addresses: network.libp2p.getMultiaddrs().map(String),
      incarnation,
      returns: true
    },
    answerTimeoutMs: config.consensus.raft.waitForLeaderTimeoutMs + JOIN_MARGIN_MS,
    logger: log,
    signal: stop
  })
  return outcome.type === 'removed' ? 'removed' : await begin(outcome.answer, incarnation, context)
}

/** Starts a new data folder after a join, as a learner. The old data is moved to a backup. */
async function begin(answer: JoinAnswer, incarnation: string, { config, network, logger }: Context): Promise<Start> {
  const log = logger('cluster')
  const { clusterId } = answer
  const knownPeers = await meet(answer, network)
  const backup = await moveAside(config, log)
  const group: Group = {
    ...newGroup(clusterId, network.id, incarnation),
    joined: {
      index: answer.index,
      peers: answer.peers.map(({ id }) => id),
      proof: Buffer.from(answer.proof).toString('base64')
    }
  }
  await writeMembership(config.folder, { clusterId, state: 'member' })
  await writeGroup(config.consensus.raft.dataFolder, group)
  if (backup !== undefined) await tellOldPins(backup, clusterId, log)
  await takeTrackerBack(config, clusterId).catch((error: unknown) => {
    log.warn({ error: errorMessage(error) }, 'pins that were removed while this peer was not a member stay on its disk')
  })
  log.info({ clusterId, peers: knownPeers.length }, 'joined as a learner: this peer votes once it has caught up')
  return { group, fresh: true, bootstrap: undefined, knownPeers, forming: false }
}

/** Of a peer that was in another cluster. A failure is no reason to stay out of the new one: the old data is kept as it is. */
async function tellOldPins(backup: string, clusterId: string, log: Logger): Promise<void> {
  try {
    const old = await readGroup(backup)
    if (old !== undefined && old.clusterId !== clusterId) await listOldPins(backup, log)
  } catch (error) {
    log.warn({ backup, error: errorMessage(error) }, 'cannot list the pins of the old cluster; its data is kept')
  }
}

/** Learns the addresses of the members. @returns the others' IDs */
async function meet(answer: JoinAnswer, network: Network): Promise<readonly string[]> {
  for (const { id, addresses } of answer.peers) await network.addressBook.learn({ id, addresses })
  return answer.peers.map(({ id }) => id).filter((id) => id !== network.id)
}

const firstConfig = (voters: readonly NodeId[]): ClusterConfig => ({ voters, outgoing: [], learners: [] })
