/**
 * Step 1 of a node's start: opens the cluster network, gossip, the link to other datacenters and the listeners. The
 * node has not joined a cluster at this point.
 */

import { errorMessage } from '@quorate/base'
import type { PeerInfo } from '@quorate/client/api'
import { peerIdOf } from '@quorate/config'
import { anonymousApis, openApiWarning } from '@quorate/http'
import { BootstrapExpect } from '../cluster/bootstrap/bootstrap-expect.ts'
import { refuseClientStart } from '../cluster/bootstrap/client.ts'
import type { BootstrapContext } from '../cluster/bootstrap/context.ts'
import { readStoredIpfsId } from '../cluster/bootstrap/copied-ipfs-key.ts'
import { refuseServerStart } from '../cluster/bootstrap/read-folder.ts'
import { firstServerCount, serverCountWarning } from '../cluster/bootstrap/server-count.ts'
import { isClient, startMode } from '../cluster/bootstrap/start-mode.ts'
import { autoJoin } from '../cluster/members/auto-join.ts'
import { type JoinLoop, keepJoined } from '../cluster/members/keep-joined.ts'
import { describeSelf } from '../cluster/members/peer-directory.ts'
import { Pool } from '../cluster/members/pool.ts'
import { type Network, openNetwork } from '../cluster/network/network.ts'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import { WideAreaLink } from '../features/datacenters/index.ts'
import { featureCalls } from '../features/index.ts'
import { roleIn } from '../node/data-folder/last-start.ts'
import { PeerstoreFile } from '../node/data-folder/peerstore-file.ts'
import type { Daemon } from './daemon.ts'
import { LocalAgent } from './node/local-agent.ts'
import { createReloader } from './node/reload.ts'
import { readConfig } from './process/read-config.ts'

/** A node whose network and listeners are open. Disposing it closes the network. */
export interface OpenNode
  extends AsyncDisposable,
    Omit<BootstrapContext, 'options' | 'setStep' | 'announceWaiting' | 'lost'>,
    Pick<Daemon, 'options' | 'version' | 'endpoints' | 'disks'> {
  readonly role: 'server' | 'client'
  readonly wideArea: WideAreaLink
  readonly agent: LocalAgent
  /** Returns true on its first call if this node was in no cluster when it was opened. Otherwise returns false. */
  readonly isFirstJoin: () => boolean
  /** Aborts with the reason when the node gives up joining other nodes. */
  readonly joinFailed: AbortSignal
  /** Aborts when `joinFailed` does, or when the daemon is told to stop. */
  readonly stop: AbortSignal
}

/**
 * Opens the node. If a part fails to open, the parts opened before it are closed again. The listeners stay open,
 * because they belong to the process.
 */
