/** Announces blocks once, on request, whatever the strategy of `announcer.ts` is. Called by `node-routing.ts`. */

import { each, errorMessage } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { DeniedBlockError } from '../../deny/read-guard.ts'
import { IpfsRequestError } from '../../errors.ts'
import { AnnouncedContent, type AnnouncedContentInit } from './announced-content.ts'
import type { DhtClient } from './dht-client.ts'

/** Each block takes a lookup. The announcer is made for more. */
const MAX_BLOCKS = 1000
const LOOKUPS_AT_ONCE = 8

export interface ProvideComponents extends Omit<AnnouncedContentInit, 'strategy'> {
  readonly dht: DhtClient
}

/** Leaves out the blocks below the root that are not stored, or are denied. @throws {IpfsRequestError} */
export async function provide(
  { dht, ...store }: ProvideComponents,
  cid: CID,
  isRecursive: boolean,
  signal: AbortSignal
): Promise<void> {
  const content = new AnnouncedContent({ ...store, strategy: 'all' })
  if (!content.isOffered(cid)) throw new DeniedBlockError(cid)
  if (dht.addresses().length === 0) throw new IpfsRequestError('cannot provide: this node has no public address')
  const keys: Uint8Array[] = [cid.multihash.bytes]
  // The listing would drop an `IpfsRequestError`.
  const tooMany = new RangeError(`it has more than ${MAX_BLOCKS} blocks. Pin it, with "announce": "all"`)
  const add = (multihash: Uint8Array): void => {
    if (keys.push(multihash) > MAX_BLOCKS) throw tooMany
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
