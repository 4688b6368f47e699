/** Finds the shards of sharded content. A root references its last shard, and each shard the one before. IPFS Cluster has a block that lists them instead. */

import { type AbortOptions, Deadline } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { linksOf, parseCid } from '@quorate/ipfs/dag'
import type { PinsetState } from '../../state/pinset-state.ts'
import { keepsAllOf } from '../../state/removed-pin.ts'

/** How long the block that lists the shards of IPFS Cluster may take to arrive. */
const SHARD_LIST_MS = 10_000

export interface ShardListComponents {
  readonly state: Pick<PinsetState, 'withEntry'>
  readonly connector: Pick<IpfsConnector, 'getBlock'>
}

export interface ShardList {
  /** The first one first. Those that are not pinned come from the trash. */
  readonly shards: readonly Pin[]
  /** False if a shard is neither pinned nor in the trash. The shards before it are unknown then. */
  readonly isWhole: boolean
}

/**
 * @param removedAtMs - for a root in the trash. A shard that was removed with it may have been pinned for another root since, after another shard
 * @throws if the list of IPFS Cluster cannot be read
 */
export async function listShards(
  root: Pin,
  { state, connector }: ShardListComponents,
  { signal, removedAtMs = Number.POSITIVE_INFINITY }: AbortOptions & { readonly removedAtMs?: number }
): Promise<ShardList> {
  const get = async (cid: CidString): Promise<Pin | undefined> => {
    signal?.throwIfAborted()
    const { pin, entry } = await state.withEntry(cid)
    return entry !== undefined && (entry.removedAtMs >= removedAtMs || !keepsAllOf(pin, entry.pin)) ? entry.pin : pin
  }
  const shards = new Map<CidString, Pin>()
  let next = root.reference
  // An import may have made a cycle.
  while (next !== undefined && !shards.has(next)) {
    const pin = await get(next)
    if (pin?.type === 'clusterdag-pin') {
      using deadline = new Deadline(SHARD_LIST_MS, signal)
      const links = linksOf(parseCid(next), await connector.getBlock(next, { signal: deadline.signal }))
      const linked = await Promise.all(links.map((link) => get(link.toString())))
      const found = linked.filter((shard): shard is Pin => shard?.type === 'shard-pin')
      return { shards: [...found, pin], isWhole: found.length === links.length }
    }
    if (pin?.type !== 'shard-pin') break
    shards.set(next, pin)
    next = pin.reference
  }
  return { shards: [...shards.values()].reverse(), isWhole: next === undefined && shards.size > 0 }
}
