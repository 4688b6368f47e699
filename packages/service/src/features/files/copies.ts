/** Sends the blocks of a tree to its holders, and waits for their copies. Used by uploads and by the leader's queue. */

import type { AbortOptions } from '@quorate/base'
import { type CidString, defaultPinOptions, NotEnoughAllocationsError, type PeerIdString } from '@quorate/client/api'
import type { BlockCopies } from '@quorate/ipfs'
import { preparePin } from '../../pins/requests/pin-request.ts'
import type { PeerParts } from '../feature.ts'
import type { Placement } from './calls.ts'

export class MissingCopiesError extends NotEnoughAllocationsError {
  /** The holders that have no copy. */
  readonly peers: readonly PeerIdString[]

  constructor(message: string, peers: readonly PeerIdString[]) {
    super(message)
    this.peers = peers
  }
}

/**
 * Returns the IPFS nodes to which new blocks are sent. Holders that are down are left out, so nothing waits for them.
 */
export function copyTargets(
  { id, members, ipfsNodeOf }: Pick<PeerParts, 'id' | 'members' | 'ipfsNodeOf'>,
  { holders, minimum }: Placement
): BlockCopies {
  const others = members.list().filter((one) => one.id !== id && one.status === 'alive' && holders.includes(one.id))
  const nodes = others.flatMap((one) => ipfsNodeOf(one.id) ?? [])
  return { nodes, count: Math.min(nodes.length, minimum - 1) }
}

/**
 * Waits until the minimum number of holders have pinned a root. It waits as long as enough of them make progress.
 *
 * @throws {MissingCopiesError}
 */
export async function awaitMinimum(
  { copies }: Pick<PeerParts, 'copies'>,
  cid: CidString,
  { holders, minimum }: Placement,
  call: AbortOptions
): Promise<void> {
  const factors = { replicationFactorMin: minimum, replicationFactorMax: minimum }
  const pin = { ...preparePin(cid, defaultPinOptions, undefined, factors, 0), allocations: holders }
  await copies.wait(pin, {
    ...call,
    ifShort(count, causes, peers) {
      const message = `nothing was changed, because the new content got only ${count} of the ${minimum} copies that it needs`
      return new MissingCopiesError([message, ...causes].join('. '), peers)
    }
  })
}
