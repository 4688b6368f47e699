/**
 * Finds the cluster of a client, and decides whether the client has to join it. The join itself happens later, in the
 * client's first call to a server.
 */

import { errorMessage, type Logger, pauseOrThrow } from '@quorate/base'
import { isLookup, peerIdOf, resolveJoinAddress } from '@quorate/config'
import { StartError } from '@quorate/config/errors'
import { readClientFile } from '../../node/data-folder/client-file.ts'
import { readGroup } from '../../node/data-folder/group-file.ts'
import type { ServerAddresses } from '../members/pool.ts'
import { backUpData } from './back-up-data.ts'
import { clientWaitsFor } from './bootstrap-expect-plan.ts'
import type { BootstrapContext, FolderContext } from './context.ts'
import { refuseKeyOfMember } from './copied-ipfs-key.ts'
import { findServers } from './find-servers.ts'
import { askNamedPeers, useNamedPeers } from './own-cluster.ts'

/** How often to look for servers. A change in the gossip pool triggers the next check early. */
const LOOK_INTERVAL_MS = 1_000
const ASK_INTERVAL_MS = 3_000

export interface ClientBootstrap {
  readonly clusterId: string
  /** The servers that the client knows from its join or its last run. */
  readonly servers: readonly ServerAddresses[]
  /** Whether this node is a client of the cluster already. */
  readonly joined: boolean
}

/**
 * Finds the cluster of a client, and announces it through gossip.
 *
 * @throws {StartError} if the client cannot join
 */
export async function bootstrapClient(context: BootstrapContext): Promise<ClientBootstrap> {
  const found = await findCluster(context)
  if (found.joined) await context.pool.setRole('client')
  await context.pool.setCluster(found.clusterId)
  context.setStep(found.joined ? 'it is starting' : 'it is joining a cluster')
  return found
}

/**
 * Refuses a start as a client that the data folder rules out. It must be called before gossip opens.
 *
 * @throws {StartError} if this peer is a server, or was removed and is not told to join
 */
export async function refuseClientStart({ config, options, network }: FolderContext): Promise<void> {
  const { cluster, consensus } = config
  const { dataFolder } = consensus.raft
  if ((await readGroup(dataFolder)) !== undefined) {
    throw new StartError(
      `this peer is a server: ${dataFolder} has its consensus data. Start it as a server: with --server, or \`quorate-service daemon\` without --client. To make it a client, remove it from the cluster first (quorate-ctl peers rm ${network.id})`
    )
  }
  const stored = await readClientFile(config.folder)
  const isToldToJoin = options.bootstrap.length + cluster.startJoin.length + cluster.retryJoin.length > 0
  if (stored?.removed === true && !isToldToJoin) {
    throw new StartError(
      `this peer was removed from cluster ${stored.clusterId}. To join again, start it with --join <address of a node of the cluster>`
    )
  }
}

async function findCluster(context: BootstrapContext): Promise<ClientBootstrap> {
  const { config, options, logger } = context
  const { cluster } = config
  const log = logger('cluster')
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
  let found: ClientBootstrap
  if (options.bootstrap.length > 0) {
    found = await findThrough(options.bootstrap, log, context)
  } else {
    context.announceWaiting()
    found = await (cluster.role === 'storing' ? askForServers(context) : waitForServers(context))
  }
  if (!found.joined) await refuseKeyOfMember(context, found.servers)
  // A client that returns to its old cluster keeps its data. It then still knows which pins it holds, and can delete
  // the ones that were removed in the meantime. No other cluster may remove those pins. That includes a recovered
  // cluster, which counts this peer as joined, but may have lost writes.
  if (found.clusterId !== stored?.clusterId) {
    const backup = await backUpData(config, stored === undefined ? log : undefined)
    if (stored !== undefined && backup !== undefined)
      log.warn(
        { clusterId: found.clusterId, backup },
        'this peer joins another cluster, and keeps the content that this cluster does not pin. To list it: quorate-ctl pin unexplained'
      )
  }
  return found
}

/** Finds the cluster through the first of the addresses at which a node knows a server. */
async function findThrough(
  addresses: readonly string[],
  logger: Pick<Logger, 'warn'>,
  { config, network, stop: signal }: BootstrapContext
): Promise<ClientBootstrap> {
  const init = { addresses, dialTimeoutMs: config.cluster.dialPeerTimeoutMs, logger, signal }
  const { clusterId, peers, client } = await findServers(network, init)
  return { clusterId, servers: peers, joined: client === true }
}

/**
 * Finds the servers for a storing member. Such a member does not gossip, so it asks the nodes whose addresses it has.
 * It retries without a time limit.
 */
async function askForServers(context: BootstrapContext): Promise<ClientBootstrap> {
  const { config, options, network, peerstore, pool, logger, stop: signal } = context
  const { startJoin, retryJoin, peerAddresses } = config.cluster
  const log = logger('cluster')
  const isBelieved = (address: string): boolean => {
    const peer = peerIdOf(address)
    return peer === undefined || network.trust.limitOf(peer) === undefined
  }
  const known = [...peerAddresses, ...(await peerstore.read()).addresses].filter(isBelieved)
  const named = [...startJoin, ...retryJoin].filter((entry) => !isLookup(entry))
  if (known.length + named.length === 0) {
    throw new StartError(
      'cluster.role is "storing", and this peer has no address of a peer in cluster.trusted_peers. Start it with --bootstrap <address of a member>'
    )
  }
  for (let reason = ''; ; await pauseOrThrow(ASK_INTERVAL_MS, signal)) {
    try {
      const resolved = await Promise.all(
        named.map((entry) => resolveJoinAddress(entry, options.clusterPort).catch(() => []))
      )
      return await findThrough([...known, ...resolved.flat()], { warn: log.debug.bind(log) }, context)
    } catch (error) {
      signal.throwIfAborted()
      if (errorMessage(error) !== reason) log.warn(`will keep trying: ${errorMessage(error)}`)
      reason = errorMessage(error)
      pool.setWaitingFor(reason)
    }
  }
}

/** Waits until gossip has found a server that is in a cluster. There is no time limit. */
async function waitForServers({ pool, logger, stop }: BootstrapContext): Promise<ClientBootstrap> {
  for (let logged = ''; ; ) {
    const clusterId = pool.otherServers().find((server) => server.clusterId !== undefined)?.clusterId
    if (clusterId !== undefined) return { clusterId, servers: pool.serversIn(clusterId), joined: false }
    const reason = clientWaitsFor(pool.otherServers())
    if (reason !== logged) logger('cluster').info(reason)
    logged = reason
    pool.setWaitingFor(reason)
    await pool.changed(LOOK_INTERVAL_MS, stop)
  }
}
