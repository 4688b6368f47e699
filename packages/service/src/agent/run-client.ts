/**
 * Runs a daemon as a client, from its join to its end. `run-node.ts` opens the network before and closes it afterwards.
 */

import { errorMessage } from '@quorate/base'
import { moveAside } from '../bootstrap/back-up-data.ts'
import { askNamedPeers, useNamedPeers } from '../bootstrap/own-cluster.ts'
import { announceWaiting, type Context, type Outcome } from '../bootstrap/starting.ts'
import { findServers } from '../client-role/find-servers.ts'
import type { KnownServer } from '../client-role/server-connections.ts'
import { readClientFile, writeClientFile } from '../data-folder/client-file.ts'
import { readGroup } from '../data-folder/group-file.ts'
import { IdentityInUseError, StartError } from '../errors.ts'
import { watchForDuplicateIdentities } from '../members/duplicate-identities.ts'
import { keepMeeting } from '../members/keep-joined.ts'
import type { LocalAgent } from './local-agent.ts'
import { aborted } from './signals.ts'
import { type ClientInit, serversIn, startClient } from './start-client.ts'

/** Time limit for leaving the cluster when `leave_on_shutdown` is set. Other peers copy its pins first. */
export const LEAVE_TIMEOUT_MS = 60_000
/** How often to look for servers. A change of the members ends the pause. */
const LOOK_INTERVAL_MS = 1_000

/** A peer that was a client stays one, unless it is told to join or to start a cluster as a server. */
export async function isClient({ config, options }: Pick<Context, 'config' | 'options'>): Promise<boolean> {
  const { dataFolder, bootstrapExpect } = config.consensus.raft
  if (options.client || config.cluster.role === 'client') return true
  if (options.bootstrap.length > 0 || options.bootstrapSingle || options.server || bootstrapExpect > 0) return false
  return (await readClientFile(config.folder)) !== undefined && (await readGroup(dataFolder)) === undefined
}

/** @throws {StartError} when the client cannot join or go on */
export async function runClient(context: Context, agent: LocalAgent, version: string): Promise<Outcome> {
  const { config, options, network, pool, endpoints, logger, stop } = context
  const { folder } = config
  const log = logger('cluster')
  const start = await prepare(context)
  await pool.setCluster(start.clusterId)
  endpoints.setStep(start.joined ? 'it is starting' : 'it is joining a cluster')
  const ended = new AbortController()
  const signal = AbortSignal.any([stop, ended.signal])
  let failure: Error | undefined
  let removed = false
  let saving = Promise.resolve()
  const save = (servers: readonly KnownServer[]): void => {
    const addresses = servers.map(({ id, addresses }) => ({ id, addresses: [...addresses] }))
    saving = saving
      .then(() => writeClientFile(folder, { clusterId: start.clusterId, removed: false, servers: addresses }))
      .catch((error: unknown) => log.error({ error: errorMessage(error) }, 'cannot store the addresses of the servers'))
  }
  const finish = (): void => {
    removed = true
    ended.abort()
  }
  const duplicates = watchForDuplicateIdentities(
    { libp2p: network.libp2p, rpc: network.rpc, sessions: network.sessions, logger: log },
    (address) => {
      failure = new StartError(new IdentityInUseError(network.id, address).message)
      ended.abort()
    }
  )
  try {
    await using client = await startClient({
      ...start,
      config,
      network,
      pool,
      agent,
      endpoints,
      version,
      stats: options.stats,
      logger,
      signal,
      onServers: save,
      onRemoved: finish
    })
    // Closed first, because running requests need the client until they have ended.
    await using _listeners = endpoints
    agent.setServer({
      leave: async (call) => {
        // The client may learn of its removal before the server answers. It then stops, which aborts this call.
        await client.remove(network.id, call).catch((error: unknown) => {
          if (!removed) throw error
        })
        finish()
      },
      remove: (peer, call) => client.remove(peer, call)
    })
    await using meeting = new AsyncDisposableStack()
    meeting.defer(
      keepMeeting({
        pool,
        members: () => client.servers(),
        connected: () => network.connected(),
        addressesOf: (id) => network.addressBook.addressesOf(id),
        logger: log
      })
    )
    log.info({ api: endpoints.apiAddresses, swarm: network.libp2p.getMultiaddrs().map(String) }, 'listening')
    await Promise.race([client.connected(), aborted(signal)])
    if (!signal.aborted) {
      const reason = client.ipfsFailure()
      const pinsWait =
        reason === undefined ? '' : `, but its IPFS node does not answer, and pins wait for it: ${reason}`
      log.info({ role: 'client', server: client.server() }, `** Quorate is READY **${pinsWait}`)
    }
    await aborted(signal)
    if (stop.aborted && (options.leave || config.cluster.leaveOnShutdown)) {
      try {
        await client.remove(network.id, { signal: AbortSignal.timeout(LEAVE_TIMEOUT_MS) })
        removed = true
      } catch (error) {
        log.error({ error: errorMessage(error) }, 'cannot leave the cluster: this peer is still a client of it')
      }
    }
  } catch (error) {
    if (!signal.aborted) throw error
  } finally {
    duplicates.stop()
    agent.setServer(undefined)
    await saving
  }
  if (failure !== undefined) throw failure
  if (removed) {
    // The addresses stay for `-rejoin`.
    const servers = (await readClientFile(folder).catch(() => undefined))?.servers ?? []
    await writeClientFile(folder, { clusterId: start.clusterId, removed: true, servers })
    await pool.leave({ permanent: true })
    log.info('this peer is no longer a client of the cluster and stops')
  } else log.info('the peer has stopped')
  return { exitCode: 0 }
}

