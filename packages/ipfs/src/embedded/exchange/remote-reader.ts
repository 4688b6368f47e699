/** Reads the blocks that one source has, without storing or verifying them. Backups and downloads use it, through `EmbeddedFeatures.readFrom`. */

import { Semaphore } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { markOnlyUse } from '../../dag/block-buffers.ts'
import { packCid } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { DirectLinks } from '../direct/direct-links.ts'
import { BULK_BYTES, decodeRecords, encodeCids, isAlone, MAX_CIDS } from './block-frames.ts'

/**
 * A node allows 16 calls, of which pins need six and uploads four. The embedder lets downloads use four of these five,
 * and all other readers four as well, so that neither group can occupy them all.
 */
const CONCURRENT_CALLS = 5
const SILENCE_MS = 10_000
/** A longer list goes over libp2p, which has flow control for each call. A direct connection would send all of it to a reader that has stopped. */
const MAX_DIRECT_CIDS = 32

type Blocks = AsyncGenerator<{ at: number; bytes: Uint8Array }>
/** The positions of each block that was not answered yet, by `packCid`. */
type Open = Map<string, number[]>

export class RemoteReader {
  readonly #rpc: RpcEndpoint
  readonly #direct: Pick<DirectLinks, 'get' | 'prepare'>
  readonly #slots = new Semaphore(CONCURRENT_CALLS)

  constructor(rpc: RpcEndpoint, direct: Pick<DirectLinks, 'get' | 'prepare'>) {
    this.#rpc = rpc
    this.#direct = direct
  }

  /** Yields each block with its position in `cids`. The node lacks the others. */
  async *read(node: string, cids: readonly CID[], signal: AbortSignal): Blocks {
    const isShort = cids.length <= MAX_DIRECT_CIDS
    for (let from = 0; from < cids.length; from += MAX_CIDS) {
      const open: Open = Map.groupBy(cids.keys().drop(from).take(MAX_CIDS), (at) => packCid(cids[at]!))
      const request = (): Uint8Array => encodeCids(Array.from(open.values(), ([at]) => cids[at!]!))
      const release = await this.#slots.acquire()
      try {
        try {
          if (isShort)
            for await (const message of this.#direct.get(node, request(), signal) ?? []) yield* take(open, message)
        } catch {
          // The rest is asked for below.
          signal.throwIfAborted()
        }
        if (open.size === 0) continue
        for await (const message of this.#rpc.stream(node, 'get', request(), { signal, timeoutMs: SILENCE_MS })) {
          if (isShort && message.length >= BULK_BYTES) this.#direct.prepare(node)
          yield* take(open, message)
        }
      } finally {
        release()
      }
      if (open.size > 0) throw new IpfsRequestError(`node ${node} has not answered for ${open.size} blocks`)
    }
  }
}

function* take(open: Open, message: Uint8Array): Generator<{ at: number; bytes: Uint8Array }> {
  for (const { cid, bytes } of decodeRecords(message)) {
    // The answer also has blocks that were not asked for.
    const key = packCid(cid)
    const positions = open.get(key) ?? []
    open.delete(key)
    if (bytes === undefined) continue
    if (positions.length === 1 && isAlone({ cid, bytes }, message)) markOnlyUse(bytes)
    for (const at of positions) yield { at, bytes }
  }
}
