/** The check `clocks`: whether the servers' clocks agree, and whether the removal of content waits after a jump. */

import type { RaftPeer } from '@quorate/client'
import type { Facts } from './facts.ts'
import { type Finding, fine, problem, warning } from './finding.ts'

/**
 * Maximum tolerated difference between the servers' clocks. The expiry of pins, certificates and tokens depends on
 * clocks that agree. The measured difference includes response latency, so the limit must allow for that.
 */
const MAX_CLOCK_DIFFERENCE_MS = 5_000

export const clocks = ({ raft }: Facts): Finding[] => [...difference(raft), ...raft.flatMap(({ peer }) => wait(peer))]

/** The result if no problem was found. A single server has no clock to agree with, so only it can notice a jump. */
export function soundClocks({ raft }: Facts): Finding {
  const only = raft.length === 1 ? raft[0]!.peer : undefined
  if (only === undefined) return fine('clocks', 'the clocks of the servers agree')
  return fine('clocks', `${only.peername} is the only server, and has no doubt about its clock`)
}

function difference(raft: Facts['raft']): Finding[] {
  const offsets = raft.flatMap(({ peer: { peername, clockMs }, arrivedAtMs }) =>
    clockMs === undefined ? [] : [{ name: peername, ms: clockMs - arrivedAtMs }]
  )
  const sorted = offsets.toSorted((a, b) => a.ms - b.ms)
  const [first, last] = [sorted[0], sorted.at(-1)]
  if (first === undefined || last === undefined || last.ms - first.ms <= MAX_CLOCK_DIFFERENCE_MS) return []
  const seconds = Math.round((last.ms - first.ms) / 1000)
  const effect = raft.length === 2 ? ', so the removal of content waits until it is due by both clocks' : ''
  return [
    problem(
      'clocks',
      `the clock of ${last.name} is ${seconds} s ahead of the clock of ${first.name}${effect}`,
      'synchronize both clocks with NTP, for example with systemd-timesyncd or chrony'
    )
  ]
}

function wait({ peername, clockMs = 0, trustedClockMs, removalWaitMs = 0 }: RaftPeer): Finding[] {
  if (removalWaitMs === 0) return []
  const reason =
    trustedClockMs === undefined
      ? `${peername} has no record of the time at which it last ran, and no other server confirms its clock`
      : `the clock of ${peername} is ${describeJump(clockMs - trustedClockMs)} its last trusted time, and no other server confirms the jump`
  const effect = `the removal of content waits for another ${Math.ceil(removalWaitMs / 60_000)} min of running time`
  const advice = `the clock shows ${new Date(clockMs).toISOString()}. If that is wrong, correct it before the wait ends, or stop ${peername}. If it is right, there is nothing to do`
  return [warning('clocks', `${reason}; ${effect}`, advice)]
}

function describeJump(ms: number): string {
  const minutes = Math.round(Math.abs(ms) / 60_000)
  const hours = Math.round(minutes / 60)
  const size = minutes < 120 ? `${minutes} min` : hours < 48 ? `${hours} hours` : `${Math.round(hours / 24)} days`
  return `${size} ${ms > 0 ? 'ahead of' : 'behind'}`
}
