/**
 * Creates the diagnostic checks that a node runs for the commands `doctor` and `add`, such as probing the ports of
 * other members.
 */

import { hash } from 'node:crypto'
import { formatDuration, policyKeys } from '@quorate/client/api'
import { browserHosts, type ServiceConfig } from '@quorate/config'
import { anonymousApis } from '@quorate/http'
import type { PeerPolicy } from '../../cluster/access/peer-policy.ts'
import { Checks } from '../../cluster/monitor/checks.ts'
import { PortChecks } from '../../cluster/monitor/port-checks.ts'
import { syncTimer } from '../../cluster/monitor/time-sync.ts'
import { PortProbe } from '../../cluster/network/port-probe.ts'
import { REMOTE_NODES_METRIC, readRemoteMetric } from '../../cluster/swarm/remote-metrics.ts'
import type { LocalPinTracker } from '../../pins/tracker/tracker.ts'
import type { PeerComponents, RoleComponents } from './components.ts'
import type { IpfsNode } from './ipfs-node.ts'

/** With these settings, a result depends on which server leads or is asked, unless all have the same value. */
const sharedSettings = ({ cluster }: ServiceConfig): Record<string, string> => ({
  'cluster.replication_factor_min': String(cluster.replicationFactorMin),
  'cluster.replication_factor_max': String(cluster.replicationFactorMax),
  'cluster.disable_repinning': String(cluster.disableRepinning),
  'cluster.repin_grace_period': formatDuration(cluster.repinGracePeriodMs),
  'cluster.count_storing_peers': String(cluster.countStoringPeers),
  'cluster.invite_only': String(cluster.inviteOnly),
  'cluster.mirrors':
    cluster.mirrors.length === 0
      ? 'none'
      : `rules with the hash ${hash('sha256', JSON.stringify(cluster.mirrors)).slice(0, 8)}`
})

/** The rules in which this peer may differ from others until an admin has chosen, and whether Kubo is an exception. */
const policySettings = ({ chosen, obeyed, file, learned, hasKubo }: PeerPolicy): Record<string, string> => ({
  ...(!chosen.includes('keepRemovedMs') && { [policyKeys.keepRemovedMs]: formatDuration(file.keepRemovedMs) }),
  ...(!chosen.includes('closeApis') && { [policyKeys.closeApis]: obeyed.closeApis ? 'closed' : 'open' }),
  ...(!chosen.includes('isPrivate') && !hasKubo && { [policyKeys.isPrivate]: obeyed.isPrivate ? 'private' : 'public' }),
  ...(hasKubo && learned.isPrivate === true && { [policyKeys.kubo]: 'admitted' }),
  ...(learned.closeApis === undefined && { [policyKeys.unknown]: 'true' })
})

export function createChecks(
  { network: { id, rpc, narrowLinks }, agent, config, endpoints }: PeerComponents,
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
    isNarrowLink: (peer, signal) => narrowLinks.check(peer, signal),
    get anonymousApis() {
      return anonymousApis(endpoints.policy.api)
    },
    browserHosts: browserHosts(config),
    failedApis: endpoints.failedApis,
    get settings() {
      return { ...sharedSettings(config), ...policySettings(endpoints.policy) }
    },
    timeSync: syncTimer(config.folder),
    hasFaultyDenylist: () => endpoints.denyFiles.statuses().some(({ state }) => state === 'failing')
  })
}
