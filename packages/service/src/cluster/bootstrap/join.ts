/**
 * Joins a cluster for `daemon --bootstrap`, by asking the peers at the given addresses one after the other. This peer's
 * data is not changed until one of them agrees. The peer then moves its old data to a backup and starts as a learner.
 * The members handle the request in `cluster/consensus/membership.ts`.
 */

import { multiaddr } from '@multiformats/multiaddr'
import { errorCode, errorMessage, type Logger, pause } from '@quorate/base'
import { peerIdOf } from '@quorate/config'
import { StartError } from '@quorate/config/errors'
import { writeFoundingId } from '../../node/data-folder/founding-file.ts'
import {
  type Group,
  nameIn,
  newGroup,
  newIncarnation,
  readGroup,
  writeGroup,
  writeMembership
} from '../../node/data-folder/group-file.ts'
import type { JoinAnswer, JoinRequest } from '../consensus/membership.ts'
import { CLOSED_AT_ONCE, dialFailure } from '../network/address-book.ts'
import type { Network } from '../network/network.ts'
import { rpcMethods } from '../rpc/methods.ts'
import { backUpData, backUpImport } from './back-up-data.ts'
import type { BootstrapContext, ServerData } from './context.ts'
import { CopiedIpfsKeyError, refuseKeyOfMember } from './copied-ipfs-key.ts'
import { listOldPins } from './old-pins.ts'
import type { Plan } from './plan.ts'
import { keepContentOfServer } from './rebuilt-cluster.ts'

/**
 * Extra time for a join request beyond the wait for a leader. The contacted peer responds only after it has found its
 * leader and committed the membership change.
 */
export const JOIN_MARGIN_MS = 5_000

export interface JoinComponents extends Pick<Network, 'libp2p' | 'rpc'> {
  readonly logger: Logger
}

export interface JoinInit extends Pick<JoinRequest, 'peername' | 'session' | 'incarnation' | 'current'> {
  /** The addresses of members, in the order in which to try them. */
  readonly addresses: readonly string[]
  readonly datacenter: string
  readonly hasKubo?: boolean
  readonly dialTimeoutMs: number
  /** How long the contacted peer may take to find its leader and commit the change. */
  readonly answerTimeoutMs: number
  /** Called with the ID of each contacted peer, before that peer is asked. */
  readonly beforeRequest?: (peer: string) => Promise<void>
  readonly signal: AbortSignal
}

/**
 * A connection can close under a healthy join. On a local network, both peers find each other by mDNS and dial at the
 * same time, and libp2p closes a duplicate connection that the other side may have just chosen for its request.
 */
const MAX_ATTEMPTS = 4
const RETRY_AFTER_MS = 250

const NOT_A_SERVER = 'that peer cannot accept new members, because it is a client or is not in a cluster yet'

/**
 * Sends a join request to each address in turn, and returns the first positive response.
 *
 * @throws {StartError} if no peer agrees. The message lists each address with the reason
 */
export async function askToJoin(components: JoinComponents, init: JoinInit): Promise<JoinAnswer> {
  const failures: string[] = []
  for (const address of init.addresses) {
    for (let attempt = 1; ; attempt++) {
      init.signal.throwIfAborted()
      try {
        return await askAt(address, components, init)
      } catch (error) {
        if (init.signal.aborted || error instanceof CopiedIpfsKeyError) throw error
        if (attempt < MAX_ATTEMPTS && closedBeforeRequest(error)) {
          await pause(RETRY_AFTER_MS, init.signal)
          continue
        }
        failures.push(`${address}: ${dialFailure(error)}`)
        components.logger.warn({ address, reason: dialFailure(error) }, 'cannot join the cluster through this address')
        break
      }
    }
  }
  throw new StartError(`cannot join a cluster; nothing on this peer was changed. ${failures.join('; ')}`)
}

/** Returns whether the peer was reached, but the connection closed before the peer could receive the request. */
function closedBeforeRequest(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  if (error.name === 'RpcUnreachableError') return errorCode(error) === 'dial-failed'
  return error.name === 'ConnectionClosedError' || closedBeforeRequest(error.cause)
}

