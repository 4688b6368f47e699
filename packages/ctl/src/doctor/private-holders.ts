/** The `doctor` check for members and datacenters that can give private content to strangers. */

import type { GroupMember } from '@quorate/client'
import { disclosesAll, type NoPrivate } from '@quorate/client/api'
import type { Facts } from './facts.ts'
import { type Finding, listNames, problem } from './finding.ts'

const CHECK = 'private-holders'

const REMEDIES: Readonly<Record<NoPrivate, readonly [what: string, advice: string]>> = {
  kubo: [
    'in Kubo, which gives it to strangers',
    'add a peer with the embedded IPFS node, or run "quorate-service migrate" on these peers. To keep it there, make it public with "files public on" or "pin add --public"'
  ],
  storing: [
    'on storing members that are not allowed to have it',
    'add a peer or lower the number of copies, or run "peers allow-private" for these members'
  ],
  'old-release': ['on peers of 0.26.0, which give it to strangers', 'upgrade these peers']
}

export function privateHolders({ members, wideArea = [], agent, unreplaced = [] }: Facts): Finding[] {
  const findings = [...Map.groupBy(unreplaced, ({ noPrivate }) => noPrivate!)].map(([reason, holders]) => {
    const [what, advice] = REMEDIES[reason]
    const names = listNames(holders.map(({ name }) => name))
    return problem(CHECK, `private content stays ${what}, because no other member has taken it over: ${names}`, advice)
  })
  // For 0.26.0: its peers serve whatever they have stored.
  const isOld = ({ build, noPrivate, status }: GroupMember): boolean =>
    status !== 'left' && (noPrivate === 'old-release' || disclosesAll(build))
  const peers = members.filter(isOld).map(({ name }) => name)
  const datacenters = wideArea.filter((one) => isOld(one) && one.datacenter !== agent.datacenter)
  const disclosing = (what: string, names: readonly string[]): Finding[] =>
    names.length === 0
      ? []
      : [
          problem(
            CHECK,
            `these ${what} run 0.26.0, and still disclose all content that they have: ${listNames(names)}`,
            'upgrade them'
          )
        ]
  return [
    ...findings,
    ...disclosing('members', peers),
    ...disclosing(
      'datacenters',
      datacenters.map((one) => one.datacenter)
    )
  ]
}
