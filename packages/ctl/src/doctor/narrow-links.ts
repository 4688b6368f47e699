/** The `doctor` check for links that pass only small packets. */

import { type Facts, nameOf } from './facts.ts'
import { type Finding, listNames, problem } from './finding.ts'

/** The other ends of the narrow links of each node, whichever end has reported the link. */
function endsOf({ checks = [] }: Facts): Map<string, Set<string>> {
  const ends = new Map<string, Set<string>>()
  for (const { id = '', narrowLinks = [] } of checks) {
    for (const peer of narrowLinks) {
      ends.getOrInsert(id, new Set()).add(peer)
      ends.getOrInsert(peer, new Set()).add(id)
    }
  }
  return ends
}

/** Whether a link explains why a node has not answered the queried peer. */
export const isBehindNarrowLink = (facts: Facts, id: string): boolean =>
  endsOf(facts).get(facts.agent.id)?.has(id) === true

export const NARROW_LINK_ADVICE = 'repair the link that passes only small packets, then run doctor again'

/** Names each link once, under the node that has the most of them. That node's network is the likely cause. */
export function narrowLinks(facts: Facts): Finding[] {
  const named = new Set<string>()
  const byCount = [...endsOf(facts)].sort(([, a], [, b]) => b.size - a.size)
  return byCount.flatMap(([id, ends]) => {
    named.add(id)
    const others = [...ends.difference(named)].map((other) => nameOf(facts, other)).sort()
    if (others.length === 0) return []
    const name = nameOf(facts, id)
    return problem(
      'links',
      others.length === 1
        ? `the link between ${name} and ${others[0]} passes only small packets`
        : `the links of ${name} to ${listNames(others)} pass only small packets`,
      `the MTU is probably wrong, as happens with VPNs and tunnels. Lower the MTU of the interface on ${others.length === 1 ? 'both machines' : name}, for example with: ip link set dev INTERFACE mtu 1280. See docs/install/networks.md`
    )
  })
}
