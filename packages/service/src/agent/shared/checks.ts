/**
 * Creates the diagnostic checks that a node runs for the commands `doctor` and `add`, such as probing the ports of
 * other members.
 */

import { browserHosts } from '@quorate/config'
import { anonymousApis } from '@quorate/http'
import { Checks } from '../../cluster/monitor/checks.ts'
import { PortChecks } from '../../cluster/monitor/port-checks.ts'
import { syncTimer } from '../../cluster/monitor/time-sync.ts'
import { PortProbe } from '../../cluster/network/port-probe.ts'
import { REMOTE_NODES_METRIC, readRemoteMetric } from '../../cluster/swarm/remote-metrics.ts'
import type { LocalPinTracker } from '../../pins/tracker/tracker.ts'
import type { PeerComponents, RoleComponents } from './components.ts'
import type { IpfsNode } from './ipfs-node.ts'

export function createChecks(
  { network: { id, rpc }, agent, config, endpoints }: PeerComponents,
  { swarm, connector }: IpfsNode,
  { members, monitor }: RoleComponents,
  tracker: Pick<LocalPinTracker, 'stalledPins'>
): Checks {
  const ports = new PortChecks({
    id,
    members,
    gossiped: () => agent?.members() ?? [],
    wideArea: () => agent?.datacenters.members() ?? [],
    remoteIpfsNodes: () => monitor.latest(REMOTE_NODES_METRIC).flatMap(({ value }) => readRemoteMetric(value)),
    swarm,
    connector,
    probe: new PortProbe()
  })
  const stalledPins = () => tracker.stalledPins()
  return new Checks({
    id,
    members,
    rpc,
    ports,
    datacenters: agent?.datacenters,
    stalledPins,
    anonymousApis: anonymousApis(config.api),
    browserHosts: browserHosts(config),
    failedApis: endpoints.failedApis,
    timeSync: syncTimer(config.folder),
    hasFaultyDenylist: () => endpoints.denyFiles.statuses().some(({ state }) => state === 'failing')
  })
}
