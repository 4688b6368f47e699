/**
 * `info`: prints the state of the peer in the format of `consul info`, as sections of `key = value` lines.
 * `ipfs-cluster-ctl` has no equivalent.
 */

import type { Command } from '../command.ts'

export type InfoSections = Readonly<Record<string, Readonly<Record<string, string | number>>>>

/** Formats the sections as text, with sections and keys sorted by name. */
export function layoutInfo(sections: InfoSections): string {
  return Object.keys(sections)
    .sort()
    .flatMap((name) => [
      `${name}:`,
      ...Object.entries(sections[name] ?? {})
        .map(([key, value]) => `\t${key} = ${value}`)
        .sort()
    ])
    .join('\n')
}

export const command: Command = {
  examples: ['info'],
  run: async (_args, { client, io, json, signal }) => {
    const { id, version } = await client.id({ signal })
    const agent = await client.agent({ signal })
    const sections: Record<string, Record<string, string | number>> = {
      build: { version },
      cluster: {
        bootstrap_mode: agent.bootstrapMode,
        cluster_id: agent.clusterId,
        datacenter: agent.datacenter,
        leader: '',
        name: agent.name,
        peer_id: id,
        server: String(agent.role === 'server'),
        waiting_for: agent.waitingFor
      },
      serf_lan: { failed: agent.failed, left: agent.left, members: agent.members }
    }
    for await (const peer of client.peersRaft({ signal })) {
      // A client has no consensus state of its own, so take the leader from the server that reports itself as the
      // leader.
      if (agent.role === 'client' && peer.role === 'leader') sections.cluster = { ...sections.cluster, leader: peer.id }
      if (peer.id !== id) continue
      const votes = peer.voters.includes(id)
      sections.cluster = { ...sections.cluster, leader: peer.leader ?? '' }
      sections.raft = {
        applied_index: peer.appliedIndex,
        commit_index: peer.commitIndex,
        last_log_index: peer.durableIndex,
        // The number of other voters, or 0 if this peer does not vote.
        num_peers: votes ? peer.voters.length - 1 : 0,
        state:
          votes || agent.clusterId === '' ? `${peer.role.charAt(0).toUpperCase()}${peer.role.slice(1)}` : 'Learner',
        term: peer.term
      }
    }
    await io.writeOut(`${json ? JSON.stringify(sections, undefined, 4) : layoutInfo(sections)}\n`)
  }
}
