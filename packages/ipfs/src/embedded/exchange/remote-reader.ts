/** Reads the blocks that one source has, without storing or verifying them. Backups use it, through `EmbeddedFeatures.readFrom`. */

import { Semaphore } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { packCid } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import { decodeRecords, encodeCids, MAX_CIDS } from './block-frames.ts'

/** Leaves most of the calls that a node allows to pins and uploads. */
const CONCURRENT_CALLS = 4
const SILENCE_MS = 10_000

export class RemoteReader {
  readonly #rpc: RpcEndpoint
  readonly #slots = new Semaphore(CONCURRENT_CALLS)

  constructor(rpc: RpcEndpoint) {
    this.#rpc = rpc
  }

  /** Yields each block with its position in `cids`. The node lacks the others. */
  async *read(
    node: string,
    cids: readonly CID[],
    signal: AbortSignal
  ): AsyncGenerator<{ at: number; bytes: Uint8Array }> {
    for (let from = 0; from < cids.length; from += MAX_CIDS) {
      const some = cids.slice(from, from + MAX_CIDS)
      const open = Map.groupBy(some.keys(), (at) => packCid(some[at]!))
      const release = await this.#slots.acquire()
      try {
        for await (const message of this.#rpc.stream(node, 'get', encodeCids(some), {
          signal,
          timeoutMs: SILENCE_MS
        })) {
          for (const { cid, bytes } of decodeRecords(message)) {
            // The answer also has blocks that were not asked for.
            const key = packCid(cid)
            const positions = open.get(key) ?? []
            open.delete(key)
            if (bytes !== undefined) for (const at of positions) yield { at: from + at, bytes }
          }
        }
      } finally {
        release()
      }
      if (open.size > 0) throw new IpfsRequestError(`node ${node} has not answered for ${open.size} blocks`)
    }
  }
}
