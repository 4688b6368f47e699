/**
 * Checks whether all shards of sharded content are in the pinset. If they are not, it describes the problem for a
 * status report.
 */

import { type AbortOptions, errorMessage } from '@quorate/base'
import type { Pin, TrackerStatus } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { PinsetReader } from '@quorate/ports'
import { type ShardList, walkShards } from '../shards/shard-list.ts'

/**
 * Timeout for reading the block in which IPFS Cluster lists the shards. It is short because every peer holds that
 * block, so it is usually on the local disk.
 */
const LIST_TIMEOUT_MS = 2_000

/** Explains why content is incomplete, or cannot be confirmed as complete. */
export interface ContentGap {
  /**
   * `pin_error` means that a part is missing, `pinning` that a part is still being fetched, and `cluster_error` that
   * the state of a part is unknown.
   */
  readonly status: Extract<TrackerStatus, 'pin_error' | 'pinning' | 'cluster_error'>
  readonly reason: string
  readonly next: string
}

export interface ChainComponents {
  readonly pins: Pick<PinsetReader, 'get'>
  readonly connector: Pick<IpfsConnector, 'getBlock'>
}

export interface Chain {
  /** The shards that were found in the pinset. */
  readonly shards: readonly Pin[]
  readonly gap?: ContentGap
}

export const ADD_AGAIN = 'add it again, or remove it with "pin rm" and restore it from a backup'

/** Finds the shards of `root` in the pinset, and reports a gap if any are missing. */
export async function chainOf(root: Pin, components: ChainComponents, call: AbortOptions): Promise<Chain> {
  const { pins, connector } = components
  let list: ShardList
  try {
    list = await walkShards(root, (cid) => pins.get(cid), connector, { ...call, timeoutMs: LIST_TIMEOUT_MS })
  } catch (error) {
    call.signal?.throwIfAborted()
    const reason = `cannot read the list of its shards, ${root.reference}: ${errorMessage(error)}`
    const next = `Run "status ${root.reference}" to see which peers have the list of shards.`
    return { shards: [], gap: { status: 'cluster_error', reason, next } }
  }
  const shards = list.shards.filter(({ type }) => type !== 'clusterdag-pin')
  if (list.fault === undefined) return { shards }
  // Before reporting a gap, check that the root was not removed or added again while its shards were being read.
  const current = await pins.get(root.cid)
  if (current?.type !== 'meta-pin') return { shards: [] }
  if (current.reference !== root.reference) return await chainOf(current, components, call)
  const reason = `the sharded content is incomplete: ${list.fault}`
  return { shards, gap: { status: 'pin_error', reason, next: `To repair the content, ${ADD_AGAIN}.` } }
}
