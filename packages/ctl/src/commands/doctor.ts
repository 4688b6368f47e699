/**
 * `doctor`: checks the cluster as seen from one peer, and prints advice for each problem. `ipfs-cluster-ctl` has no
 * equivalent.
 */

import { TransportError } from '@quorate/client'
import type { Command } from '../command.ts'
import { hostsOf } from '../context.ts'
import { openApis } from '../doctor/access.ts'
import { backups } from '../doctor/backups.ts'
import { clocks, soundClocks } from '../doctor/clocks.ts'
import {
  auditedContent,
  lackingCopies,
  lostTrees,
  nameContents,
  soundPins,
  unfinishedDrains,
  waitingReplacements
} from '../doctor/content.ts'
import { denylists } from '../doctor/denylists.ts'
import { type Facts, gather, nameOf } from '../doctor/facts.ts'
import { featureLevel } from '../doctor/feature-level.ts'
import { type Finding, fine, listNames, note, problem, unknown } from '../doctor/finding.ts'
import { fullDisks } from '../doctor/full-disks.ts'
import { closedApis, slowMachines } from '../doctor/machines.ts'
import { isBehindNarrowLink, NARROW_LINK_ADVICE, narrowLinks } from '../doctor/narrow-links.ts'
import { clusterPorts, ipfsPorts, members, unreachablePeers, wideAreaPorts } from '../doctor/network.ts'
import { privateHolders } from '../doctor/private-holders.ts'
import { publicNetwork } from '../doctor/public-network.ts'
import { publishedPins } from '../doctor/published.ts'
import { replacedMembers } from '../doctor/replaced-members.ts'
import { policyExceptions, unequalSettings, unmirroredTrees } from '../doctor/settings.ts'
import { sharedHosts } from '../doctor/shared-hosts.ts'
import { exitCodes, QuietExit } from '../io.ts'
import { printable } from '../layout.ts'
import { withManualLinks } from '../manual-links.ts'
import { judgeHealth } from './peers-health.ts'

/** A pin that receives no block for this long is reported as stuck, even though its attempt has not timed out yet. */
const STUCK_MS = 15_000

/**
 * Evaluates the collected facts, and returns at least one finding for each check that applies. A check is shown as `ok`
 * only if all the information that it needs was available.
 */
export function diagnose(facts: Facts): readonly Finding[] {
  const { agent, peers, failures = {} } = facts
  const noCluster = agent.clusterId === '' ? 'this node belongs to no cluster' : undefined
  const noPeers = noCluster ?? failures.peers
  const silent = peers.filter(({ error }) => error !== '').map(({ id }) => nameOf(facts, id))
  const unknownClocks = facts.raft
    .filter(({ peer }) => peer.error !== '' || peer.clockMs === undefined)
    .map(({ peer }) => nameOf(facts, peer.id))
  const unasked = (facts.checks ?? []).filter(({ id, state }) => id !== undefined && state === 'silent')
  const unmeasured = peers
    .filter(({ id, error }) => error !== '' || !facts.free.some(({ peer }) => peer === id))
    .map(({ id }) => nameOf(facts, id))
  /**
   * Runs one check. If it finds no problem, the result is `ok` or, if information was missing, `unknown`.
   *
   * @param failure - the reason why the check cannot be made, if any
   * @param missing - the names of the nodes about which the check has no information
   */
  const judge = (
    name: string,
    check: (facts: Facts) => Finding[],
    allIsWell: string | Finding,
    failure: string | undefined,
    missing: readonly string[] = []
  ): Finding[] => {
    const found = check(facts)
    if (found.length > 0) return found
    if (failure !== undefined) return [unknown(name, `not checked: ${failure}`)]
    if (missing.length > 0)
      return [unknown(name, `no problem found, but there is no information about ${listNames(missing)}`)]
    return [typeof allIsWell === 'string' ? fine(name, allIsWell) : allIsWell]
  }
  const ifListed = (check: (facts: Facts) => Finding[]) => (noPeers === undefined ? check : () => [])
  const version = peers.find(({ error }) => error === '')?.version
  return [
    ...clusterPorts(facts),
    ...wideAreaPorts(facts),
    ...narrowLinks(facts),
    ...judge('secret', secret, 'all known nodes are connected, so they have the same secret', noPeers, silent),
    ...judge(
      'members',
      ifListed((known) => [...replacedMembers(known), ...members(known)]),
      `gossip and consensus list the same members (${peers.length})`,
      noPeers,
      silent
    ),
    ...judge('versions', versions, `all peers have version ${version}`, noPeers, silent),
    ...featureLevel(facts),
    ...judge('clocks', clocks, soundClocks(facts), noCluster ?? failures.raft, unknownClocks),
    ...judge('quorum', quorum, soundQuorum(facts), undefined),
    ...judge(
      'ipfs',
      noCluster ? () => [] : ipfsPorts,
      'the IPFS nodes respond and can reach each other',
      noPeers,
      silent
    ),
    ...judge(
      'disk',
      (known) => [...fullDisks(known), ...failedDisks(known)],
      'no disk is almost full',
      noCluster ?? failures.disks,
      unmeasured
    ),
    ...judge('pins', pins, soundPins(facts), noCluster ?? failures.alerts ?? failures.copies, [
      ...silent,
      ...Object.entries(facts.count?.peerMap ?? {}).flatMap(([id, { error }]) =>
        error === '' ? [] : [nameOf(facts, id)]
      ),
      ...unasked.map(({ name }) => name)
    ]),
    ...lostTrees(facts),
    ...privateHolders(facts),
    ...orphanedCopies(facts),
    ...waitingReplacements(facts),
    ...auditedContent(facts),
    ...nameContents(facts),
    backups(facts, noCluster ?? failures.backups),
    ...publicNetwork(facts),
    ...publishedPins(facts),
    ...denylists(facts),
    ...slowMachines(facts),
    ...closedApis(facts),
    ...unequalSettings(facts),
    ...policyExceptions(facts),
    ...unmirroredTrees(facts),
    ...openApis(facts),
    ...sharedHosts(facts)
  ]
}

