/**
 * The `doctor` checks for the network: whether the nodes' ports are reachable, and whether gossip and consensus list
 * the same members.
 */

import { isIP } from 'node:net'
import { describePortCheck, type PortCheck } from '@quorate/client'
import { disagreement, type Facts, nameOf } from './facts.ts'
import { type Finding, fine, listNames, problem, unknown } from './finding.ts'
import { sharedIpfsIds, shareIpfsId } from './ipfs-keys.ts'

/** For each network, the settings that define the address which a node advertises. */
const addressSettings: Readonly<Record<PortCheck['network'], string>> = {
  cluster: '-advertise or cluster.announce_multiaddress',
  ipfs: '-advertise or the announced address of the IPFS node',
  wan: '-advertise-wan or cluster.wan.announce_multiaddress'
}

interface Attempt extends PortCheck {
  /** The name of the node that made the connection attempt. */
  readonly from: string
  /** True if the node was testing its own port. */
  readonly isOwn: boolean
}

/**
 * Returns all connection attempts of the health checks. A node's test of its own port is included only if no other node
 * has tested that port.
 */
function attemptsOf(facts: Facts): readonly Attempt[] {
  const { checks = [] } = facts
  const all = checks.flatMap(({ id, name, ports }) =>
    ports
      // An IPFS node never connects to its own ID, whatever the address. `sharedIpfsIds` reports that.
      .map(
        (port): PortCheck =>
          port.state === 'unconnected' && shareIpfsId(facts, id, port.peer) ? { ...port, state: 'open' } : port
      )
      .map((port) => ({ ...port, from: name, isOwn: port.peer === id }))
  )
  const isSilent = (peer: string): boolean => checks.some(({ id, state }) => id === peer && state === 'silent')
  const isChecked = ({ peer, network }: PortCheck): boolean =>
    all.some((other) => !other.isOwn && other.peer === peer && other.network === network)
  return (
    all
      .filter((attempt) => !attempt.isOwn || !isChecked(attempt))
      // A client that only dials out needs no open port. But if it does not respond, it has not opened its outgoing
      // connections either, so treat it as unreachable.
      .map((attempt) =>
        attempt.state === 'dial-out' && attempt.network === 'cluster' && isSilent(attempt.peer)
          ? { ...attempt, state: 'closed' }
          : attempt
      )
  )
}

const hasFailed = ({ state }: PortCheck): boolean => state === 'closed' || state === 'unconnected'
const hostOf = (address: string): string => address.replace(/:\d+$/, '').replace(/^\[|\]$/g, '')
const portsIn = (addresses: readonly string[]): string => listNames(addresses.map((text) => text.split(':').at(-1)!))

/** Returns the IDs of the nodes whose cluster port is unreachable from at least one node. */
export const unreachablePeers = (facts: Facts): readonly string[] =>
  attemptsOf(facts).flatMap((attempt) => (attempt.network === 'cluster' && hasFailed(attempt) ? [attempt.peer] : []))

/** Returns one finding for each failing port, combining all nodes that got the same failure. */
function failedPorts(facts: Facts, check: string, network: PortCheck['network']): Finding[] {
  const attempts = attemptsOf(facts).filter((attempt) => attempt.network === network)
  const groups = Map.groupBy(attempts.filter(hasFailed), ({ peer, state, error }) => `${peer} ${state} ${error}`)
  return [...groups.values()].map((group) => {
    const from = listNames(group.map((attempt) => attempt.from))
    const failed = group[0]!
    const advice = adviceFor(failed, from, attempts, facts)
    return problem(
      check,
      describePortCheck(from, failed),
      failed.state === 'closed' ? dnsFirst(failed, advice) : advice
    )
  })
}

/**
 * Puts a hint about DNS before the advice if the node's address is a host name. A stale or missing DNS record looks the
 * same as a firewall.
 */
function dnsFirst({ name, addresses }: Pick<PortCheck, 'name' | 'addresses'>, otherwise: string): string {
  const names = addresses.map(hostOf).filter((host) => isIP(host) === 0)
  if (names.length === 0) return otherwise
  return `if ${name} has just been restarted or moved, DNS may still have its old address, or no address. Run doctor again in a minute, and check that ${listNames(names)} resolves to its current address. Otherwise, ${otherwise}`
}

