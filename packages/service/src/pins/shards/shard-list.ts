/**
 * Finds the shards of sharded content. A root references its last shard, and each shard the one before. IPFS Cluster has a block that lists them instead.
 * Only these references count, and no mark in the metadata.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import { type IpfsConnector, ipfsDeadline } from '@quorate/ipfs'
import { inlineBytes, linksOf, parseCid } from '@quorate/ipfs/dag'
import type { PinsetState } from '../../state/pinset-state.ts'
import { keepsAllOf } from '../../state/removed-pin.ts'

/** How long the block that lists the shards of IPFS Cluster may take to arrive. */
const SHARD_LIST_MS = 10_000

export interface ShardListComponents {
  readonly state: Pick<PinsetState, 'withEntry'>
  readonly connector: Pick<IpfsConnector, 'getBlock'>
}

export interface ShardList {
  /** Those that were found, the first one first. The pin of IPFS Cluster's list is last. */
  readonly shards: readonly Pin[]
  /** Why they are not all. */
  readonly fault?: string
}

/**
 * @param get - reads a pin
 * @param timeoutMs - for the list of IPFS Cluster
 * @throws if that list cannot be read
 */
export async function walkShards(
  root: Pin,
  get: (cid: CidString) => Promise<Pin | undefined>,
  connector: ShardListComponents['connector'],
  { signal, timeoutMs }: AbortOptions & { readonly timeoutMs: number }
): Promise<ShardList> {
  const found = new Map<CidString, Pin>()
  const broken = (fault: string): ShardList => ({ shards: [...found.values()].reverse(), fault })
  if (root.reference === undefined && inlineBytes(parseCid(root.cid)) === undefined) return broken('it names no shard')
  for (let next = root.reference; next !== undefined; ) {
    signal?.throwIfAborted()
    if (found.has(next)) return broken(`its shards lead back to ${next}`)
    const pin = await get(next)
    if (pin?.type === 'clusterdag-pin') {
      using deadline = ipfsDeadline('block/get', timeoutMs, signal)
      const links = linksOf(parseCid(next), await connector.getBlock(next, { signal: deadline.signal })).map(String)
      const linked = await Promise.all(links.map(get))
      const lacking = links.find((_link, at) => linked[at] === undefined)
      const shards = [...linked.filter((shard) => shard !== undefined), pin]
      return lacking === undefined ? { shards } : { shards, fault: `its shard ${lacking} is not pinned` }
    }
    if (pin === undefined) return broken(`its shard ${next} is not pinned`)
    if (pin.type !== 'shard-pin') return broken(`${next} is not pinned as a shard, so the shards before it are unknown`)
    found.set(next, pin)
    next = pin.reference
  }
  return { shards: [...found.values()].reverse() }
}

/**
 * The same on a server, where the shards that are not pinned come from the trash.
 *
 * @param removedAtMs - for a root in the trash. An earlier release may have pinned one of its shards for another root since, after another shard
 */
export function listShards(
  root: Pin,
  { state, connector }: ShardListComponents,
  { removedAtMs = Number.POSITIVE_INFINITY, ...call }: AbortOptions & { readonly removedAtMs?: number }
): Promise<ShardList> {
  const get = async (cid: CidString): Promise<Pin | undefined> => {
    const { pin, entry } = await state.withEntry(cid)
    return entry !== undefined && (entry.removedAtMs >= removedAtMs || !keepsAllOf(pin, entry.pin)) ? entry.pin : pin
  }
  return walkShards(root, get, connector, { ...call, timeoutMs: SHARD_LIST_MS })
}
