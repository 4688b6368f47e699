/**
 * Checks whether this node can reach the ports of other nodes. A request names the nodes by peer ID. Only addresses
 * that members or the servers of other datacenters have announced are dialled, so a request cannot make this node dial
 * anything else. Used by `checks.ts`.
 */

import { pauseOrThrow } from '@quorate/base'
import type { GroupMember, MultiaddrString, PeerIdString, PortCheck } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Member, Members } from '@quorate/ports'
import { type Endpoint, endpointsOf, formatEndpoint, isLocal, type PortProbe } from '../network/port-probe.ts'
import { nameOfPeer } from '../peer-names.ts'
import type { SwarmPeering } from '../swarm/swarm-peering.ts'

/** How long two IPFS nodes may take to connect, once the port is known to be open. */
const CONNECT_MS = 3_000
const CONNECT_POLL_MS = 250
const MAX_WIDE_AREA_SERVERS = 64

export interface PortChecksComponents {
  readonly id: PeerIdString
  readonly members: Members
  /** Returns the nodes that gossip knows. Their addresses may be newer than the addresses in `members`. */
  readonly gossiped: () => readonly GroupMember[]
  /** The servers of all datacenters. */
  readonly wideArea: () => readonly GroupMember[]
  /** The addresses of the IPFS nodes in other datacenters. */
  readonly remoteIpfsNodes: () => readonly MultiaddrString[]
  readonly swarm: Pick<SwarmPeering, 'id' | 'nodeOf' | 'addressesOf' | 'connectNow'>
  readonly connector: Pick<IpfsConnector, 'swarmPeers'>
  readonly probe: Pick<PortProbe, 'probe'>
}

type Target = Pick<PortCheck, 'peer' | 'name' | 'network'>

export class PortChecks {
  readonly #parts: PortChecksComponents

  constructor(components: PortChecksComponents) {
    this.#parts = components
  }

  /** Checks the cluster port and the IPFS port of the given members. IDs of non-members are ignored. */
  async members(peers: readonly PeerIdString[], signal: AbortSignal): Promise<PortCheck[]> {
    const { id, members, gossiped, swarm } = this.#parts
    const list = members.list()
    const known = new Map(gossiped().map((member) => [member.id, member.addresses]))
    const clusterEndpoints = (member: Member) => endpointsOf([...(known.get(member.id) ?? []), ...member.addresses])
    const ownCluster = list.filter((member) => member.id === id).flatMap(clusterEndpoints)
    const ownIpfs = endpointsOf(swarm.id()?.addresses ?? [])
    const checked = list
      .filter((member) => member.id !== id && peers.includes(member.id))
      .map(async (member) => {
        const target = { peer: member.id, name: nameOfPeer(member.id) }
        const [cluster, ipfs] = await Promise.all([
          this.#check({ ...target, network: 'cluster' }, clusterEndpoints(member), ownCluster),
          this.#check({ ...target, network: 'ipfs' }, endpointsOf(swarm.addressesOf(member.id)), ownIpfs)
        ])
        return member.role === 'client' ? [ofClient(cluster, ipfs), ofClient(ipfs, cluster)] : [cluster, ipfs]
      })
    const servers = new Set(list.flatMap((member) => (member.role === 'server' ? [member.id] : [])))
    return await this.#withConnections((await Promise.all(checked)).flat(), servers, signal)
  }

