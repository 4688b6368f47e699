/** The `doctor` check for a member that is down while a new peer runs under the same name. */

import { hasName, namedMembers } from '../namesakes.ts'
import type { Facts } from './facts.ts'
import { type Finding, problem } from './finding.ts'

export function replacedMembers({ peers, members }: Facts): Finding[] {
  const all = namedMembers(peers, members)
  return all.flatMap(({ id, name, role, state }) => {
    // Accept any role if the lost member's role is unknown, which happens after gossip has dropped the member.
    const namesake = all.find(
      (other) => other.state === 'alive' && hasName(other, name) && (role === '' || other.role === role)
    )
    if (state !== 'down' || namesake === undefined) return []
    return problem(
      'members',
      `${name} (${id}) is down but still a member, and ${namesake.id} runs under the same name`,
      `if the running peer has replaced the one that is down, remove the old ID: quorate-ctl peers rm ${id}`
    )
  })
}
