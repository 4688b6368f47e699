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

/**
 * Describes the quorum after a call has failed. A voter behind a link that passes only small packets answers pings, but
 * does not count as reachable.
 *
 * @param narrow - the peers to which the link is known to pass only small packets
 */
export function describeFailedQuorum(
  config: ClusterConfig,
  connected: ReadonlySet<string>,
  narrow: ReadonlySet<string>
): string {
  const quorum = describeQuorum(config, connected.difference(narrow))
  const names = [...narrow].map(nameOfPeer).join(', ')
  if (names !== '') return `${quorum} Only small packets pass between this peer and ${names}: check the MTU.`
  if (config.voters.length < 2 || !peersOf(config.voters).every((voter) => connected.has(voter))) return quorum
  return `All ${config.voters.length} voters answer pings, but they did not agree in time. A disk may hang, or a link may lose large packets: run quorate-ctl doctor.`
}

/**
 * Says why a server should not lead: every majority includes a voter to which only small packets pass. Returns
 * undefined if that is not so.
 */
export function linkHandicap(config: ClusterConfig, narrow: ReadonlySet<string>): string | undefined {
  const voters = new Set(peersOf([...config.voters, ...config.outgoing]))
  if (voters.isDisjointFrom(narrow) || hasQuorum(config, voters.difference(narrow))) return undefined
  return `only small packets pass between it and ${[...voters.intersection(narrow)].map(nameOfPeer).join(', ')}: check the MTU`
}

/** Whether enough voters are connected to elect a leader. */
export function hasQuorum(config: ClusterConfig, connected: ReadonlySet<string>): boolean {
  const enough = (names: readonly string[]): boolean => {
    const voters = peersOf(names)
    return voters.filter((voter) => connected.has(voter)).length >= majorityOf(voters.length)
  }
  return config.voters.length > 0 && enough(config.voters) && (config.outgoing.length === 0 || enough(config.outgoing))
}
