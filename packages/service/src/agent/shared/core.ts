/** Assembles the core of a peer: the operations and parts that do not belong to a feature. Called by `peer.ts`. */

import type { PeerIdString } from '@quorate/client/api'
import { savedServicesOf } from '@quorate/discovery'
import type { RefusedUpload } from '@quorate/ports'
import { createClusterPeer } from '../../api/operations/cluster-peer.ts'
import type { Workers } from '../../api/operations/workers.ts'
import { answerIpfsKeyUsers } from '../../cluster/members/ipfs-key-users.ts'
import { PeerDirectory } from '../../cluster/members/peer-directory.ts'
import { createPeerHealth } from '../../cluster/monitor/health.ts'
import { readServices } from '../../cluster/monitor/informers/services.ts'
import { Copies } from '../../content/upload/copies.ts'
import type { PeerParts } from '../../features/feature.ts'
import type { FeatureApi } from '../../features/index.ts'
import { HandOver } from '../../pins/placement/hand-over.ts'
import { createChecks } from './checks.ts'
import {
  adviceOf,
  metricTtlMs,
  type PeerComponents,
  type RoleComponents,
  repinGraceMs,
  storingIn
} from './components.ts'
import type { Holder } from './holder.ts'
import type { ResolvingIpfsNode } from './ipfs-node.ts'

/**
 * Creates the core of a peer, which is the operations that need no feature. Returns them together with the other parts
 * that the features build on.
 */
export function createCore(
  node: PeerComponents,
  ipfs: ResolvingIpfsNode,
  sources: RoleComponents,
  given: Holder & Pick<PeerParts, 'features' | 'refreshMetric'> & { readonly workers: Workers }
): PeerParts {
  const { tracker, calls, workers, features, refreshMetric } = given
  const { config, network, logger, version } = node
  const { id, libp2p, rpc } = network
  const { peername } = config.cluster
  const { connector, swarm } = ipfs
  const { members, pins } = sources
  const { lookUp } = sources.trash
  const directory = new PeerDirectory({ libp2p, rpc, members, connector }, { id, peername, version })
  answerIpfsKeyUsers({ id, rpc, connected: () => network.connected(), trust: network.trust, members, directory })
  const checks = createChecks(node, ipfs, sources, tracker)
  const health = createPeerHealth({
    checks: (options, call) => checks.run(options, call),
    id,
    members,
    report: sources.report,
    bandwidth: () => network.bandwidth(),
    connected: () => network.connected(),
    connector,
    rpc
  })
  const ipfsNodeOf = (member: PeerIdString) => swarm.nodeOf(member)
  const blockerTo = checks.blockerTo.bind(checks)
  const copies = new Copies(
    { members, pins, lookUp, calls, tracker, rpc, connector, ipfsNodeOf, blockerTo, logger: logger('cluster') },
    id
  )
  const { denyList, denyFiles, registry, policy } = node.endpoints
  const shared = { ...sources, tracker, connector, refusing: ipfs.refusing, denyList, rpc, copies, ipfsNodeOf }
  const onlyStores = (): boolean => storingIn(network, id) !== undefined
  const onRefused = (refusal: RefusedUpload): unknown => features.hooks.onRefused(refusal)
  const core = createClusterPeer(
    { ...shared, lookUp, health, directory, workers, onRefused, logger: logger('cluster') },
    {
      id,
      peername,
      version,
      isRemoved: sources.isRemoved,
      pausedFor: () => features.hooks.pausedFor(),
      handOver: (peer, isDown) =>
        new HandOver({ ...calls, members, pins, lookUp, logger: logger('cluster') }, peer, isDown),
      ...adviceOf(policy),
      followerMode: config.cluster.followerMode,
      onlyStores,
      waitForLeaderMs: config.consensus.raft.waitForLeaderTimeoutMs,
      folder: config.folder,
      repinGraceMs: repinGraceMs(config),
      dropHistory: async (signal, isRepeat) => (await features.hooks.dropHistory?.(signal, isRepeat)) ?? false,
      onCollected: () => refreshMetric(config.informer.disk?.metricType ?? '')
    }
  )
  return {
    ...shared,
    ...core,
    // `createPeer` adds the operations of the features.
    api: core.api as typeof core.api & FeatureApi,
    features,
    config,
    policy,
    id,
    lookUp,
    swarm,
    resolver: ipfs.names,
    denyFiles,
    services: savedServicesOf(registry),
    publishedServices: async (peer) => readServices(await sources.lastServices(peer)),
    onlyStores,
    metricTtlMs: metricTtlMs(config),
    refreshMetric,
    loggerFor: logger
  }
}
