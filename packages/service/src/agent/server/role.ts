/** Runs a daemon as a server, from the decision how to start to its end. `run-node.ts` opens the network before and closes it afterwards. */

import { flushCompileCache } from 'node:module'
import type { Logger } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import { backUpData } from '../../bootstrap/back-up-data.ts'
import { bootstrapServer } from '../../bootstrap/server.ts'
import { removeClientFile } from '../../data-folder/client-file.ts'
import { type Group, writeGroup, writeMembership } from '../../data-folder/group-file.ts'
import { IdentityInUseError, StartError } from '../../errors.ts'
import { watchForDuplicateIdentities } from '../../members/duplicate-identities.ts'
import { keepMeeting } from '../../members/keep-joined.ts'
import { LEAVE_TIMEOUT_MS } from '../client/role.ts'
import type { Context, Outcome } from '../context.ts'
import type { LocalAgent } from '../node/local-agent.ts'
import { aborted } from '../process/signals.ts'
import { type Peer, type PeerInit, startPeer } from '../shared/peer.ts'
import { RESTORE_ADVICE } from './damaged-state.ts'
import type { PeerEnd } from './replicated-state.ts'

/** The codes of a `RaftStartError` after which `quorate-service recover` helps. */
const LOG_DAMAGES: ReadonlySet<unknown> = new Set(['log-damaged', 'state-ahead-of-log'])

/** @throws {StartError} when the server cannot start or go on */
export async function runServer(context: Context, agent: LocalAgent, version: string): Promise<Outcome> {
  const { config, pool, endpoints } = context
  const raft = config.consensus.raft
  const found = await bootstrapServer(context)
  if (found.type === 'removed') return await conclude({ type: 'removed' }, context, found.clusterId)
  if (found.type === 'lost') return { lost: found.reason }
  const { group, nodeStart, bootstrap, knownPeers, forming } = found
  return await runPeer(context, agent, {
    group,
    nodeStart,
    bootstrap,
    knownPeers,
    readyTimeoutMs: forming ? raft.waitForLeaderTimeoutMs : undefined,
    version,
    endpoints: {
      registry: endpoints.registry,
      serveRole: (role) => {
        pool.setWaitingFor('')
        return endpoints.serveRole(role)
      }
    }
  })
}

type ServerStart = Pick<
  PeerInit,
  'group' | 'nodeStart' | 'bootstrap' | 'knownPeers' | 'readyTimeoutMs' | 'version' | 'endpoints'
>

/** Runs a server until it is stopped or cannot go on. */
async function runPeer(context: Context, agent: LocalAgent, start: ServerStart): Promise<Outcome> {
  const { config, options, network, logger, stop } = context
  const log = logger('cluster')
  const ended = new AbortController()
  let end: PeerEnd | undefined
  const finish = (how: PeerEnd): void => {
    end ??= how
    ended.abort()
  }
  const signal = AbortSignal.any([stop, ended.signal])
  const duplicates = watchForDuplicateIdentities(
    { libp2p: network.libp2p, rpc: network.rpc, sessions: network.sessions, logger: log },
    (address) => finish({ type: 'halted', reason: new IdentityInUseError(network.id, address).message })
  )
  let peer: Peer | undefined
  try {
    peer = await startPeer({
      ...start,
      config,
      network,
      peerstorePeers: context.peerstorePeers.filter((id) => id !== network.id),
      stats: options.stats,
      agent,
      signal,
      logger,
      onEnd: finish
    })
    await serve(peer, context, agent, start.group, { finish, end: () => end }, signal)
    if (stop.aborted && end === undefined && (options.leave || config.cluster.leaveOnShutdown))
      await leave(peer, network.id, log, finish)
  } catch (error) {
    // The node rejected its own data while it opened. Nothing in the folder has changed.
    if (error instanceof Error && error.name === 'QuarantineNeededError') return { lost: error.message }
    if (error instanceof Error && LOG_DAMAGES.has((error as Error & { code?: unknown }).code)) {
      const advice = 'No other peer can repair it. To go on with what this peer has, run `quorate-service recover`'
      throw new StartError(`${error.message}. ${advice}`, { cause: error })
    }
    if (error instanceof Error && (error as Error & { code?: unknown }).code === 'state-behind-log')
      throw new StartError(`${error.message}. ${RESTORE_ADVICE}`, { cause: error })
    // If `end` is set, the error only says that the start was aborted, and `end` has the reason.
    if (end === undefined) throw error
  } finally {
    duplicates.stop()
    // Running requests need the peer until they have ended. After a loss of data, the listeners serve the next start.
    if (peer !== undefined && end?.type !== 'quarantined') await context.endpoints[Symbol.asyncDispose]()
    await stopPeer(peer, log)
  }
  return await conclude(end, context, start.group.clusterId, start.group)
}

