/**
 * Finds the shards of sharded content in the pinset, or the reason why they are not all there. The root references the last shard, and each shard the one
 * before. A root of IPFS Cluster references a block that lists its shards. Only these references count, and no mark in the metadata.
 */

import type { AbortOptions } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import type { CidString, Pin, TrackerStatus } from '@quorate/client/api'
import { type IpfsConnector, ipfsDeadline } from '@quorate/ipfs'
import { inlineBytes, linksOf, parseCid } from '@quorate/ipfs/dag'
import type { PinsetReader } from '../../ports.ts'

/** Every peer holds the list of shards, so it is usually on this disk. */
const LIST_TIMEOUT_MS = 2_000

/** Why content is not known to be whole. */
export interface Gap {
  /** `pin_error`: a part is lacking. `pinning`: it is being fetched. `cluster_error`: nothing is known of it. */
  readonly status: Extract<TrackerStatus, 'pin_error' | 'pinning' | 'cluster_error'>
  readonly reason: string
  readonly next: string
}

export interface ChainComponents {
  readonly pins: Pick<PinsetReader, 'get'>
  readonly connector: Pick<IpfsConnector, 'getBlock'>
}

export interface Chain {
  /** Those that were found. */
  readonly shards: readonly Pin[]
  readonly gap?: Gap
}

export const ADD_AGAIN =
  'add the content again with "add --shard", or remove it with "pin rm" and restore it from a backup'

export async function chainOf(root: Pin, components: ChainComponents, call: AbortOptions): Promise<Chain> {
  const { pins, connector } = components
  const shards: Pin[] = []
  const broken = async (reason: string): Promise<Chain> => {
    // The root may have been removed or added again during the walk.
    const current = await pins.get(root.cid)
    if (current?.type !== 'meta-pin') return { shards: [] }
    if (current.reference !== root.reference) return await chainOf(current, components, call)
    return {
      shards,
      gap: { status: 'pin_error', reason: `the sharded content is incomplete: ${reason}`, next: ADD_AGAIN }
    }
  }
  if (root.reference === undefined)
    return inlineBytes(parseCid(root.cid)) === undefined ? await broken('it names no shard') : { shards }
  const seen = new Set<CidString>()
  for (let next: CidString | undefined = root.reference; next !== undefined; ) {
    call.signal?.throwIfAborted()
    if (seen.has(next)) return await broken(`its shards lead back to ${next}`)
    seen.add(next)
    const pin: Pin | undefined = await pins.get(next)
    if (pin?.type === 'clusterdag-pin') {
      let links: readonly CidString[]
      try {
        using deadline = ipfsDeadline('block/get', LIST_TIMEOUT_MS, call.signal)
        links = linksOf(parseCid(next), await connector.getBlock(next, { signal: deadline.signal })).map(String)
      } catch (error) {
        call.signal?.throwIfAborted()
        const reason = `cannot read the list of its shards, ${next}: ${errorMessage(error)}`
        return {
          shards,
          gap: { status: 'cluster_error', reason, next: `"status ${next}" shows which peers have the list` }
        }
      }
      for (const link of links) {
        const shard = await pins.get(link)
        if (shard === undefined) return await broken(`its shard ${link} is not pinned`)
        shards.push(shard)
      }
      break
    }
    if (pin === undefined) return await broken(`its shard ${next} is not pinned`)
    if (pin.type !== 'shard-pin')
      return await broken(`${next} is not pinned as a shard, so the shards before it are unknown`)
    shards.push(pin)
    next = pin.reference
  }
  return { shards }
}
