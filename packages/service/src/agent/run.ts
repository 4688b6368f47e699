/**
 * Runs a daemon from start to shutdown: locks the folder, reads the configuration, migrates old formats, opens the network, decides how to start (`plan.ts`),
 * prepares the data (`starting.ts`), runs the peer (`start-peer.ts`), and shuts down. The `daemon` command calls this and exits with its result.
 *
 * If the peer learns that its data is outdated or incomplete, it stops and starts again from the decision, this time without that data.
 *
 * The first signal starts an orderly shutdown, the second prints a warning, and the third ends the process at once.
 */

import { flushCompileCache } from 'node:module'
import type { PrivateKey } from '@libp2p/interface'
import { BadRequestError, type PeerInfo, type ReloadOutcome } from '@quorate/client/api'
import { countBoot } from '@quorate/raft'
import { errorMessage } from '@quorate/wire'
import { ServiceRegistry } from '../catalog/registry.ts'
import type { RunDaemonOptions } from '../cli/daemon-options.ts'
import { removeClientFile } from '../clients/client-file.ts'
import { prepareAgentFolder } from '../config/agent-folder.ts'
import { changedKeys } from '../config/compare.ts'
import { ConfigError } from '../config/errors.ts'
import { keepReserve } from '../config/folder-reserve.ts'
import { loadIdentity } from '../config/identity.ts'
import { requireConfig } from '../config/load.ts'
import { folderLayout } from '../config/paths.ts'
import { peerIdOf } from '../config/peer-address.ts'
import { PeerstoreFile } from '../config/peerstore-file.ts'
import { refuseForeignRaft } from '../config/raft-folder.ts'
import { lockDataFolder } from '../data-folder/markers.ts'
import { prepareDataFolder } from '../data-folder/prepare.ts'
import { createWaitingApi } from '../endpoints/rest/waiting-api.ts'
import { IdentityInUseError, StartError } from '../errors.ts'
import { returnMemoryWhenIdle } from '../idle-memory.ts'
import { autoJoin } from '../members/auto-join.ts'
import { watchForDuplicateIdentities } from '../members/duplicate-identities.ts'
import { Founding } from '../members/founding.ts'
import { type Group, writeGroup, writeMembership } from '../members/group-file.ts'
import { keepJoined, keepMeeting } from '../members/keep-joined.ts'
import { Pool } from '../members/pool.ts'
import { isCutShort } from '../members/recover.ts'
import { withPeerId } from '../network/address-book.ts'
import { openNetwork } from '../network/network.ts'
import type { AbortOptions, Logger } from '../ports.ts'
import { RPC_PROTOCOL } from '../rpc/peer-rpc.ts'
import { LogFollowers } from '../telemetry/log-followers.ts'
import { createLogging, logFormat } from '../telemetry/logger.ts'
import { packageVersion } from '../version.ts'
import { RESTORE_ADVICE } from './damaged-state.ts'
import { joinDatacenters, openWideArea } from './datacenters.ts'
import { openDiscovery } from './discovery.ts'
import { LocalAgent } from './local-agent.ts'
import { readConfig } from './read-config.ts'
import { isClient, LEAVE_TIMEOUT_MS, runClient } from './run-client.ts'
import type { PeerEnd } from './server.ts'
import { moveAside } from './set-aside.ts'
import { type Peer, type PeerInit, startPeer } from './start-peer.ts'
import { type Context, carryOut, EMPTY_DISK, makePlan, startMode } from './starting.ts'

/** Keys of which `reload` uses the new value at once. */
const RELOADED_KEYS: ReadonlySet<string> = new Set(['cluster.peer_addresses', 'cluster.retry_join'])

/** The codes of a `RaftStartError` after which `quorate-service recover` helps. */
const LOG_DAMAGES: ReadonlySet<unknown> = new Set(['log-damaged', 'state-ahead-of-log'])

/** What a peer with a damaged log waits for. */
const REPAIRING =
  'the log of this peer is damaged, and it waits for the missing part from the other peers. If it cannot reach any, start it with ' +
  '`--bootstrap <address of a member>`. If all others are lost for good, stop it and run `quorate-service recover`, which keeps its pins'

/** The exit code, or the reason why the daemon has to start again without its current data. */
type Outcome = { readonly exitCode: number } | { readonly lost: string }

/**
 * Runs a daemon until it is told to stop, is removed, or cannot go on.
 *
 * @returns the exit code: 0 after an orderly end, also of a peer that was removed; 1 otherwise
 */