/** Announces that the peer is ready once it is, and waits until the signal aborts. */
async function serve(
  peer: Peer,
  { config, network, pool, endpoints, logger }: Context,
  agent: LocalAgent,
  group: Group,
  { finish, end }: { finish: (how: PeerEnd) => void; end: () => PeerEnd | undefined },
  signal: AbortSignal
): Promise<void> {
  const log = logger('cluster')
  await using parts = new AsyncDisposableStack()
  agent.setServer({
    leave: async (call) => {
      // The peer may learn of its removal before the leader answers. It then stops, which aborts this call.
      await peer.remove(network.id, call).catch((error: unknown) => {
        if (end()?.type !== 'removed') throw error
      })
      finish({ type: 'removed' })
    },
    remove: (id, call) => peer.remove(id, call)
  })
  parts.defer(() => agent.setServer(undefined))
  parts.defer(
    keepMeeting({
      pool,
      members: () => peer.consensus.peers(),
      connected: () => network.connected(),
      addressesOf: (id) => network.addressBook.addressesOf(id),
      logger: log
    })
  )
  parts.defer(hookFlightRecord(peer, log))
  log.info({ api: endpoints.apiAddresses, swarm: network.libp2p.getMultiaddrs().map(String) }, 'listening')
  try {
    await peer.waitReady(signal)
    await writeMembership(config.folder, { clusterId: group.clusterId, state: 'member' })
    await removeClientFile(config.folder)
    const failure = peer.ipfsFailure()
    log.info(
      { peers: peer.consensus.peers().length, leader: peer.consensus.leader() ?? 'none' },
      `** Quorate is READY **${failure === undefined ? '' : `, but its IPFS node does not answer, and pins wait for it: ${failure}`}`
    )
    flushCompileCache()
    remindOfAwaited(group, peer, log)
    await aborted(signal)
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

/** Logs a part that fails to stop. The other parts are stopped anyway. */
async function stopPeer(peer: Peer | undefined, log: Logger): Promise<void> {
  try {
    await peer?.[Symbol.asyncDispose]()
  } catch (error) {
    log.error({ error: errorMessage(error) }, 'a part of the peer failed to stop')
  }
}

/** After a recovery from this peer, lists the peers that have not rejoined yet. */
function remindOfAwaited({ awaited = [] }: Group, { consensus }: Peer, log: Logger): void {
  const missing = awaited.filter((id) => !consensus.peers().includes(id))
  if (missing.length === 0) return
  log.warn(
    { missing },
    'this cluster was recovered, and these peers have not rejoined yet: start each with --bootstrap <address of a member>'
  )
}

async function leave(peer: Peer, id: string, log: Logger, finish: (end: PeerEnd) => void): Promise<void> {
  try {
    await peer.remove(id, { signal: AbortSignal.timeout(LEAVE_TIMEOUT_MS) })
    log.info('left the cluster')
    finish({ type: 'removed' })
  } catch (error) {
    log.error(
      { error: errorMessage(error) },
      'cannot leave the cluster: this peer is still a member and keeps its data'
    )
  }
}

/**
 * Records why the peer ended, once everything is closed.
 *
 * @param clusterId - the cluster of which this peer was a member, if known
 * @param group - the data that the peer ran on, if it ran
 */
async function conclude(
  end: PeerEnd | undefined,
  { config, pool, logger }: Context,
  clusterId: string | undefined,
  group?: Group
): Promise<Outcome> {
  const log = logger('cluster')
  switch (end?.type) {
    case 'removed':
      if (clusterId !== undefined) await writeMembership(config.folder, { clusterId, state: 'removed' })
      await backUpData(config, log)
      await pool.leave({ permanent: true })
      log.info('this peer is no longer a member of the cluster and stops')
      return { exitCode: 0 }
    case 'quarantined':
      // The data stays until the peer has rejoined. If the process ends before that, the next start must not use it.
      if (group !== undefined)
        await writeGroup(config.consensus.raft.dataFolder, { ...group, quarantined: end.reason.slice(0, 1000) })
      return { lost: end.reason }
    case 'halted':
      throw new StartError(end.reason)
    case undefined:
      log.info('the peer has stopped')
      return { exitCode: 0 }
  }
}

/** On SIGUSR2, writes the latest inputs of the consensus core to a file. @returns removes the handler */
function hookFlightRecord({ raft }: Peer, log: Logger): () => void {
  const onSignal = (): void => {
    raft.dumpFlightRecord('SIGUSR2').then(
      (place) => log.info({ place }, 'wrote a flight record of the consensus'),
      (error: unknown) => log.error({ error: errorMessage(error) }, 'cannot write a flight record')
    )
  }
  process.on('SIGUSR2', onSignal)
  return () => void process.off('SIGUSR2', onSignal)
}