  /**
   * Checks the wide-area port of every other server, and the IPFS port of the servers in other datacenters. Returns an
   * empty list if no other datacenter is known.
   */
  async datacenters(): Promise<PortCheck[]> {
    const { id, wideArea, swarm } = this.#parts
    const servers = wideArea().filter(({ status }) => status !== 'left')
    const self = servers.find((server) => server.id === id)
    if (self === undefined || servers.every(({ datacenter }) => datacenter === self.datacenter)) return []
    const ownIpfs = endpointsOf(swarm.id()?.addresses ?? [])
    const checked = servers
      .filter((server) => server !== self)
      .slice(0, MAX_WIDE_AREA_SERVERS)
      .flatMap((server) => {
        const target = { peer: server.id, name: server.name }
        const endpoints = endpointsOf(server.addresses)
        const ipfs = server.datacenter === self.datacenter ? [] : this.#remoteIpfsNodeAt(endpoints)
        return [
          this.#check({ ...target, network: 'wan' }, endpoints, endpointsOf(self.addresses)),
          ...(ipfs.length === 0 ? [] : [this.#check({ ...target, network: 'ipfs' }, ipfs, ownIpfs)])
        ]
      })
    return await Promise.all(checked)
  }

  /**
   * Checks the ports of this node from its own machine, which helps when no other node can be asked. Addresses that
   * belong to a NAT router are left out, because many routers do not forward connections that come from the inside.
   */
  async own(): Promise<PortCheck[]> {
    const { id, gossiped, wideArea, swarm } = this.#parts
    const addressesIn = (group: readonly GroupMember[]) => group.find((member) => member.id === id)?.addresses ?? []
    const networks = [
      ['cluster', addressesIn(gossiped())],
      ['ipfs', swarm.id()?.addresses ?? []],
      ['wan', addressesIn(wideArea())]
    ] as const
    const checked = networks.flatMap(([network, addresses]) => {
      const endpoints = endpointsOf(addresses)
      if (endpoints.length === 0 || !endpoints.every(isLocal)) return []
      return [this.#check({ peer: id, name: nameOfPeer(id), network }, endpoints, [])]
    })
    return await Promise.all(checked)
  }

  /**
   * Returns the endpoints of the IPFS node that runs on the same host as a server of another datacenter. The match is
   * by host, because the list of remote IPFS nodes does not say which server each belongs to.
   */
  #remoteIpfsNodeAt(server: readonly Endpoint[]): readonly Endpoint[] {
    const hosts = new Set(server.filter((endpoint) => !isLocal(endpoint)).map(({ host }) => host))
    const nodes = Map.groupBy(this.#parts.remoteIpfsNodes(), (address) => address.split('/p2p/').at(-1))
    return endpointsOf(
      [...nodes.values()].filter((addresses) => endpointsOf(addresses).some(({ host }) => hosts.has(host))).flat()
    )
  }

  async #check(target: Target, endpoints: readonly Endpoint[], own: readonly Endpoint[]): Promise<PortCheck> {
    if (endpoints.length === 0) return { ...target, state: 'unknown', addresses: [], error: '' }
    const { endpoints: tried, error } = await this.#parts.probe.probe(endpoints, own)
    return { ...target, state: error === '' ? 'open' : 'closed', addresses: tried.map(formatEndpoint), error }
  }

  /**
   * Marks a server's open IPFS port as `unconnected` if the local IPFS node cannot connect to it. An open port alone is
   * not enough, because it may belong to another program, or to a Kubo with a different swarm key.
   */
  async #withConnections(
    checks: PortCheck[],
    servers: ReadonlySet<PeerIdString>,
    signal: AbortSignal
  ): Promise<PortCheck[]> {
    const { swarm, connector } = this.#parts
    let missing = checks.filter(
      ({ network, state, peer }) => network === 'ipfs' && state === 'open' && servers.has(peer)
    )
    for (let waitedMs = 0; missing.length > 0; waitedMs += CONNECT_POLL_MS) {
      const limit = AbortSignal.any([signal, AbortSignal.timeout(CONNECT_MS)])
      const connected = await connector.swarmPeers({ signal: limit }).catch(() => undefined)
      // The local IPFS node does not respond. That problem is reported separately.
      if (connected === undefined) return checks
      missing = missing.filter(({ peer }) => !connected.includes(swarm.nodeOf(peer) ?? ''))
      if (missing.length === 0 || waitedMs >= CONNECT_MS) break
      // Trigger a connection attempt, because the IPFS node may be in a long backoff.
      if (waitedMs === 0) void swarm.connectNow()
      await pauseOrThrow(CONNECT_POLL_MS, signal)
    }
    return checks.map((check) => (missing.includes(check) ? { ...check, state: 'unconnected' } : check))
  }
}

const hostOf = (address: string): string => address.slice(0, address.lastIndexOf(':'))

/**
 * Interprets a closed port of a client. A client need not accept connections, so the port is normally reported as
 * `dial-out`. But if the same host accepts connections on its other port, it is not behind a NAT router, and this port
 * stays `closed` because something blocks it.
 */
function ofClient(check: PortCheck, other: PortCheck): PortCheck {
  if (check.state !== 'closed') return check
  const isBlocked = other.state === 'open' && check.addresses.map(hostOf).includes(hostOf(other.addresses[0] ?? ''))
  return isBlocked ? check : { ...check, state: 'dial-out' }
}
