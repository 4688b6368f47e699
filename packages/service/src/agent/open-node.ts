/** Runs a node from the opening of its network to its end: gossip, other datacenters, reloads, and then its role. Called by `run.ts`. */

import type { PrivateKey } from '@libp2p/interface'
import type { AbortOptions } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import { BadRequestError, type PeerInfo, type ReloadOutcome } from '@quorate/client/api'
import { BootstrapExpect } from '../bootstrap/bootstrap-expect.ts'
import { wasMember } from '../bootstrap/own-cluster.ts'
import { serverCountWarning } from '../bootstrap/server-count.ts'
import { isClient, startMode } from '../bootstrap/start-mode.ts'
import { peerIdOf } from '../config/addresses/peer-address.ts'
import { changedKeys } from '../config/compare.ts'
import { PeerstoreFile } from '../data-folder/peerstore-file.ts'
import { openApiWarning } from '../http/open-apis.ts'
import { autoJoin } from '../members/auto-join.ts'
import { type Joining, keepJoined } from '../members/keep-joined.ts'
import { Pool } from '../members/pool.ts'
import { withPeerId } from '../network/address-book.ts'
import { type Network, openNetwork } from '../network/network.ts'
import { RPC_PROTOCOL } from '../rpc/peer-rpc.ts'
import type { LogFollowers } from '../telemetry/log-followers.ts'
import { runClient } from './client/role.ts'
import type { Context, Outcome } from './context.ts'
import { LocalAgent } from './node/local-agent.ts'
import { WideAreaLink } from './node/wide-area-link.ts'
import { readConfig } from './process/read-config.ts'
import type { Hangups } from './process/signals.ts'
import { runServer } from './server/role.ts'

/** Keys of which `reload` uses the new value at once. */
const RELOADED_KEYS: ReadonlySet<string> = new Set([
  'cluster.peer_addresses',
  'cluster.retry_join',
  'services',
  'checks'
])

/** What the whole process shares. */
interface Process {
  readonly privateKey: PrivateKey
  readonly version: string
  readonly followers: LogFollowers
  /** To stop the process in order. */
  readonly stopping: AbortController
  readonly hangups: Hangups
}

export async function runNode(
  base: Omit<
    Context,
    'network' | 'peerstore' | 'peerstorePeers' | 'pool' | 'bootstrapExpect' | 'setStep' | 'announceWaiting'
  >,
  { privateKey, version, followers, stopping, hangups }: Process
): Promise<Outcome> {
  const { config, options, endpoints, logger } = base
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
  const bootstrapExpect = await BootstrapExpect.open(
    { id, rpc, logger: logger('cluster') },
    config.consensus.raft.dataFolder
  )
  const role = (await isClient(config, options)) ? 'client' : 'server'
  const { peername } = config.cluster
  const isChosen = mode !== 'auto' || options.flags.some((flag) => flag.variable === 'CLUSTER_PEERNAME')
  // Several peers of IPFS Cluster may have the same name. The other nodes need different ones.
  const names = { name: peername, ...(isChosen ? {} : { alternativeName: `${peername}-${id.slice(-6)}` }) }
  const wideArea = new WideAreaLink(
    { config, privateKey, ...names, version, logger, joinPort: options.wideAreaPort },
    options,
    base.stop
  )
  parts.defer(() => wideArea.close())
  if (role === 'server') await wideArea.open()
  const pool = await Pool.open({
    config,
    network,
    role,
    ...names,
    version,
    joinPort: options.clusterPort,
    wideAreaAddresses: wideArea.addresses(),
    expect: mode === 'expect' ? config.consensus.raft.bootstrapExpect : 0,
    logger
  })
  parts.defer(() => pool.close())
  const isMember = await wasMember(config)
  const { bootstrapExpect: expect, initPeerset } = config.consensus.raft
  // A member may have more servers than its options say. A peer without any of these options may get them by `--bootstrap`.
  const first = mode === 'single' ? 1 : expect || (initPeerset.length > 0 ? new Set([...initPeerset, id]).size : 0)
  const tooFew = role === 'server' && !isMember ? serverCountWarning(first) : undefined
  if (tooFew !== undefined) log.warn(tooFew)
  const { datacenters, failed: wideAreaFailed } = await wideArea.connect(network, pool, isMember, parts)
  let joining: Joining | undefined
  let inUse = config
  const reload = async ({ signal = base.stop }: AbortOptions): Promise<ReloadOutcome> => {
    const next = await readConfig(options, signal).catch((error: unknown) => {
      throw new BadRequestError(errorMessage(error), { cause: error })
    })
    const changed = changedKeys(inUse, next)
    const { peerAddresses, retryJoin } = next.cluster
    const isNew = (address: string): boolean => !inUse.cluster.peerAddresses.includes(address)
    await network.addressBook.addOperatorAddresses(peerAddresses.filter(isNew))
    joining?.setRetryJoin(retryJoin)
    const { services, checks } = next
    endpoints.registry.configure({ services, checks })
    inUse = { ...inUse, services, checks, cluster: { ...inUse.cluster, peerAddresses, retryJoin } }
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
      openApis: openApiWarning(config.api),
      stop: () => stopping.abort(new DOMException('this node has left the cluster', 'AbortError'))
    },
    mode
  )
  parts.use(await endpoints.serveNode({ agent, info: () => describeNode(network, pool, version) }))
  // Not earlier, because a member refuses nodes of other clusters only once it has read its data.
  joining = parts.adopt(keepJoined(pool, inUse.cluster, logger('cluster'), isMember), (running) => running.stop())
  if (config.cluster.autoJoin) parts.defer(autoJoin({ config, network, pool, logger: logger('cluster') }))
  const failed = AbortSignal.any([joining.failed, ...(wideAreaFailed === undefined ? [] : [wideAreaFailed])])
  const stop = AbortSignal.any([base.stop, failed])
  const context = {
    ...base,
    stop,
    network,
    peerstore,
    peerstorePeers,
    pool,
    bootstrapExpect,
    setStep: (step: string) => endpoints.setStep(step),
    announceWaiting: () => logger('cluster').info({ api: endpoints.apiAddresses }, 'listening, but not ready yet')
  }
  let outcome: Outcome | undefined
  try {
    outcome = await (role === 'client' ? runClient : runServer)(context, agent, version)
    failed.throwIfAborted()
    return outcome
  } catch (error) {
    failed.throwIfAborted()
    throw error
  } finally {
    if (outcome === undefined || 'exitCode' in outcome) await endpoints[Symbol.asyncDispose]()
    if (base.stop.aborted) await Promise.all([pool.leave(), wideArea.leave()])
  }
}

/** The node before it has a role. */
function describeNode(network: Network, pool: Pool, version: string): PeerInfo {
  return {
    id: network.id,
    addresses: network.libp2p.getMultiaddrs().map((address) => withPeerId(address.toString(), network.id)),
    clusterPeers: [network.id],
    clusterPeersAddresses: [],
    version,
    commit: '',
    rpcProtocolVersion: RPC_PROTOCOL,
    error: '',
    ipfs: { id: undefined, addresses: [], error: 'the IPFS node starts when this node has a cluster' },
    peername: pool.gossip.self.name
  }
}