/**
 * Returns advice for a failed connection attempt.
 *
 * @param attempts - all attempts in the same network. They show which of the two nodes is at fault
 */
function adviceFor(failed: Attempt, from: string, attempts: readonly Attempt[], { checks = [] }: Facts): string {
  const { name, peer, network, state, addresses } = failed
  if (state === 'unconnected')
    return `read the logs of both nodes, and check that this address belongs to ${name}. If you use Kubo, also check its swarm key and Swarm.AddrFilters`
  const port = `TCP port ${portsIn(addresses)}`
  const reaching = attempts.filter((other) => other.peer === peer && other.state === 'open').map((other) => other.from)
  if (reaching.length > 0)
    return `${listNames(reaching)} can reach this port. Allow ${from} to connect to ${port} of ${name}: check the firewalls on both sides, and the route between them`
  const own = attempts.filter((other) => other.from === from && !other.isOwn)
  if (own.length > 1 && own.every(({ state }) => state !== 'open'))
    return `${from} cannot reach any node on this port. If the other nodes are running, allow outgoing connections from ${from} to ${port}`
  const runs = checks.some(({ id, state }) => id === peer && state !== 'silent')
  return `${runs ? '' : `start ${name} if it is down, or `}open ${port} in the firewall of ${name}. If the address is wrong, set ${addressSettings[network]} on ${name}`
}

export function clusterPorts(facts: Facts): Finding[] {
  const { agent, checks, closedPorts } = facts
  const found = [
    ...failedPorts(facts, 'ports', 'cluster'),
    ...failedJoins(facts, 'ports', false),
    ...closedPorts.map(({ name, address, reason }) =>
      problem(
        'ports',
        `${name} cannot be reached at ${address}: ${reason}`,
        dnsFirst(
          { name, addresses: [address] },
          `start the peer, or open its port in the firewall. If the address is wrong, set ${addressSettings.cluster} on ${name}`
        )
      )
    )
  ]
  if (found.length > 0) return found
  if (checks === undefined) {
    const wasTried = facts.members.some(
      ({ role, status, address }) => role === 'server' && status !== 'left' && address !== ''
    )
    return wasTried
      ? [fine('ports', 'the cluster port of each known server can be reached from here')]
      : [unknown('ports', 'not checked: no server address is known')]
  }
  const attempts = attemptsOf(facts).filter(({ network }) => network === 'cluster')
  const isOpen = (peer: string): boolean => attempts.some((other) => other.peer === peer && other.state === 'open')
  const dialOut = attempts.filter(({ state, peer }) => state === 'dial-out' && !isOpen(peer)).map(({ name }) => name)
  const checked = new Set([agent.id, ...attempts.filter(({ state }) => state !== 'unknown').map(({ peer }) => peer)])
  const count = facts.peers.length
  return [
    (checked.size < count ? unknown : fine)(
      'ports',
      `the nodes reach each other on the cluster port${checked.size < count ? ` (${checked.size} of ${count} were checked)` : ''}` +
        (dialOut.length > 0 ? `. Clients that only dial out: ${listNames(dialOut)}` : '')
    )
  ]
}

/**
 * Reports the addresses in `retry_join` that the node could not join. These matter only while the node has no cluster
 * or has not found any other node.
 */
const failedJoins = ({ agent }: Facts, check: string, wan: boolean): Finding[] =>
  (agent.joinErrors ?? [])
    .filter((failure) => failure.wan === wan)
    .map(({ address, error }) => {
      if (/^[^/]*=/.test(address)) {
        const advice = `check that the lookup is correct, and that the nodes it finds are running and have their ${wan ? 'wide-area' : 'cluster'} port open`
        return problem(check, `${agent.name} cannot join through the lookup ${address}: ${error}`, advice)
      }
      const hasPort = /^\/|^(?:[^:]+|\[.+\]):\d+$/.test(address)
      const isName = !address.startsWith('/') && isIP(address) === 0 && isIP(hostOf(address)) === 0
      return problem(
        check,
        `${agent.name} cannot join ${address}${hasPort ? '' : ` on port ${wan ? 9196 : 9096}`}: ${error}`,
        `${isName ? 'check that the name resolves to the other nodes. Then ' : ''}start the node at that address, or open its ${wan ? 'wide-area' : 'cluster'} port in the firewall. Both nodes need the same secret`
      )
    })

