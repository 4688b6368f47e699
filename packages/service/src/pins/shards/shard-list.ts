/**
 * Finds the shards of sharded content. The root references its last shard, and each shard references the previous
 * shard. Content that IPFS Cluster has sharded instead has one block that lists all shards.
 *
 * Only these references determine which shards belong to a root. The `shard-of` key in a shard's metadata is ignored.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import { type IpfsConnector, ipfsDeadline } from '@quorate/ipfs'
import { inlineBytes, linksOf, parseCid } from '@quorate/ipfs/dag'
import { keepsAllOf } from '../../state/pins/removed-pin.ts'
import type { PinsetState } from '../../state/pinset-state.ts'

/** Timeout for fetching the block in which IPFS Cluster lists the shards. */
const SHARD_LIST_MS = 10_000

export interface ShardListComponents {
  readonly state: Pick<PinsetState, 'withEntry'>
  readonly connector: Pick<IpfsConnector, 'getBlock'>
}

export interface ShardList {
  /** The shards that were found, in order. For content from IPFS Cluster, the pin of its list block is appended. */
  readonly shards: readonly Pin[]
  /** Set if the list is incomplete, and says why. */
  readonly fault?: string
}

/**
 * Follows the references from a root, and collects its shards.
 *
 * @param get - returns the pin of a CID
 * @param timeoutMs - timeout for fetching the block in which IPFS Cluster lists the shards
 * @throws if that block cannot be read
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
 * Like `walkShards`, but for a server, which also finds removed shards in the trash.
 *
 * @param removedAtMs - for a root in the trash, when it was removed. A shard that was removed at or after that time is
 *   read from the trash even if it is pinned again, because an earlier release may have pinned it for another root with
 *   a different previous shard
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