/** Finds the cluster, and decides whether this peer has to join it. */
async function prepare(context: Context): Promise<Found> {
  const { config, options, network, logger, stop } = context
  const { cluster, consensus } = config
  const { dataFolder } = consensus.raft
  const log = logger('cluster')
  if ((await readGroup(dataFolder)) !== undefined) {
    throw new StartError(
      `this peer is a server: ${dataFolder} has its consensus data. Start it as a server: with --server, or \`quorate-service daemon\` without --client. To make it a client, remove it from the cluster first (quorate-ctl peers rm ${network.id})`
    )
  }
  const stored = await readClientFile(config.folder)
  if (stored?.removed === false) {
    const { clusterId } = stored
    const answers = await askNamedPeers(context)
    const own = answers.filter((answer) => answer.clusterId === clusterId)
    const mustJoin = own.length === 0 ? answers.length > 0 : own.some(({ confirmed, client }) => confirmed && !client)
    if (!mustJoin) {
      await useNamedPeers(own, context)
      const servers = new Map([...stored.servers, ...own.flatMap(({ peers }) => peers)].map((one) => [one.id, one]))
      return { clusterId, servers: [...servers.values()], joined: true }
    }
  }
  const isToldToJoin = options.bootstrap.length + cluster.startJoin.length + cluster.retryJoin.length > 0
  if (stored?.removed === true && !isToldToJoin) {
    throw new StartError(
      `this peer was removed from cluster ${stored.clusterId}. To join again, start it with --join <address of a node of the cluster>`
    )
  }
  let found: Found
  if (options.bootstrap.length > 0) {
    const { dialPeerTimeoutMs: dialTimeoutMs } = cluster
    const init = { addresses: options.bootstrap, dialTimeoutMs, logger: log, signal: stop }
    const { clusterId, peers, client } = await findServers(network, init)
    found = { clusterId, servers: peers, joined: client === true }
  } else {
    announceWaiting(context)
    found = await waitForServers(context)
  }
  // Of its old cluster, it still knows which pins it holds, and deletes those that are gone.
  if (!found.joined && found.clusterId !== stored?.clusterId) await moveAside(config, log)
  return found
}

type Found = Pick<ClientInit, 'clusterId' | 'servers' | 'joined'>

/** Waits until gossip has found a server that is in a cluster. There is no time limit. */
async function waitForServers({ pool, logger, stop }: Context): Promise<Found> {
  const reason = 'this client knows no server of a cluster yet. Join it with any node: quorate-ctl join <address>'
  for (let isFirst = true; ; isFirst = false) {
    const clusterId = pool.otherServers().find((server) => server.clusterId !== undefined)?.clusterId
    if (clusterId !== undefined) return { clusterId, servers: serversIn(pool, clusterId), joined: false }
    if (isFirst) logger('cluster').info(reason)
    pool.setWaitingFor(reason)
    await pool.changed(LOOK_INTERVAL_MS, stop)
  }
}
