/** Step 3 of a start: creates what every node has (IPFS node, tracker, API, metrics) around the parts of its role, and starts it all. */

import type { RunDaemonOptions } from '@quorate/config'
import type { ClusterPeer } from '@quorate/ports'
import type { Pool } from '../cluster/members/pool.ts'
import { createNames, type ResolvingIpfsNode, resolvingNames } from '../features/names/resolve/resolving-connector.ts'
import { refusingConnector } from '../features/takedown/deny/refusing-connector.ts'
import type { Endpoints } from './listeners/endpoints.ts'
import type { ReloadedDisks } from './node/reloaded-disks.ts'
import type { RoleParts } from './role.ts'
import { type IpfsNode, startIpfsNode } from './shared/ipfs-node.ts'
import { serveMetrics } from './shared/metrics.ts'
import { createPeer, type PeerComponents } from './shared/peer.ts'
import { publicNodes } from './shared/public-nodes.ts'

/** What this step needs of the open node. */
export interface StartRoleComponents extends PeerComponents {
  readonly options: Pick<RunDaemonOptions, 'stats'>
  readonly disks?: ReloadedDisks
  readonly pool: Pick<Pool, 'setWaitingFor'>
  readonly endpoints: Pick<Endpoints, 'registry' | 'denyList' | 'denyFiles' | 'serveRole'>
}

export interface RunningRole extends AsyncDisposable {
  readonly parts: RoleParts
  readonly api: ClusterPeer
  readonly ipfs: IpfsNode
}

/** The parts stop in the reverse order of this function, also if one of them fails to start. */
export async function startRole(
  node: StartRoleComponents,
  openRole: (ipfs: ResolvingIpfsNode, parts: AsyncDisposableStack) => Promise<RoleParts>,
  startIpfs = startIpfsNode
): Promise<RunningRole> {
  const { config, network, endpoints, logger } = node
  await using parts = new AsyncDisposableStack()
  // The IPFS node takes the longest, so it starts first and the rest does not wait for it.
  const ipfsNode = parts.use(await startIpfs(node.disks?.in(config) ?? config, logger('ipfs')))
  parts.use(node.disks?.follow(ipfsNode.connector))
  let ownRecord: RoleParts['ownRecord']
  const names = parts.use(createNames(config, ipfsNode.connector, (id) => ownRecord?.(id)))
  const refusing = resolvingNames(refusingConnector(ipfsNode.connector, endpoints.denyList), names)
  const ipfs = { ...ipfsNode, names, refusing, connector: resolvingNames(ipfsNode.connector, names) }
  const role = await openRole(ipfs, parts)
  ownRecord = role.ownRecord
  const { pins, members, monitor, leader, holdsPins, denials } = role.sources
  const peer = createPeer(node, ipfs, role.sources)
  parts.use(
    await serveMetrics(node, {
      raft: role.raft,
      pinset: pins,
      tracker: peer.tracker,
      monitor,
      report: role.sources.report,
      ...(role.raft && { owners: peer.api.owners }),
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
      publicNodes: () => publicNodes(config, network.id, members, ipfs.swarm),
      ipfsFailure: () => ipfs.swarm.failure()
    })
  )
  if (holdsPins) parts.defer(pins.follow((change) => peer.tracker.onChange(change)))
  role.connect?.()
  await ipfs.started
  await role.stateComplete?.()
  // The embedded node serves no stranger until it has its first list.
  const giveDenyList = (): void => {
    if (denials.isKnown()) ipfs.connector.embedded?.setDenyList?.(endpoints.denyList.get())
  }
  giveDenyList()
  parts.defer(endpoints.denyList.watch(giveDenyList))
  if (!denials.isKnown()) parts.defer(denials.watch(giveDenyList))
  parts.use(await peer.start())
  await role.start(peer)
  const running = parts.move()
  return { parts: role, api: peer.api, ipfs, [Symbol.asyncDispose]: () => running.disposeAsync() }
}
