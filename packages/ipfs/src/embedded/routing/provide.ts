/**
 * Announces blocks to the DHT once, on explicit request, regardless of which blocks the strategy of `announcer.ts`
 * selects. Called by `node-routing.ts`.
 */

import { each, errorMessage } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { rawCidOf } from '../../dag/cids.ts'
import { DeniedBlockError } from '../../deny/read-guard.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { BlockStore } from '../store/block-store.ts'
import { AnnouncedContent, type AnnouncedContentInit } from './announced-content.ts'
import type { DhtClient } from './dht-client.ts'

/**
 * Maximum number of blocks in one request, because each block needs its own DHT lookup. Larger DAGs are left to the
 * announcer, which batches its lookups.
 */
const MAX_BLOCKS = 1000
const LOOKUPS_AT_ONCE = 8

export interface ProvideComponents extends Omit<AnnouncedContentInit, 'strategy'> {
  readonly blocks: Pick<BlockStore, 'multihashes' | 'read' | 'labels' | 'has'>
  readonly dht: Pick<DhtClient, 'addresses' | 'closestPeers' | 'addProvider'>
}

/**
 * Announces a block, and with `isRecursive` also the blocks below it. Private, denied and missing blocks below the
 * root are skipped.
 *
 * @throws {IpfsRequestError} if the blocks cannot be announced
 */
export async function provide(
  { dht, ...store }: ProvideComponents,
  cid: CID,
  isRecursive: boolean,
  signal: AbortSignal
): Promise<void> {
  const content = new AnnouncedContent({ ...store, strategy: 'all' })
  if (!content.isPublic(cid))
    throw new IpfsRequestError(`cannot provide ${cid}: it is private. Publish it with quorate-ctl pin add --public`)
  if (!content.isOffered(cid)) throw new DeniedBlockError(cid)
  if (dht.addresses().length === 0) throw new IpfsRequestError('cannot provide: this node has no public address')
  const keys: Uint8Array[] = [cid.multihash.bytes]
  // This is a `RangeError` because `listInside` would swallow an `IpfsRequestError`.
  const tooMany = new RangeError(`it has more than ${MAX_BLOCKS} blocks. Pin it, with "announce": "all"`)
  const add = (multihash: Uint8Array): void => {
    // `listInside` assumes a complete pin, and lists raw leaves without checking that they are stored.
    if (store.blocks.has(rawCidOf(multihash)) && keys.push(multihash) > MAX_BLOCKS) throw tooMany
  }
  try {
    const pin = { cid, mode: isRecursive ? 'recursive' : 'direct' } as const
    await content.listInside(pin, add, signal)
    await each(keys, LOOKUPS_AT_ONCE, async (key) => {
      const { servers } = await dht.closestPeers(key, signal)
      const results = await Promise.allSettled(servers.map((server) => dht.addProvider(server, [key], signal)))
      if (!results.some(({ status }) => status === 'fulfilled')) throw new Error('no server of the DHT took a record')
    })
  } catch (cause) {
    signal.throwIfAborted()
    throw new IpfsRequestError(`cannot provide ${cid}: ${errorMessage(cause)}`, 'failed', { cause })
  }
}