async function askAt(address: string, { libp2p, rpc, logger }: JoinComponents, init: JoinInit): Promise<JoinAnswer> {
  if (peerIdOf(address) === libp2p.peerId.toString()) throw new Error('this is the address of this peer itself')
  const signal = AbortSignal.any([init.signal, AbortSignal.timeout(init.dialTimeoutMs)])
  const connection = await libp2p.dial(multiaddr(address), { signal })
  const target = connection.remotePeer.toString()
  await init.beforeRequest?.(target)
  logger.info({ address, peer: target }, 'asking to join')
  const request = {
    peername: init.peername,
    datacenter: init.datacenter,
    hasKubo: init.hasKubo,
    session: init.session,
    addresses: libp2p.getMultiaddrs().map(String),
    incarnation: init.incarnation,
    ...(init.current === undefined ? {} : { current: init.current })
  }
  const options = { signal: init.signal, timeoutMs: init.answerTimeoutMs }
  return await rpc.call(target, rpcMethods.cluster.join, request, options).catch((error: unknown) => {
    // Only a server that already has a cluster handles this method.
    if (errorCode(error) === 'unknown-method') throw new Error(NOT_A_SERVER, { cause: error })
    // libp2p may report a connection as open before the other side has decided to refuse it.
    const refused = (error as Error).name === 'RpcUnreachableError' && connection.status !== 'open'
    throw refused ? new Error(CLOSED_AT_ONCE, { cause: error }) : error
  })
}

/**
 * Joins a cluster, and returns the consensus data with which the server should run.
 *
 * @throws {StartError} if no peer agrees
 */
export async function joinCluster(
  plan: Omit<Extract<Plan, { type: 'join' }>, 'type'>,
  context: BootstrapContext
): Promise<ServerData> {
  const { config, network, peerstore, logger, stop } = context
  const log = logger('cluster')
  const { raft } = config.consensus
  const incarnation = newIncarnation()
  const { current } = plan
  const { addresses: known } = await peerstore.read()
  const remember = (addresses: readonly string[]): Promise<void> =>
    peerstore
      .write(addresses)
      .catch((error: unknown) => log.warn({ error: errorMessage(error) }, 'cannot write the peerstore file'))
  // Save the addresses first. If this process dies before the response arrives, it may already be a member. The next
  // start then asks these peers instead of forming its own cluster.
  if (current === undefined) await remember([...known, ...plan.addresses])
  const answer = await askToJoin(
    { libp2p: network.libp2p, rpc: network.rpc, logger: log },
    {
      addresses: plan.addresses,
      peername: config.cluster.peername,
      datacenter: config.cluster.datacenter,
      hasKubo: config.ipfsConnector.kind !== 'embedded',
      session: network.sessions.session,
      incarnation,
      current: current && { clusterId: current.clusterId, name: nameIn(current, network.id) },
      dialTimeoutMs: config.cluster.dialPeerTimeoutMs,
      answerTimeoutMs: raft.waitForLeaderTimeoutMs + JOIN_MARGIN_MS,
      beforeRequest: (id) => refuseKeyOfMember(context, [{ id, addresses: [] }]),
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
  await backUpImport(config, log)
  return await startAsLearner(answer, incarnation, context)
}

/**
 * Moves the old data to a backup after a confirmed join, and prepares new consensus data with which this peer starts as
 * a learner.
 */
export async function startAsLearner(
  answer: JoinAnswer,
  incarnation: string,
  { config, network, logger }: BootstrapContext
): Promise<ServerData> {
  const log = logger('cluster')
  const { clusterId } = answer
  const knownPeers = await meet(answer, network)
  const backup = await backUpData(config, log)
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
  await keepContentOfServer(config, answer, log).catch((error: unknown) => {
    log.warn({ error: errorMessage(error) }, 'pins that were removed while this peer was not a member stay on its disk')
  })
  await writeFoundingId(config.folder, answer.founding?.id)
  log.info({ clusterId, peers: knownPeers.length }, 'joined as a learner: this peer votes once it has caught up')
  return { group, fresh: true, bootstrap: undefined, knownPeers, forming: false }
}

/**
 * If the backup belongs to a different cluster, lists its pins for the operator. A failure does not stop the join,
 * because the old data is kept.
 */
async function tellOldPins(backup: string, clusterId: string, log: Logger): Promise<void> {
  try {
    const old = await readGroup(backup)
    if (old !== undefined && old.clusterId !== clusterId) await listOldPins(backup, log)
  } catch (error) {
    log.warn({ backup, error: errorMessage(error) }, 'cannot list the pins of the old cluster; its data is kept')
  }
}

/** Adds the addresses of the members to the address book, and returns the IDs of the other members. */
async function meet(answer: JoinAnswer, network: Network): Promise<readonly string[]> {
  for (const { id, addresses } of answer.peers) await network.addressBook.learn({ id, addresses })
  return answer.peers.map(({ id }) => id).filter((id) => id !== network.id)
}
