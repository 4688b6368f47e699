/** The `doctor` check for members and datacenters that can give private content to strangers. */

import type { AbortOptions } from '@quorate/base'
import type { GroupMember, QuorateClient } from '@quorate/client'
import { disclosesAll, isPrivate, type NoPrivate } from '@quorate/client/api'
import type { Facts } from './facts.ts'
import { type Finding, listNames, problem } from './finding.ts'

const CHECK = 'private-holders'
/** The search reads at most this many pins. */
const MAX_PINS = 100_000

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

/** Returns the members that get no private content, but must keep some because nobody has taken it over. */
export async function findUnreplaced(
  client: Pick<QuorateClient, 'allocations'>,
  members: readonly GroupMember[],
  call: AbortOptions
): Promise<readonly GroupMember[]> {
  const barred = members.filter(({ noPrivate }) => noPrivate !== undefined)
  if (barred.length === 0) return []
  const full = members.filter(({ storing }) => storing === undefined)
  const ofAll = full.every((one) => barred.includes(one)) ? full.filter(({ noPrivate }) => noPrivate === 'kubo') : []
  const holders = new Set<string>()
  let count = 0
  for await (const pin of client.allocations(call)) {
    if (isPrivate(pin) && pin.type !== 'meta-pin')
      for (const id of pin.allocations.length > 0 ? pin.allocations : ofAll.map((one) => one.id)) holders.add(id)
    if (++count === MAX_PINS) break
  }
  return barred.filter(({ id }) => holders.has(id))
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