/**
 * Whether a node has responded to the health checks. These have a longer timeout than other requests, so a slow node
 * may respond to them and to nothing else.
 */
const hasAnsweredChecks = ({ checks = [] }: Facts, id: string): boolean =>
  checks.some((node) => node.id === id && node.state === 'checked')

const SLOW_ADVICE = 'the peer is running, so check the CPU load, memory and disk of its machine, then run doctor again'

function secret(facts: Facts): Finding[] {
  const { peers, members, closedPorts } = facts
  const names = new Set([
    ...peers.filter(({ error }) => error !== '').map(({ id }) => nameOf(facts, id)),
    ...members.filter(({ status }) => status === 'failed' && peers.length === 0).map(({ name }) => name)
  ])
  // Do not blame the secret if the peer's silence has another explanation, such as a closed port (which has its own
  // finding) or a deliberate stop.
  const explained = new Set([
    ...closedPorts.map(({ name }) => name),
    ...unreachablePeers(facts).map((id) => nameOf(facts, id)),
    ...[...peers, ...members].filter(({ id }) => isBehindNarrowLink(facts, id)).map(({ id }) => nameOf(facts, id)),
    ...facts.alerts.filter(({ name }) => name === 'recovered').map(({ peer }) => nameOf(facts, peer)),
    ...members.filter(({ status }) => status === 'left').map(({ name }) => name)
  ])
  return [...names]
    .filter((name) => !explained.has(name))
    .map((name) =>
      peers.some(({ id, error }) => error !== '' && nameOf(facts, id) === name && hasAnsweredChecks(facts, id))
        ? problem('secret', `${name} has the right secret, but responds slowly`, SLOW_ADVICE)
        : problem(
            'secret',
            `${name} does not respond to the other peers`,
            `read the log of ${name}. If it is running, check that cluster.secret in its service.json is the same as on this peer`
          )
    )
}

function versions({ peers }: Facts): Finding[] {
  const found = new Map<string, string[]>()
  for (const { version, error, peername } of peers)
    if (error === '') found.set(version, [...(found.get(version) ?? []), peername])
  if (found.size <= 1) return []
  const list = [...found].map(([version, names]) => `${version} (${names.join(', ')})`).join(', ')
  return [problem('versions', `the peers have different versions: ${list}`, 'upgrade the older peers, one at a time')]
}

function soundQuorum({ raft }: Facts): Finding {
  const { leader, tolerance } = judgeHealth(raft.map(({ peer }) => peer))
  const name = raft.find(({ peer }) => peer.id === leader)?.peer.peername ?? leader
  const more =
    tolerance === 0
      ? 'writes stop if any server fails. Add servers until there are three or five'
      : `the cluster can tolerate the failure of ${tolerance} ${tolerance === 1 ? 'server' : 'servers'}`
  return (tolerance === 0 ? note : fine)('quorum', `${name} is the leader; ${more}`)
}