export async function runDaemon(options: RunDaemonOptions): Promise<number> {
  const followers = new LogFollowers()
  const { logger } = createLogging({
    levels: options.loglevel,
    format: logFormat(process.env),
    onRecord: followers.publish
  })
  const log = logger('service')
  const stopping = new AbortController()
  const unhook = hookSignals(stopping, options.reloadOnHangup ? ['SIGINT', 'SIGTERM'] : ['SIGINT', 'SIGTERM', 'SIGHUP'])
  const hangups = new Hangups()
  if (options.reloadOnHangup) process.on('SIGHUP', hangups.receive)
  const stopReturning = returnMemoryWhenIdle()
  let lock: { release(): void } | undefined
  try {
    if (options.createFolder) await prepareAgentFolder(options.folder, process.env)
    else await requireConfig(options.folder)
    lock = await lockDataFolder(options.folder)
    const config = await readConfig(options, stopping.signal)
    for (const warning of config.warnings) logger('config').warn(warning)
    const identity = await loadIdentity(options.folder, process.env)
    await refuseForeignRaft(config.consensus.raft.dataFolder)
    if (await isCutShort(options.folder)) {
      throw new StartError(
        'a recovery of the cluster was interrupted: run `quorate-service recover` again to finish it'
      )
    }
    const version = packageVersion()
    log.info({ version, peer: identity.peerId.toString(), folder: options.folder }, 'starting the peer')
    await prepareDataFolder(config, log, stopping.signal)
    await using _reserve = keepReserve(options.folder, log, stopping.signal)

    let lost: string | undefined
    for (;;) {
      const context = { config, options, logger, lost, stop: stopping.signal }
      const outcome = await runOnNetwork(context, {
        privateKey: identity.privateKey,
        version,
        followers,
        stopping,
        hangups
      })
      if ('exitCode' in outcome) return outcome.exitCode
      lost = outcome.lost
    }
  } catch (error) {
    if (stopping.signal.aborted) return 0
    const message = `the peer cannot run: ${errorMessage(error)}`
    // The log escapes line breaks, which would put all invalid keys into one long line.
    for (const line of error instanceof ConfigError ? message.split('\n') : [message]) log.error(line)
    if (!(error instanceof StartError) && error instanceof Error)
      log.debug({ stack: error.stack }, 'stack of the error')
    return 1
  } finally {
    lock?.release()
    stopReturning()
    process.off('SIGHUP', hangups.receive)
    unhook()
  }
}

/** What the whole process shares. */
interface Process {
  readonly privateKey: PrivateKey
  readonly version: string
  readonly followers: LogFollowers
  /** To stop the process in order. */
  readonly stopping: AbortController
  readonly hangups: Hangups
}

/** Reloads the configuration on SIGHUP. A signal that arrives too early is remembered. */
class Hangups {
  #reload: (() => void) | undefined
  #isMissed = false

