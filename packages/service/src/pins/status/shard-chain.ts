/** Says for a status why the shards of sharded content are not all in the pinset. */

import { type AbortOptions, errorMessage } from '@quorate/base'
import type { Pin, TrackerStatus } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { PinsetReader } from '@quorate/ports'
import { type ShardList, walkShards } from '../shards/shard-list.ts'

/** Every peer holds the list of shards, so it is usually on this disk. */
const LIST_TIMEOUT_MS = 2_000

/** Why content is not known to be whole. */
export interface ContentGap {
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
  readonly gap?: ContentGap
}

export const ADD_AGAIN =
  'add the content again with "add --shard", or remove it with "pin rm" and restore it from a backup'

export async function chainOf(root: Pin, components: ChainComponents, call: AbortOptions): Promise<Chain> {
  const { pins, connector } = components
  let list: ShardList
  try {
    list = await walkShards(root, (cid) => pins.get(cid), connector, { ...call, timeoutMs: LIST_TIMEOUT_MS })
  } catch (error) {
    call.signal?.throwIfAborted()
    const reason = `cannot read the list of its shards, ${root.reference}: ${errorMessage(error)}`
    const next = `"status ${root.reference}" shows which peers have the list`
    return { shards: [], gap: { status: 'cluster_error', reason, next } }
  }
  const shards = list.shards.filter(({ type }) => type !== 'clusterdag-pin')
  if (list.fault === undefined) return { shards }
  // The root may have been removed or added again during the walk.
  const current = await pins.get(root.cid)
  if (current?.type !== 'meta-pin') return { shards: [] }
  if (current.reference !== root.reference) return await chainOf(current, components, call)
  const reason = `the sharded content is incomplete: ${list.fault}`
  return { shards, gap: { status: 'pin_error', reason, next: ADD_AGAIN } }
}
