/**
 * The health of the cluster as seen by this peer: alerts, metrics, bandwidth, and the connections between peers. Served
 * by `api/rest/routes/health.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import type { ConnectGraph, PeerIdString } from '@quorate/client/api'
import { type IpfsConnector, ipfsDeadline } from '@quorate/ipfs'
import type { ClusterHealth, Members } from '@quorate/ports'
import { type RpcResponse, rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'

/** A peer that does not respond within this time is shown without connections. */
const LINKS_TIMEOUT_MS = 3_000
/**
 * The timeout for the local IPFS node. It is shorter than `LINKS_TIMEOUT_MS`, so that a peer whose IPFS node hangs
 * still reports its cluster connections in time.
 */
const IPFS_TIMEOUT_MS = 2_000

export interface HealthComponents extends Omit<ClusterHealth, 'graph'> {
  readonly id: PeerIdString
  readonly members: Members
  readonly connected: () => ReadonlySet<PeerIdString>
  readonly connector: Pick<IpfsConnector, 'id' | 'swarmPeers'>
  readonly rpc: PeerRpc
}

type Links = RpcResponse<typeof rpcMethods.health.links>

export function createPeerHealth(components: HealthComponents): ClusterHealth {
  const { rpc, checks, report, bandwidth } = components
  rpc.handle(rpcMethods.health.links, (_request, { signal }) => ownLinks(components, { signal }))
  return { checks, report, bandwidth, graph: (options = {}) => graph(components, options) }
}

async function graph(components: HealthComponents, options: AbortOptions): Promise<ConnectGraph> {
  const { id, members, rpc } = components
  const list = members.list()
  const links = new Map<PeerIdString, Links>()
  await Promise.all(
    list.map(async (member) => {
      const answer =
        member.id === id
          ? ownLinks(components, options)
          : rpc.call(member.id, rpcMethods.health.links, null, { ...options, timeoutMs: LINKS_TIMEOUT_MS })
      links.set(member.id, await answer.catch(() => ({ cluster: [], ipfs: [] })))
    })
  )
  options.signal?.throwIfAborted()
  const withIpfs = [...links].flatMap(([peer, { ipfsId, ipfs }]) =>
    ipfsId === undefined ? [] : [{ peer, ipfsId, ipfs }]
  )
  return {
    clusterId: id,
    peernames: Object.fromEntries(list.map((member) => [member.id, member.peername])),
    clusterLinks: Object.fromEntries([...links].map(([peer, { cluster }]) => [peer, cluster])),
    trustLinks: Object.fromEntries(list.map((member) => [member.id, true])),
    clusterToIpfs: Object.fromEntries(withIpfs.map(({ peer, ipfsId }) => [peer, ipfsId])),
    ipfsLinks: Object.fromEntries(withIpfs.map(({ ipfsId, ipfs }) => [ipfsId, ipfs]))
  }
}

async function ownLinks({ id, members, connected, connector }: HealthComponents, call: AbortOptions): Promise<Links> {
  using deadline = ipfsDeadline('id and swarm/peers', IPFS_TIMEOUT_MS, call.signal)
  const options = { signal: deadline.signal }
  const here = connected()
  const cluster = members.ids().filter((peer) => peer !== id && here.has(peer))
  try {
    const { id: ipfsId } = await connector.id(options)
    return { cluster, ipfsId, ipfs: [...(await connector.swarmPeers(options).catch(() => []))] }
  } catch {
    return { cluster, ipfs: [] }
  }
}
