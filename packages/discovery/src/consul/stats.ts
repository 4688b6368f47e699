/**
 * Builds the `Stats` of `/v1/agent/self`, which `consul info` prints. A key of Consul is omitted if Quorate has no
 * value with the same meaning.
 */

import { availableParallelism } from 'node:os'
import type { GroupMember } from '@quorate/client/api'
import type { OwnRaftState } from '@quorate/ports'
import { listed } from '../catalog/built-in.ts'
import type { CatalogNode } from '../catalog/snapshot.ts'
import type { ConsulApiComponents } from './context.ts'
import { hostAndPort } from './json.ts'
import { raftServers } from './raft-servers.ts'

type Section = Readonly<Record<string, string | number | boolean>>

/** Go's names for architectures and operating systems, where they differ from the names in Node.js. */
const goNames: Readonly<Record<string, string>> = { x64: 'amd64', ia32: '386', win32: 'windows' }

/** The `raft` section of a server that is still waiting for its cluster, and so has no Raft log yet. */
const WITHOUT_LOG: Section = {
  applied_index: 0,
  commit_index: 0,
  fsm_pending: 0,
  last_contact: 'never',
  last_log_index: 0,
  last_log_term: 0,
  latest_configuration: '[]',
  latest_configuration_index: 0,
  num_peers: 0,
  state: 'Follower',
  term: 0
}

/**
 * Returns the statistics by section. All values are converted to strings, because `consul info` fails on any other
 * type.
 */
export function statsOf(parts: ConsulApiComponents, self: CatalogNode): Record<string, Record<string, string>> {
  const { agent, registry, version } = parts
  const { services, checks } = listed({ ...self, ...registry.current() })
  const own = parts.ownRaft()
  const waits = self.role === 'server' && agent.info().waitingFor !== ''
  const wideArea = agent.datacenters.members()
  const sections: Readonly<Record<string, Section>> = {
    // In Consul, `check_monitors` is the number of checks that run a script. Quorate has no such checks.
    agent: {
      check_monitors: 0,
      check_ttls: registry.ttlCheckCount(),
      checks: checks.length,
      services: services.length
    },
    build: { prerelease: /^[\d.]+-([^+]*)/.exec(version)?.[1] ?? '', version },
    consul: clusterSection(parts, self, wideArea),
    ...(own === undefined ? waits && { raft: WITHOUT_LOG } : { raft: raftSection(parts, own) }),
    runtime: {
      arch: goNames[process.arch] ?? process.arch,
      cpu_count: availableParallelism(),
      os: goNames[process.platform] ?? process.platform,
      version: `node${process.versions.node}`
    },
    serf_lan: poolSection(agent.members()),
    ...(wideArea.length > 0 && { serf_wan: poolSection(wideArea) })
  }
  const asText = (section: Section) =>
    Object.fromEntries(Object.entries(section).map(([key, value]) => [key, String(value)]))
  return Object.fromEntries(Object.entries(sections).map(([name, section]) => [name, asText(section)]))
}

function clusterSection(parts: ConsulApiComponents, self: CatalogNode, wideArea: readonly GroupMember[]): Section {
  const { bootstrapMode, clusterId, waitingFor } = parts.agent.info()
  const { nodes } = parts.catalog.read()
  const leader = nodes.find(({ id }) => id === parts.leader())
  const common = {
    acl: 'disabled',
    bootstrap_mode: bootstrapMode,
    cluster_id: clusterId,
    leader: parts.leader() === self.id,
    peer_id: self.id,
    server: self.role === 'server',
    waiting_for: waitingFor
  }
  if (self.role === 'client') {
    const servers = nodes.filter(({ role, status }) => role === 'server' && status === 'alive')
    return { ...common, known_servers: servers.length }
  }
  const known = [self, ...wideArea.filter(({ status }) => status !== 'left')]
  return {
    ...common,
    bootstrap: bootstrapMode === 'single',
    known_datacenters: new Set(known.map(({ datacenter }) => datacenter)).size,
    leader_addr: leader === undefined ? '' : hostAndPort(leader)
  }
}

function raftSection(parts: ConsulApiComponents, own: OwnRaftState): Section {
  const servers = raftServers(parts, own)
  const voters = servers.filter(({ votes }) => votes)
  const entries = servers.map(
    ({ votes, id, address }) => `{Suffrage:${votes ? 'Voter' : 'Nonvoter'} ID:${id} Address:${address}}`
  )
  return {
    applied_index: own.appliedIndex,
    commit_index: own.commitIndex,
    fsm_pending: Math.max(0, own.commitIndex - own.appliedIndex),
    ...(own.role === 'leader' && { last_contact: 0 }),
    last_log_index: own.durableIndex,
    last_log_term: own.lastTerm,
    latest_configuration: `[${entries.join(' ')}]`,
    latest_configuration_index: own.configIndex,
    // The number of other voters; 0 if this server does not vote.
    num_peers: voters.some(({ peer }) => peer === own.id) ? voters.length - 1 : 0,
    state: own.role === 'leader' ? 'Leader' : own.role === 'follower' ? 'Follower' : 'Candidate',
    term: own.term
  }
}

const poolSection = (members: readonly GroupMember[]): Section => ({
  encrypted: true,
  failed: members.filter(({ status }) => status === 'failed').length,
  left: members.filter(({ status }) => status === 'left').length,
  members: members.length
})
