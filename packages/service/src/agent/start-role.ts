/**
 * Step 3 of a node's start: creates the parts of its role and the parts that every peer has (IPFS node, pin tracker,
 * API operations, metrics), and starts them.
 */

import type { RunDaemonOptions } from '@quorate/config'
import type { Pool } from '../cluster/members/pool.ts'
import { DiscreetKubo } from '../content/blocks/discreet-kubo.ts'
import { MIRRORS_METRIC, mirrorsIn } from '../features/datacenters/index.ts'
import type { OpenFeatures } from '../features/feature.ts'
import { createNames, resolvingNames } from '../features/names/index.ts'
import { refusingConnector } from '../features/takedown/index.ts'
import { onlyStores } from '../pins/holders.ts'
import type { Endpoints } from './listeners/endpoints.ts'
import type { ReloadedDisks } from './node/reloaded-disks.ts'
import type { RoleParts } from './role.ts'
import type { PeerComponents } from './shared/components.ts'
import { type IpfsNode, type ResolvingIpfsNode, startIpfsNode } from './shared/ipfs-node.ts'
import { serveMetrics } from './shared/metrics.ts'
import { createPeer, type Peer, unopenedFeatures } from './shared/peer.ts'
import { publicNodes } from './shared/public-nodes.ts'

/** What this step needs from the open node. */
export interface StartRoleComponents extends PeerComponents {
  readonly options: Pick<RunDaemonOptions, 'stats'>
  readonly disks?: ReloadedDisks
  readonly pool: Pick<Pool, 'setWaitingFor'>
  readonly endpoints: Pick<Endpoints, 'registry' | 'denyList' | 'denyFiles' | 'failedApis' | 'policy' | 'serveRole'>
}

export interface RunningRole extends AsyncDisposable, Pick<Peer, 'api' | 'metrics'> {
  readonly parts: RoleParts
  readonly ipfs: IpfsNode
  readonly features: OpenFeatures
}

/**
 * Starts a server or client. Its parts stop in the reverse of the order in which they start here, also if one of them
 * fails to start.
 */
export async function startRole(
  node: StartRoleComponents,
  openRole: (ipfs: ResolvingIpfsNode, parts: AsyncDisposableStack, features: OpenFeatures) => Promise<RoleParts>,
  startIpfs = startIpfsNode
): Promise<RunningRole> {
  const { config, network, endpoints, logger } = node
  const { policy } = endpoints
  await using parts = new AsyncDisposableStack()
  // The IPFS node takes longest to start, so it is started first. The other parts are created in the meantime.
  const ipfsNode = parts.use(await startIpfs(node.disks?.in(config) ?? config, policy, logger('ipfs')))
  let metrics: Peer['metrics'] | undefined
  parts.use(node.disks?.follow(ipfsNode.connector, () => metrics?.report(config.informer.disk?.metricType ?? '')))
  const features = unopenedFeatures()
  const names = parts.use(createNames(config, policy, ipfsNode.connector, (id) => features.hooks.ownRecord(id)))
  const kubo = ipfsNode.connector.kubo && parts.use(new DiscreetKubo(ipfsNode.connector))
  const connector = kubo?.connector ?? ipfsNode.connector
  const refusing = resolvingNames(refusingConnector(connector, endpoints.denyList), names)
  const ipfs = { ...ipfsNode, names, refusing, connector: resolvingNames(connector, names) }
  const role = await openRole(ipfs, parts, features)
  const { pins, members, monitor, leader, holdsPins } = role.sources
  const peer = await createPeer(node, ipfs, role, features, parts)
  kubo?.connect({ pins, blocks: peer.api.blocks, onlyStores: () => onlyStores(members, network.id) })
  const { denials } = peer.api
  parts.use(
    await serveMetrics(node, {
      raft: role.raft,
      pinset: pins,
      tracker: peer.tracker,
      monitor,
      report: role.sources.report,
      ...(role.raft && { owners: peer.api.owners }),
      mirrors: () => mirrorsIn(monitor.latest(MIRRORS_METRIC).filter(({ peer }) => peer === network.id)),
      ipfsCounts: ipfs.counts,
      members: () => members.ids(),
      connected: () => network.connected()
    })
  )
  node.pool.setWaitingFor('')
  parts.defer(endpoints.denyList.follow(denials))
  parts.use(
    endpoints.serveRole({
      ...role.api,
      peer: peer.api,
      events: peer.events,
      pins,
      leader,
      connector: refusing,
      names,
      publicNodes: () => (policy.isPrivate ? [] : publicNodes(config, network.id, members, ipfs.swarm)),
      ipfsFailure: () => ipfs.swarm.failure()
    })
  )
  if (holdsPins) parts.defer(pins.follow((change) => peer.tracker.onChange(change)))
  role.connect?.()
  await ipfs.started
  await role.stateComplete?.()
  // The embedded IPFS node serves no blocks to nodes outside the cluster until it has received its first denylist.
  const giveDenyList = (): void => {
    if (denials.isKnown()) ipfs.connector.embedded?.setDenyList?.(endpoints.denyList.get())
  }
  giveDenyList()
  parts.defer(endpoints.denyList.watch(giveDenyList))
  if (!denials.isKnown()) parts.defer(denials.watch(giveDenyList))
  parts.use(await peer.start())
  metrics = peer.metrics
  await role.start(peer)
  const running = parts.move()
  return {
    parts: role,
    api: peer.api,
    metrics: peer.metrics,
    ipfs,
    features,
    [Symbol.asyncDispose]: () => running.disposeAsync()
  }
}
