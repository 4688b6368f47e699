/**
 * The `doctor` checks for slow disks, slow links, and APIs that a peer could not open. The cluster works with all of
 * them, so they are warnings.
 */

import { type Facts, nameOf } from './facts.ts'
import { type Finding, warning } from './finding.ts'

const SLOW_SYNC_MS = 250
const SLOW_ROUND_TRIP_MS = 500

export function slowMachines(facts: Facts): Finding[] {
  const { checks = [] } = facts
  const disks = checks.flatMap(({ name, syncMs = 0 }) =>
    syncMs < SLOW_SYNC_MS
      ? []
      : warning(
          'speed',
          `the disk of ${name} is slow: a synced write takes ${syncMs} ms`,
          'each change waits for such writes. Move the data folder to a faster disk, or stop other programs that use this disk. If this peer is the leader, choose a faster one with: quorate-ctl peers transfer NAME'
        )
  )
  const slow = checks.flatMap(({ id = '', name, roundTrips = [] }) =>
    roundTrips.flatMap(({ peer, ms }) =>
      ms < SLOW_ROUND_TRIP_MS ? [] : { pair: `${[id, peer].sort()}`, name, peer, ms }
    )
  )
  const links = [...new Map(slow.map((link) => [link.pair, link])).values()].map(({ name, peer, ms }) =>
    warning(
      'speed',
      `the link between ${name} and ${nameOf(facts, peer)} is slow: a round trip takes ${ms} ms`,
      'look for other traffic that fills the link. If a peer sends too much content, set ipfs_connector.embedded.send_bandwidth there'
    )
  )
  return [...disks, ...links]
}

export const closedApis = ({ checks = [] }: Facts): Finding[] =>
  checks.flatMap(({ name, failedApis = [] }) =>
    failedApis.map((section) =>
      warning(
        'apis',
        `${name} does not serve ${section}, because it could not open it at its start`,
        'the log of that peer names the cause, such as a port that is in use or a certificate that cannot be read. Correct it, and restart the peer'
      )
    )
  )