  readonly receive = (): void => {
    if (this.#reload === undefined) this.#isMissed = true
    else this.#reload()
  }

  /** @param reload - undefined: the next one will be set later */
  use(reload: (() => void) | undefined): void {
    this.#reload = reload
    if (reload === undefined || !this.#isMissed) return
    this.#isMissed = false
    reload()
  }
}

/** From the opening of the network to its end. */
async function runOnNetwork(
  base: Omit<Context, 'network' | 'peerstore' | 'peerstorePeers' | 'pool' | 'founding'>,
  { privateKey, version, followers, stopping, hangups }: Process
): Promise<Outcome> {
  const { config, options, logger } = base
  const log = logger('service')
  const peerstore = new PeerstoreFile(config.cluster.peerstoreFile)
  await using parts = new AsyncDisposableStack()
  const network = await openNetwork({
    config,
    privateKey,
    logger,
    savePeerstore: (addresses) => peerstore.write(addresses)
  })
  parts.defer(() => network.stop())
  const known = await peerstore.read()
  for (const { line, text, reason } of known.problems) {
    log.warn({ line, text, reason }, `${peerstore.path} has a line that is no address, ignoring it`)
  }
  const addresses = [...config.cluster.peerAddresses, ...known.addresses]
  await network.addressBook.addOperatorAddresses(addresses)
  const peerstorePeers = addresses.map(peerIdOf).filter((id) => id !== undefined)

  const mode = startMode(config, options)
  const { id, rpc } = network
  const founding = await Founding.open({ id, rpc, logger: logger('cluster') }, config.consensus.raft.dataFolder)
  const role = (await isClient(base)) ? 'client' : 'server'
  const { peername } = config.cluster
  const isChosen = mode !== 'auto' || options.flags.some((flag) => flag.name === '--node')
  // Several peers of IPFS Cluster may have the same name. The other nodes need different ones.
  const names = { name: peername, ...(isChosen ? {} : { alternativeName: `${peername}-${id.slice(-6)}` }) }
  const wideArea = role === 'server' ? await openWideArea({ config, privateKey, ...names, version, logger }) : undefined
  parts.defer(() => wideArea?.close())
  const pool = await Pool.open({
    config,
    network,
    role,
    ...names,
    version,
    wideAreaAddresses: wideArea?.addresses() ?? [],
    expect: mode === 'expect' ? config.consensus.raft.bootstrapExpect : 0,
    logger
  })
  parts.defer(() => pool.close())
  const joining = keepJoined(pool, config.cluster, logger('cluster'))
  parts.defer(() => joining.stop())
  const { datacenters, failed: wideAreaFailed } = await joinDatacenters(wideArea, network, pool, parts)
  const failed = AbortSignal.any([joining.failed, ...(wideAreaFailed === undefined ? [] : [wideAreaFailed])])
  if (config.cluster.autoJoin) parts.defer(autoJoin({ config, network, pool, logger: logger('cluster') }))
  let inUse = config
  const reload = async ({ signal = base.stop }: AbortOptions): Promise<ReloadOutcome> => {
    const next = await readConfig(options, signal).catch((error: unknown) => {
      throw new BadRequestError(errorMessage(error), { cause: error })
    })
    const changed = changedKeys(inUse, next)
    const { peerAddresses, retryJoin } = next.cluster
    const isNew = (address: string): boolean => !inUse.cluster.peerAddresses.includes(address)
    await network.addressBook.addOperatorAddresses(peerAddresses.filter(isNew))
    joining.setRetryJoin(retryJoin)
    inUse = { ...inUse, cluster: { ...inUse.cluster, peerAddresses, retryJoin } }
    log.info({ changed }, 'read the configuration again')
    const isApplied = (key: string): boolean => RELOADED_KEYS.has(key)
    return { applied: changed.filter(isApplied), needRestart: changed.filter((key) => !isApplied(key)) }
  }
  hangups.use(() => void reload({}).catch((error: unknown) => log.error(`cannot reload: ${errorMessage(error)}`)))
  parts.defer(() => hangups.use(undefined))
  const agent = new LocalAgent(
    {
      pool,
      datacenters,
      log: followers,
      invite: (validMs) => network.invitations.create(validMs),
      reload,
      stop: () => stopping.abort(new DOMException('this node has left the cluster', 'AbortError'))
    },
    mode
  )
  const stop = AbortSignal.any([base.stop, failed])
  try {
    const outcome = await runPeer({ ...base, stop, network, peerstore, peerstorePeers, pool, founding }, agent, version)
    failed.throwIfAborted()
    return outcome
  } catch (error) {
    failed.throwIfAborted()
    throw error
  } finally {
    if (base.stop.aborted) await Promise.all([pool.leave(), wideArea?.leave()])
  }
}

/** From the decision how to start to the end of the peer. */
async function runPeer(context: Context, agent: LocalAgent, version: string): Promise<Outcome> {
  const { config, pool } = context
  if (pool.gossip.self.role === 'client') {
    const openApi = (): Promise<AsyncDisposable | undefined> => openWaitingApi(context, agent, version)
    return { exitCode: await runClient(context, { agent, version, openWaitingApi: openApi }) }
  }
  const raft = config.consensus.raft
  const { plan, position } = await makePlan(context)
  if (plan.type === 'refuse') throw new StartError(plan.reason)
  const isDamaged = plan.type === 'restart' && position.lastIndex === undefined
  const waits = isDamaged || plan.type === 'wait' || plan.type === 'rejoin'
  await using waitingApi = waits ? await openWaitingApi(context, agent, version) : undefined
  const start = await carryOut(plan, context)
  if (start === 'removed') {
    return await conclude({ type: 'removed' }, context, plan.type === 'rejoin' ? plan.clusterId : undefined)
  }
  const { group, bootstrap, knownPeers, forming } = start
  context.founding.setCluster(group.clusterId)
  await pool.setCluster(group.clusterId)
  if (isDamaged) {
    context.logger('cluster').warn(REPAIRING)
    pool.setWaitingFor(REPAIRING)
  }
  const nodeStart = await countBoot(raft.dataFolder, start.fresh ? EMPTY_DISK : position)
  if (typeof nodeStart === 'string') return { lost: nodeStart }

  return await runServer(context, agent, {
    group,
    nodeStart,
    bootstrap,
    knownPeers,
    readyTimeoutMs: forming ? raft.waitForLeaderTimeoutMs : undefined,
    version,
    beforeServing: async () => {
      pool.setWaitingFor('')
      await waitingApi?.[Symbol.asyncDispose]()
    }
  })
}

type ServerStart = Pick<
  PeerInit,
  'group' | 'nodeStart' | 'bootstrap' | 'knownPeers' | 'readyTimeoutMs' | 'version' | 'beforeServing'
>

/** Runs a server until it is stopped or cannot go on. */
async function runServer(context: Context, agent: LocalAgent, start: ServerStart): Promise<Outcome> {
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
    await serve(peer, context, agent, start.group, finish, signal)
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
    await stopPeer(peer, log)
  }
  return await conclude(end, context, start.group.clusterId, start.group)
}

/** Announces that the peer is ready once it is, and waits until the signal aborts. */
async function serve(
  peer: Peer,
  { config, network, pool, logger }: Context,
  agent: LocalAgent,
  group: Group,
  finish: (how: PeerEnd) => void,
  signal: AbortSignal
): Promise<void> {
  const log = logger('cluster')
  await using parts = new AsyncDisposableStack()
  agent.setServer({
    leave: async (call) => {
      await peer.remove(network.id, call)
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
  log.info({ api: peer.apiAddresses, swarm: network.libp2p.getMultiaddrs().map(String) }, 'listening')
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

/** Answers clients while this node has no cluster, or waits for its data. Closing it twice does nothing. */
async function openWaitingApi(
  { config, network, pool, logger, stop }: Context,
  agent: LocalAgent,
  version: string
): Promise<AsyncDisposable | undefined> {
  if (config.api.restapi === undefined) return undefined
  const info = (): PeerInfo => ({
    id: network.id,
    addresses: network.libp2p.getMultiaddrs().map((address) => withPeerId(address.toString(), network.id)),
    clusterPeers: [network.id],
    clusterPeersAddresses: [],
    version,
    commit: '',
    rpcProtocolVersion: RPC_PROTOCOL,
    error: '',
    ipfs: { id: undefined, addresses: [], error: 'the IPFS node starts when this server has a cluster' },
    peername: pool.gossip.self.name
  })
  await using parts = new AsyncDisposableStack()
  const api = createWaitingApi({ agent, info, logger: logger('restapi') }, config.api.restapi)
  await api.start()
  parts.defer(() => api.stop())
  const registry = new ServiceRegistry({
    configured: config,
    file: folderLayout(config.folder).services,
    logger: logger('services')
  })
  const discovery = await openDiscovery({
    config,
    id: network.id,
    version,
    agent,
    registry,
    servicesOf: () => undefined,
    leader: () => undefined,
    pins: { refresh: () => Promise.reject(new Error('this server has no cluster yet')) },
    logger
  })
  parts.use(discovery)
  // The node finds its cluster while a client still waits for the result of the `join` that made it possible.
  parts.defer(() => Promise.race([agent.joinsEnded(), aborted(stop)]))
  logger('cluster').info({ api: api.addresses() }, 'listening, but not ready yet')
  const running = parts.move()
  let closing: Promise<void> | undefined
  return {
    [Symbol.asyncDispose]: () => {
      closing ??= running.disposeAsync()
      return closing
    }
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
      await moveAside(config, log)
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

const aborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve(), { once: true })
  })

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

/** @returns removes the handlers */
function hookSignals(stopping: AbortController, signals: readonly NodeJS.Signals[]): () => void {
  let count = 0
  const onSignal = (): void => {
    count++
    if (count === 1) stopping.abort(new DOMException('the daemon was told to stop', 'AbortError'))
    else if (count === 2) process.stderr.write('still stopping: another signal ends the process at once\n')
    else {
      process.stderr.write('exiting cluster NOW\n')
      process.exit(1)
    }
  }
  for (const name of signals) process.on(name, onSignal)
  return () => {
    for (const name of signals) process.off(name, onSignal)
  }
}
