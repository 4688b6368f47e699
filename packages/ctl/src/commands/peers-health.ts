/**
 * `peers health`: shows whether the servers are healthy, and how many more can fail before writes stop.
 * `ipfs-cluster-ctl` has no equivalent.
 */

import type { RaftPeer } from '@quorate/client'
import type { Command } from '../command.ts'
import { layoutColumns } from '../consul.ts'

/**
 * A server is unhealthy if the leader has not heard from it for this long. The leader contacts each server several
 * times a second.
 */
const MAX_SILENCE_MS = 2_000
/** A server is unhealthy if its log is more than this many entries behind the leader's. */
const MAX_MISSING_ENTRIES = 1_000

export interface ServerHealth {
  readonly id: string
  readonly name: string
  readonly role: string
  readonly voice: string
  /** Why the server is unhealthy. Empty if it is healthy. */
  readonly problem: string
}

export interface GroupHealth {
  readonly leader: string
  readonly servers: readonly ServerHealth[]
  /** How many more servers can fail before writes stop. Negative if writes have already stopped. */
  readonly tolerance: number
}

/**
 * Determines the health of each server, and how many more failures the cluster tolerates.
 *
 * @param peers - the consensus state of each server, as returned by `client.peersRaft`
 */
export function judgeHealth(peers: readonly RaftPeer[]): GroupHealth {
  const leader = peers.find(({ role }) => role === 'leader')
  const servers = peers.map((peer) => ({
    id: peer.id,
    name: peer.peername,
    role: peer.role,
    voice: peer.voice,
    problem: problemOf(peer, leader)
  }))
  const voters = servers.filter(({ voice }) => voice === 'voter')
  const well = voters.filter(({ problem }) => problem === '').length
  return { leader: leader?.id ?? '', servers, tolerance: well - (Math.floor(voters.length / 2) + 1) }
}

function problemOf(peer: RaftPeer, leader: RaftPeer | undefined): string {
  if (peer.error !== '') return peer.error
  if (leader === undefined) return 'it has no leader'
  if (peer.id === leader.id) return ''
  const seen = leader.followers.find(({ id }) => id === peer.id)
  if (seen?.lastContactMs === undefined) return 'the leader has not heard from it'
  if (seen.lastContactMs > MAX_SILENCE_MS) return `the leader has not heard from it for ${seen.lastContactMs} ms`
  const missing = leader.lastIndex - seen.matchIndex
  return missing > MAX_MISSING_ENTRIES ? `it is ${missing} log entries behind the leader` : ''
}

export function layoutHealth({ leader, servers, tolerance }: GroupHealth): string {
  const areAllUp = servers.every(({ role }) => role !== '')
  const advice =
    tolerance < 0
      ? `Writes have stopped: ${areAllUp ? 'the servers are choosing a leader' : 'start the servers that are down. If they are running, this peer cannot reach them, and they may still be accepting writes without it'}`
      : tolerance === 0
        ? 'No server may fail now'
        : `${tolerance} more ${tolerance === 1 ? 'server' : 'servers'} may fail`
  const rows = servers.map(({ id, name, role, voice, problem }) => [
    name,
    id,
    id === leader ? 'leader' : role || 'unknown',
    // A new server is a learner. It becomes a voter once it has the whole state and has been stable for some time.
    voice === 'learner' ? 'not yet' : voice === 'voter' ? 'yes' : 'no',
    problem === '' ? 'healthy' : problem
  ])
  return `${layoutColumns([['Node', 'ID', 'State', 'Votes', 'Health'], ...rows])}\n${advice}`
}

export const command: Command = {
  examples: ['peers health'],
  run: async (_args, { client, io, json, signal }) => {
    const peers = await Array.fromAsync(client.peersRaft({ signal }))
    const health = judgeHealth(peers)
    await io.writeOut(`${json ? JSON.stringify(health, undefined, 4) : layoutHealth(health)}\n`)
  }
}
