/**
 * Reads blocks from one specific node, without storing or verifying them. Backups and downloads use it through
 * `EmbeddedFeatures.readFrom`.
 */

import { Semaphore } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { markOnlyUse } from '../../dag/block-buffers.ts'
import { packCid } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import { BULK_BYTES, decodeRecords, encodeCids, isAlone, MAX_CIDS } from './block-frames.ts'
import type { DirectLinks } from './direct/direct-links.ts'

/**
 * Maximum number of concurrent read calls. The other node accepts 16 concurrent calls from this node. Fetching pins
 * needs six of them and pushing uploads needs four, so five fit into the rest.
 *
 * The embedder lets downloads use at most four of these five calls. It also lets all other readers together, such as
 * backups, use at most four. So neither group can take all five and block the other.
 */
const CONCURRENT_CALLS = 5
const SILENCE_MS = 10_000
/**
 * Maximum number of CIDs in a read over a direct connection (plain TLS, without libp2p). Such a connection would send
 * all requested blocks even if the reader had stopped consuming them. Longer lists are therefore read over libp2p,
 * which has flow control for each call.
 */
const MAX_DIRECT_CIDS = 32

type Blocks = AsyncGenerator<{ at: number; bytes: Uint8Array }>
/**
 * The requested blocks that the other node has neither sent nor reported as missing yet. Maps each CID, encoded by
 * `packCid`, to its positions in the list of requested CIDs.
 */
type Open = Map<string, number[]>

export class RemoteReader {
  readonly #rpc: RpcEndpoint
  readonly #direct: Pick<DirectLinks, 'get' | 'prepare'>
  readonly #slots = new Semaphore(CONCURRENT_CALLS)

  constructor(rpc: RpcEndpoint, direct: Pick<DirectLinks, 'get' | 'prepare'>) {
    this.#rpc = rpc
    this.#direct = direct
  }

  /** Yields each block that the node has, with its position in `cids`. Blocks that the node lacks are skipped. */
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
          // If the direct connection fails, the remaining blocks are requested over libp2p below.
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
    // The response may also contain blocks that were not requested. They are not in `open`, so nothing is yielded for
    // them.
    const key = packCid(cid)
    const positions = open.get(key) ?? []
    open.delete(key)
    if (bytes === undefined) continue
    if (positions.length === 1 && isAlone({ cid, bytes }, message)) markOnlyUse(bytes)
    for (const at of positions) yield { at, bytes }
  }
}