function quorum(facts: Facts): Finding[] {
  const { agent, raft, alerts, failures } = facts
  if (agent.clusterId === '')
    return [
      problem(
        'quorum',
        agent.waitingFor || 'this node belongs to no cluster',
        facts.members.some(({ id, role, status }) => id !== agent.id && role === 'server' && status === 'alive')
          ? 'this node has found servers, and will join automatically once they form a cluster. To see what they are waiting for, run quorate-ctl info on them'
          : 'run quorate-ctl info for details, or join a cluster: quorate-ctl join <address>'
      )
    ]
  const recovered = alerts.find(({ name }) => name === 'recovered')
  if (recovered !== undefined)
    return [
      problem(
        'quorum',
        recovered.value,
        'join the recovered cluster as the message describes. Do not run a second recovery on this peer. See docs/operate/lost-majority.md'
      )
    ]
  const isStoring = facts.members.some(({ id, storing }) => id === agent.id && storing !== undefined)
  if (failures?.raft !== undefined && isStoring)
    return [unknown('quorum', 'not checked: a storing member may not ask the servers. Run doctor on a full member')]
  const hasNarrowLinks = narrowLinks(facts).length > 0
  if (failures?.raft !== undefined)
    return [
      problem(
        'quorum',
        `cannot get the state of any server: ${failures.raft}`,
        hasNarrowLinks ? NARROW_LINK_ADVICE : 'start the servers, and make sure that this node can reach them'
      )
    ]
  const { leader, servers, tolerance } = judgeHealth(raft.map(({ peer }) => peer))
  const sick = servers.filter((server) => server.voice === 'voter' && server.problem !== '')
  const list = sick.map(({ name, id, problem: reason }) => `${name || nameOf(facts, id)}: ${reason}`).join('; ')
  const alert = alerts.find(({ name }) => name === 'leader')?.value
  const isBlocked = leader === '' || tolerance < 0
  // These servers are running, so a recovery or a removal would do harm.
  if (hasNarrowLinks && (isBlocked || sick.length > 0))
    return [
      problem(
        'quorum',
        `${isBlocked ? 'this peer sees no working majority' : 'a server is not taking part in consensus'}. ${list}`,
        NARROW_LINK_ADVICE
      )
    ]
  if (isBlocked)
    return [
      problem(
        'quorum',
        `${alert ?? 'a majority of the servers is not available, so writes are blocked.'} ${list}`,
        'start the missing servers, and make sure that they can reach each other. If you have already run a recovery on one server, start every other server with --bootstrap <address of the recovered server>. ' +
          'If the missing servers are lost permanently, recover only one server, once: a second recovery would split the cluster. See docs/operate/lost-majority.md'
      )
    ]
  if (sick.length === 0) return []
  const isSlow = (id: string): boolean =>
    hasAnsweredChecks(facts, id) && facts.peers.some((peer) => peer.id === id && peer.error !== '')
  // Suggest removal by peer ID, because a lost server and its replacement can have the same name.
  const commands = sick.flatMap(({ id }) => (isSlow(id) ? [] : [`quorate-ctl peers rm ${id}`])).join('; ')
  const advice = commands === '' ? SLOW_ADVICE : `start the server, or remove it from the cluster: ${commands}`
  return [problem('quorum', `a server is not taking part in consensus. ${list}`, advice)]
}

/**
 * Reports disks that are missing, failing or hanging, and garbage collection that refuses to run. For the queried peer,
 * the details come from its list of workers. For the other peers, they come from alerts.
 */
function failedDisks(facts: Facts): Finding[] {
  const { agent, alerts, workers } = facts
  const remedy = 'Mount the disk, or remove it from ipfs_connector.embedded.disks and run quorate-ctl reload'
  const collect = 'fix the cause that the message describes, then run on that peer: quorate-ctl ipfs gc --local'
  const own = (workers ?? []).flatMap(({ name, state, detail: given, lastError }) => {
    if (state !== 'failing') return []
    const detail = given || lastError?.message
    if (name === 'collection')
      return problem('disk', `${agent.name}: garbage collection cannot run: ${detail}`, collect)
    return name.startsWith('disk ') ? problem('disk', `${agent.name}: ${name}: ${detail}`, remedy) : []
  })
  const raised = alerts.flatMap(({ name, peer, value }) => {
    const message = `${nameOf(facts, peer)}: ${value}`
    if (name === 'failed_disks')
      return problem(
        'disk',
        message,
        `run quorate-ctl workers on that peer to see which disk has failed and why. ${remedy}`
      )
    return name === 'collection' && (peer !== agent.id || workers === undefined)
      ? problem('disk', message, collect)
      : []
  })
  return [...raised, ...own]
}

