/**
 * Refuses an erasure if a protected pin might contain the block but none of the pin's copies was searched.
 *
 * It is not enough that a peer in the pin's allocations was searched, because that peer may not have the content. For
 * example, the pin may have been moved to it from a peer that is down, so that it cannot fetch the blocks. A pin
 * therefore counts as searched only if a member has completed the search and confirms that it has a complete copy.
 */

import type { AbortOptions } from '@quorate/base'
import { ApiError, type CidString, type PeerIdString, type PeerProblem, type Pin } from '@quorate/client/api'
import { MAX_CIDS } from '../../../cluster/rpc/schemas.ts'
import { pinnedAt } from '../../../pins/copies/ask.ts'
import { memberIn } from '../../../pins/holders.ts'
import { concerns } from '../../../pins/tracker/decide.ts'
import { isPart } from '../../../state/pins/removed-pin.ts'
import { hashOfCid } from '../../../state/takedown/stored-denial.ts'
import type { PeerParts } from '../../feature.ts'

export type UnsearchedComponents = Pick<PeerParts, 'id' | 'members' | 'pins' | 'rpc' | 'connector'>

/**
 * Checks that every protected pin that might contain the block has been searched.
 *
 * @param unasked - the members that were not searched, or not completely
 * @throws {ApiError} `pin-protected`
 */
export async function refuseUnsearched(
  parts: UnsearchedComponents,
  block: CidString,
  unasked: readonly PeerProblem[],
  call: AbortOptions
): Promise<void> {
  if (unasked.length === 0) return
  const isUnasked = (id: PeerIdString): boolean => unasked.some(({ peer }) => peer === id)
  const holders = parts.members.list().filter(({ holdsPins }) => holdsPins)
  const searched = new Set(holders.map(({ id }) => id).filter((id) => !isUnasked(id)))
  // Decide which pins the incomplete search may have missed. If an ordinary member was not searched, that can be any
  // pin. Storing members are never searched, so under the same rule every pin would always be in doubt. For a storing
  // member, only the pins that it holds are therefore checked.
  const isStoring = (id: PeerIdString): boolean => holders.some((one) => one.id === id && one.storing !== undefined)
  const mayBeThere = (pin: Pin): boolean =>
    unasked.some(({ peer }) => !isStoring(peer) || concerns(pin, memberIn(parts.members, peer)))
  // A direct pin contains only its root block.
  const mayContain = ({ mode, cid }: Pin): boolean => mode !== 'direct' || hashOfCid(cid) === hashOfCid(block)

  const withoutCopy = async (pins: readonly Pin[]): Promise<readonly Pin[]> => {
    let open = pins
    for (const peer of searched) {
      const held = open.filter((pin) => concerns(pin, memberIn(parts.members, peer)))
      if (held.length === 0) continue
      const answers = await pinnedAt(parts, peer, held, call).catch(() => {
        call.signal?.throwIfAborted()
        searched.delete(peer)
        return []
      })
      const confirmed = new Set(held.filter((_pin, at) => answers[at]))
      open = open.filter((pin) => !confirmed.has(pin))
    }
    return open
  }
  const refuse = (root: CidString): never => {
    const peers = unasked.slice(0, 3).map(({ peer, peername, why }) => `${peername || peer}: ${why}`)
    throw new ApiError(
      'pin-protected',
      `nothing was erased, because the protected pin ${root} may contain ${block}, and no peer that was searched has a complete copy of that pin. ` +
        `Not searched: ${peers.join('; ')}${unasked.length > 3 ? `; and ${unasked.length - 3} more` : ''}. ` +
        'Start these peers, or erase anyway with --allow-unsearched (allow_unsearched in the API)'
    )
  }

  const sharded = new Set<CidString>()
  const isChecked = (pin: Pin): boolean => {
    if (pin.protected !== true) return false
    if (pin.type === 'meta-pin') sharded.add(pin.cid)
    return pin.type !== 'meta-pin' && mayContain(pin) && mayBeThere(pin)
  }
  for await (const page of pagesOf(parts.pins.list(call), isChecked))
    for (const { cid } of await withoutCopy(page)) refuse(cid)
  if (sharded.size === 0) return
  // The content of a protected sharded root is in its shards, which are not marked as protected themselves. So check
  // the shards too.
  for await (const page of pagesOf(parts.pins.list(call), (pin) => isPart(pin) && mayContain(pin) && mayBeThere(pin))) {
    for (const { cid } of await withoutCopy(page)) {
      const { claims } = await parts.pins.claims(cid, call)
      for (const { holder, id } of claims) if (holder === 'root' && sharded.has(id)) refuse(id)
    }
  }
}

async function* pagesOf(pins: AsyncIterable<Pin>, isWanted: (pin: Pin) => boolean): AsyncGenerator<readonly Pin[]> {
  const page: Pin[] = []
  for await (const pin of pins) if (isWanted(pin) && page.push(pin) === MAX_CIDS) yield page.splice(0)
  yield page
}
