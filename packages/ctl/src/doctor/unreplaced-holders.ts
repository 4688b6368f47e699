/** Gathers the facts for the `doctor` check in `private-holders.ts`. */

import type { AbortOptions } from '@quorate/base'
import type { GroupMember, QuorateClient } from '@quorate/client'
import { isPrivate } from '@quorate/client/api'

/** The search reads at most this many pins. */
const MAX_PINS = 100_000

/** Returns the members that may not hold private content, but still have a copy that no other member has replaced. */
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
  for await (const pin of client.allocations({ ...call, consistency: 'local' })) {
    if (isPrivate(pin) && pin.type !== 'meta-pin')
      for (const id of pin.allocations.length > 0 ? pin.allocations : ofAll.map((one) => one.id)) holders.add(id)
    if (++count === MAX_PINS) break
  }
  return barred.filter(({ id }) => holders.has(id))
}
