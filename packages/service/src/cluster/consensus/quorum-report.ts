/**
 * Describes the quorum for error messages and log lines: how many voters are reachable, how many are needed, and which
 * are missing.
 */

import type { ClusterConfig } from '@quorate/raft'
import { nameOfPeer } from '../peer-names.ts'
import { peersOf } from './member-names.ts'

const majorityOf = (count: number): number => Math.floor(count / 2) + 1

function describeSet(names: readonly string[], connected: ReadonlySet<string>, name: string): string {
  const voters = peersOf(names)
  const missing = voters.filter((voter) => !connected.has(voter))
  const here = voters.length - missing.length
  const needed = majorityOf(voters.length)
  return (
    `${here} of ${voters.length} ${name} reachable, ${needed} needed.` +
    (missing.length > 0 ? ` Missing: ${missing.map(nameOfPeer).join(', ')}.` : '')
  )
}

/** @param connected - the peers to which this peer is connected, including itself */
export function describeQuorum(config: ClusterConfig, connected: ReadonlySet<string>): string {
  if (config.voters.length === 0) return 'This peer is not a member of a cluster yet.'
  const now = describeSet(config.voters, connected, 'voters')
  return config.outgoing.length === 0
    ? now
    : `${now} Until the membership change is complete, the old voters are needed too: ${describeSet(config.outgoing, connected, 'voters')}`
}

/** Whether enough voters are connected to elect a leader. */
export function hasQuorum(config: ClusterConfig, connected: ReadonlySet<string>): boolean {
  const enough = (names: readonly string[]): boolean => {
    const voters = peersOf(names)
    return voters.filter((voter) => connected.has(voter)).length >= majorityOf(voters.length)
  }
  return config.voters.length > 0 && enough(config.voters) && (config.outgoing.length === 0 || enough(config.outgoing))
}