const pinAdvice: Readonly<Record<string, string>> = {
  pin_errors: 'run quorate-ctl status --filter error to see the reasons, and quorate-ctl recover to retry',
  missing_copies: 'start the missing peers, or add peers with free space',
  failed_checks:
    'this is a bug. Report it with the log of that peer, which names the check. A restart clears this alert',
  lost_writes:
    'stop that peer, and export its pins on its machine: quorate-service state export -f pins.json --stale. Import the file through another peer: quorate-ctl pin import pins.json. ' +
    'Then run quorate-service state cleanup on the stopped peer, and start it again'
}

function pins(facts: Facts): Finding[] {
  const alerts = facts.alerts.flatMap(({ peer, name, value }) => {
    const advice = pinAdvice[name]
    return advice === undefined ? [] : [problem('pins', `${nameOf(facts, peer)}: ${value}`, advice)]
  })
  const stuck = (facts.checks ?? []).flatMap(({ name, stalledPins }) => {
    const [first, ...others] = stalledPins.filter(({ idleMs }) => idleMs >= STUCK_MS)
    if (first === undefined) return []
    const more =
      others.length > 0 ? `, and ${others.length} more ${others.length === 1 ? 'pin is' : 'pins are'} stuck` : ''
    return problem(
      'pins',
      `${name} has received no block of ${first.cid} for ${Math.round(first.idleMs / 1000)} s${more}`,
      `see which peers have the content: quorate-ctl status ${first.cid}. If no peer has it, add the content again, or remove the pin`
    )
  })
  return [...alerts, ...stuck, ...lackingCopies(facts), ...unfinishedDrains(facts)]
}

/** Reports local copies of pins that a mirrored datacenter has lost. Returns no finding if there are none. */
const orphanedCopies = ({ alerts }: Facts): Finding[] =>
  alerts
    .filter(({ name }) => name === 'mirror')
    .map(({ value }) =>
      problem(
        'mirrors',
        value,
        'the copies in this datacenter may be the last ones. See "If the source is rebuilt" in docs/operate/datacenters.md#if-the-source-is-rebuilt'
      )
    )

function layoutFinding({ check, ok, unknown: isUnknown, warning, note: isNote, message, advice }: Finding): string {
  const label = warning ? 'warning' : isUnknown ? 'unknown' : isNote ? 'note' : ok ? 'ok' : 'PROBLEM'
  const line = `${label.padEnd(7)} ${check.padEnd(8)} ${printable(message)}`
  return advice === '' ? line : `${line}\n${' '.repeat(17)}→ ${printable(advice)}`
}

/**
 * Extracts the host name from an address. Returns an empty list if the address has none.
 *
 * @param address - a URL or a multiaddr
 */
const hostNameIn = (address: string): string[] => {
  const name = URL.parse(address)?.hostname ?? /^\/(?:ip[46]|dns[46]?)\/([^/]+)/.exec(address)?.[1]
  return name === undefined ? [] : [name.toLowerCase().replace(/^\[|[\].]$/g, '')]
}

export const command: Command = {
  examples: ['doctor'],
  run: async (args, context) => {
    let findings: readonly Finding[]
    try {
      findings = diagnose({ ...(await gather(context)), calledHosts: hostsOf(args, context.io).flatMap(hostNameIn) })
    } catch (error) {
      if (!(error instanceof TransportError) || context.signal.aborted) throw error
      const advice = 'start the peer with quorate-service daemon, or select another peer with --host'
      findings = [problem('api', `the peer does not respond: ${error.message}`, advice)]
    }
    const { io, json } = context
    for (const found of findings) {
      const finding = { ...found, advice: await withManualLinks(found.advice, context) }
      await io.writeOut(`${json ? JSON.stringify(finding, undefined, 4) : layoutFinding(finding)}\n`)
    }
    if (findings.some(({ ok }) => !ok)) throw new QuietExit(exitCodes.failed)
  }
}