/**
 * Checks the connections between datacenters. Returns no finding if the cluster is not connected to other datacenters.
 */
export function wideAreaPorts(facts: Facts): Finding[] {
  const { agent, checks = [], wideArea = [] } = facts
  const attempts = attemptsOf(facts).filter(({ network }) => network === 'wan')
  const found = [...failedPorts(facts, 'wan', 'wan'), ...failedJoins(facts, 'wan', true)]
  if (found.length > 0) return found
  const far = checks.filter(({ id }) => id === undefined)
  const own = wideArea.filter(({ datacenter, status }) => datacenter === agent.datacenter && status !== 'left')
  const addresses = own.map(({ name, address }) => `${name} at ${address}`).join(', ')
  if (far.length > 0)
    return far.map(({ name, state, error }) =>
      state === 'silent'
        ? problem(
            'wan',
            `${name} does not respond: ${error}`,
            `check that the servers of that datacenter are running, and that they can reach the wide-area port of ${addresses || 'the servers in this datacenter'}`
          )
        : unknown('wan', `${name} did not report whether it can reach this datacenter: ${error}`)
    )
  const isJoined = attempts.some(({ peer }) => peer !== agent.id)
  const isTried = (peer: string): boolean => attempts.some((other) => other.peer === peer && other.state !== 'unknown')
  const untried = attempts.filter(({ peer }) => peer !== agent.id && !isTried(peer)).map(({ name }) => name)
  if (untried.length > 0) return [unknown('wan', `the wide-area port of ${listNames(untried)} was not checked`)]
  return isJoined ? [fine('wan', 'the servers of all datacenters reach each other on the wide-area port')] : []
}

export function ipfsPorts(facts: Facts): Finding[] {
  const { checks, peers, failures } = facts
  const down = peers.filter(({ error, ipfs }) => error === '' && ipfs.error !== '')
  const found = [
    ...down.map(({ peername, ipfs }) =>
      problem(
        'ipfs',
        `the IPFS node of ${peername} does not respond: ${ipfs.error}`,
        'read the log of that peer. If it uses Kubo, start the Kubo daemon, or correct ipfs_connector.ipfshttp.node_multiaddress'
      )
    ),
    ...sharedIpfsIds(facts),
    ...failedPorts(facts, 'ipfs', 'ipfs')
  ]
  if (found.length > 0) return found
  if (checks === undefined)
    return [
      unknown(
        'ipfs',
        `this peer cannot check whether the IPFS nodes reach each other: ${failures?.checks ?? 'it returned no results'}`
      )
    ]
  const attempts = attemptsOf(facts).filter(({ network }) => network === 'ipfs')
  const isKnown = (peer: string): boolean => attempts.some((other) => other.peer === peer && other.state !== 'unknown')
  const unchecked = attempts.filter(({ peer }) => !isKnown(peer)).map(({ name }) => name)
  return unchecked.length > 0
    ? [unknown('ipfs', `not checked: no TCP address is known for the IPFS node of ${listNames(unchecked)}`)]
    : []
}

export function members(facts: Facts): Finding[] {
  const { onlyConsensus, onlyGossip } = disagreement(facts)
  return [
    ...onlyConsensus.map(({ id }) => {
      const status = facts.members.find((member) => member.id === id)?.status
      return problem(
        'members',
        `${nameOf(facts, id)} is a member and responds, but gossip ${status === undefined ? 'does not know it' : `lists it as ${status}`}. It is therefore missing from DNS and Consul's API`,
        'reconnect it to gossip: quorate-ctl join <its address>'
      )
    }),
    ...onlyGossip.map(({ name, address, status }) =>
      problem(
        'members',
        `gossip lists ${name} at ${address} as ${status}, but it is not a member of the cluster`,
        status === 'alive'
          ? 'run quorate-ctl info on that node to see what it is waiting for'
          : `start the node, or remove it from the gossip list: quorate-ctl force-leave --prune ${name}`
      )
    )
  ]
}
