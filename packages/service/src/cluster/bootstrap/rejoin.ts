/**
 * Lets a member whose data is missing or outdated rejoin its cluster automatically, as a learner under a new name. The
 * peer asks all members that it can reach until one agrees, and leaves its data unchanged until then. A single faulty
 * member cannot cause the data to be moved, because a leader has to commit the new name, which requires a quorum
 * without this peer. The members handle the request in `cluster/consensus/membership.ts`.
 */

import { Backoff, type Logger, pauseOrThrow } from '@quorate/base'
import type { ServiceConfig } from '@quorate/config'
import { StartError } from '@quorate/config/errors'
import { readClientFile } from '../../node/data-folder/client-file.ts'
import { newIncarnation } from '../../node/data-folder/group-file.ts'
import { roleIn } from '../../node/data-folder/last-start.ts'
import { PeerstoreFile } from '../../node/data-folder/peerstore-file.ts'
import type { JoinAnswer } from '../consensus/membership.ts'
import { IdentityInUseError } from '../identity-in-use.ts'
import { dialFailure, withPeerId } from '../network/address-book.ts'
import type { Network } from '../network/network.ts'
import { nameOfPeer } from '../peer-names.ts'
import { type RpcRequest, rpcMethods } from '../rpc/methods.ts'
import type { BootstrapContext, ServerData } from './context.ts'
import { JOIN_MARGIN_MS, startAsLearner } from './join.ts'

const PAUSE_FIRST_MS = 100
const PAUSE_LONGEST_MS = 2_000
const ASK_TIMEOUT_MS = 5_000
/** Pause between two log lines while waiting. */
const REPORT_INTERVAL_MS = 5_000

export interface RejoinInit {
  /** The cluster to rejoin. */
  readonly clusterId: string
  readonly request: RpcRequest<typeof rpcMethods.cluster.join>
  /** Time limit for a member to find the leader and commit the change. */
  readonly answerTimeoutMs: number
  readonly logger: Logger
  readonly signal: AbortSignal
}

/** The peer rejoined, or it was removed from the cluster in the meantime. */
export type RejoinOutcome = { readonly type: 'joined'; readonly answer: JoinAnswer } | { readonly type: 'removed' }

/**
 * Asks the connected members to take this peer back, and retries without a time limit.
 *
 * @throws {StartError} if another process uses the identity of this peer
 */
export async function rejoin(network: Network, init: RejoinInit): Promise<RejoinOutcome> {
  const { logger, signal } = init
  const backoff = new Backoff(PAUSE_FIRST_MS, PAUSE_LONGEST_MS)
  let reportedMs = performance.now()
  for (;;) {
    const others = [...network.connected()].filter((peer) => peer !== network.id)
    const reasons: string[] = others.length === 0 ? ['no peer can be reached'] : []
    for (const peer of others) {
      signal.throwIfAborted()
      const outcome = await askOne(network, peer, init).catch((error: unknown) => {
        signal.throwIfAborted()
        if (error instanceof StartError) throw error
        return `${nameOfPeer(peer)}: ${dialFailure(error)}`
      })
      if (typeof outcome !== 'string') return outcome
      reasons.push(outcome)
    }
    const now = performance.now()
    if (now - reportedMs > REPORT_INTERVAL_MS) {
      reportedMs = now
      logger.warn({ clusterId: init.clusterId, reasons }, 'cannot rejoin the cluster yet, will keep trying')
    }
    await pauseOrThrow(backoff.next(), signal)
  }
}

/** Asks one member. Returns the outcome, or a string that explains why this member cannot help at the moment. */
async function askOne(
  network: Network,
  peer: string,
  { clusterId, request, answerTimeoutMs, signal }: RejoinInit
): Promise<RejoinOutcome | string> {
  const membership = await network.rpc.call(peer, rpcMethods.cluster.membership, null, {
    signal,
    timeoutMs: ASK_TIMEOUT_MS
  })
  if (membership.clusterId !== clusterId) return `${nameOfPeer(peer)} belongs to cluster ${membership.clusterId}`
  if (!membership.confirmed) return `${nameOfPeer(peer)} has no leader`
  if (!membership.member) return { type: 'removed' }
  try {
    const answer = await network.rpc.call(peer, rpcMethods.cluster.join, request, {
      signal,
      timeoutMs: answerTimeoutMs
    })
    return { type: 'joined', answer }
  } catch (error) {
    const { code, message } = error as Error & { code?: unknown }
    if (code === IdentityInUseError.code) throw new StartError(message, { cause: error })
    throw error
  }
}

/**
 * Rejoins the cluster under a new Raft name. The old name cannot be used, because this peer may have lost entries or
 * votes that it acknowledged under that name.
 */
export async function rejoinCluster(
  { clusterId, why }: { readonly clusterId: string; readonly why: string },
  context: BootstrapContext
): Promise<ServerData | 'removed'> {
  const { config, network, pool, logger, stop } = context
  const log = logger('cluster')
  const waitingFor =
    'consensus data is missing or outdated: rejoining the cluster as a learner. If this peer was alone, or the others are permanently lost, stop it and run ' +
    '`quorate-service recover`, which keeps its pins. If another server has been recovered already, start this one with `--bootstrap <its address>` instead. ' +
    'To start a new cluster without them, stop it and delete raft and membership.json'
  log.warn({ clusterId, why }, waitingFor)
  pool.setWaitingFor(waitingFor)
  const incarnation = newIncarnation()
  const outcome = await rejoin(network, {
    clusterId,
    request: {
      peername: config.cluster.peername,
      datacenter: config.cluster.datacenter,
      hasKubo: config.ipfsConnector.kind !== 'embedded',
      session: network.sessions.session,
      addresses: network.libp2p.getMultiaddrs().map(String),
      incarnation,
      returns: true
    },
    answerTimeoutMs: config.consensus.raft.waitForLeaderTimeoutMs + JOIN_MARGIN_MS,
    logger: log,
    signal: stop
  })
  return outcome.type === 'removed' ? 'removed' : await startAsLearner(outcome.answer, incarnation, context)
}

/**
 * Implements `-rejoin`, with which a node that has left joins the nodes that it used to know. It adds the addresses
 * that are stored in the data folder to `retry_join`. The configuration of a current member is not changed, because a
 * member finds the others anyway.
 */
export async function withFormerNodes(config: ServiceConfig): Promise<ServiceConfig> {
  if ((await roleIn(config.folder)) !== undefined) return config
  const { cluster } = config
  const { addresses } = await new PeerstoreFile(cluster.peerstoreFile).read()
  const servers = (await readClientFile(config.folder))?.servers ?? []
  const ofServers = servers.flatMap((server) => server.addresses.map((address) => withPeerId(address, server.id)))
  return {
    ...config,
    cluster: { ...cluster, retryJoin: [...new Set([...cluster.retryJoin, ...addresses, ...ofServers])] }
  }
}