export async function openNode(daemon: Daemon): Promise<OpenNode> {
  const { config, options, privateKey, version, endpoints, logger, followers, stopping, hangups } = daemon
  const log = logger('service')
  const peerstore = new PeerstoreFile(config.cluster.peerstoreFile)
  await using parts = new AsyncDisposableStack()
  const network = await openNetwork({
    config,
    privateKey,
    version,
    logger,
    calls: featureCalls,
    bootstrapPeers: options.bootstrap.flatMap((address) => peerIdOf(address) ?? []),
    savePeerstore: (addresses) => peerstore.write(addresses)
  })
  parts.defer(() => network.stop())
  const storedIpfsId = () => readStoredIpfsId(config)
  network.rpc.handle(rpcMethods.peer.storedIpfsId, async () => {
    const ipfsId = await storedIpfsId()
    return ipfsId === undefined ? {} : { ipfsId }
  })
  const known = await peerstore.read()
  for (const { line, text, reason } of known.problems) {
    log.warn({ line, text, reason }, `${peerstore.path} has a line that is no address, ignoring it`)
  }
  const addresses = [...config.cluster.peerAddresses, ...known.addresses]
  await network.addressBook.addOperatorAddresses(addresses)
  const peerstorePeers = addresses
    .map(peerIdOf)
    .filter((id) => id !== undefined)
    .filter((id) => network.trust.limitOf(id) !== 'storing')

  const mode = startMode(config, options)
  const { id, rpc } = network
  const bootstrapExpect = await BootstrapExpect.open(
    { id, rpc, logger: logger('cluster') },
    config.consensus.raft.dataFolder
  )
  const role = (await isClient(config, options)) ? 'client' : 'server'
  const formerRole = await roleIn(config.folder)
  // Gossip announces this node as soon as it opens, so a start that is refused later would change the others' lists.
  const folder = { config, options, network, bootstrapExpect }
  await (role === 'client' ? refuseClientStart(folder) : refuseServerStart(folder, formerRole === 'server'))
  const { peername } = config.cluster
  const isChosen = mode !== 'auto' || options.flags.some((flag) => flag.variable === 'CLUSTER_PEERNAME')
  // IPFS Cluster allows several peers to have the same name, but gossip needs unique names. Unless the operator chose
  // the name or the start mode explicitly, the node has a fallback name for the case of a conflict.
  const names = { name: peername, ...(isChosen ? {} : { alternativeName: `${peername}-${id.slice(-6)}` }) }
  const wideArea = new WideAreaLink(
    { config, privateKey, ...names, version, logger, joinPort: options.wideAreaPort, trust: network.trust },
    options,
    (changed) => readConfig(changed, stopping.signal)
  )
  parts.defer(() => wideArea.close())
  if (role === 'server') await wideArea.open()
  const pool = await Pool.open({
    config,
    network,
    // The cluster may refuse a change of role, so a member keeps its former role until `Pool.setRole` is called.
    // Servers that expect each other are the exception, because they find each other by their role.
    role: mode === 'expect' && role === 'server' ? role : (formerRole ?? role),
    ...names,
    version,
    joinPort: options.clusterPort,
    wideAreaAddresses: wideArea.addresses(),
    expect: mode === 'expect' ? config.consensus.raft.bootstrapExpect : 0,
    logger
  })
  parts.defer(() => pool.close())
  const isMember = formerRole !== undefined
  // The warning is skipped for an existing member, whose cluster may have more servers than its options suggest.
  const tooFew = role === 'server' && !isMember ? serverCountWarning(firstServerCount(config, mode, id)) : undefined
  if (tooFew !== undefined) log.warn(tooFew)
  // The link gets its own stack, because it may add cleanups after `parts` has been moved.
  const linkParts = parts.use(new AsyncDisposableStack())
  const { datacenters, failed: wideAreaFailed } = await wideArea.connect(network, pool, isMember, linkParts)
  let joining: JoinLoop | undefined
  const { reload, current } = createReloader(daemon, network, (retryJoin) => joining?.setRetryJoin(retryJoin))
  hangups.use(() => void reload({}).catch((error: unknown) => log.error(`cannot reload: ${errorMessage(error)}`)))
  parts.defer(() => hangups.use(undefined))
  const agent = new LocalAgent(
    {
      pool,
      datacenters,
      log: followers,
      invite: (validMs, terms) => network.invitations.create(validMs, terms),
      reload,
      get openApis() {
        return openApiWarning(endpoints.policy.api)
      },
      get anonymousApis() {
        return anonymousApis(endpoints.policy.api)
      },
      stop: () => stopping.abort(new DOMException('this node has left the cluster', 'AbortError'))
    },
    mode
  )
  parts.use(await endpoints.serveNode({ agent, info: () => describeNode(network, pool, version) }))
  // Joining must not start earlier, because a member can refuse nodes of other clusters only after it has read its
  // data.
  const gossips = config.cluster.role !== 'storing'
  const joins = gossips ? current().cluster : { ...current().cluster, startJoin: [], retryJoin: [] }
  joining = parts.adopt(keepJoined(pool, joins, logger('cluster'), isMember), (running) => running.stop())
  const isPrivate = endpoints.policy.file.isPrivate || endpoints.policy.learned.isPrivate === true
  if (config.cluster.autoJoin && gossips)
    parts.defer(autoJoin({ config, network, pool, isPrivate, logger: logger('cluster') }))
  const joinFailed = AbortSignal.any([joining.failed, ...(wideAreaFailed === undefined ? [] : [wideAreaFailed])])
  const opened = parts.move()
  let joinCount = Number(isMember)
  return {
    ...daemon,
    role,
    network,
    peerstore,
    peerstorePeers,
    pool,
    wideArea,
    bootstrapExpect,
    storedIpfsId,
    agent,
    isFirstJoin: () => joinCount++ === 0,
    joinFailed,
    stop: AbortSignal.any([stopping.signal, joinFailed]),
    [Symbol.asyncDispose]: () => opened.disposeAsync()
  }
}

/** Describes the node for the API while it has no role and therefore no IPFS node. */
function describeNode(network: Network, pool: Pool, version: string): PeerInfo {
  return {
    ...describeSelf(network.libp2p, { id: network.id, peername: pool.gossip.self.name, version }),
    clusterPeers: [network.id],
    clusterPeersAddresses: [],
    ipfs: { id: undefined, addresses: [], error: 'the IPFS node starts when this node has a cluster' }
  }
}
