/**
 * The one way in which this node gets blocks from a known node: it sends a list of CIDs with a limit in bytes, and
 * receives batches. `block-source.ts` requests the blocks that this node stores. Backups, downloads and the holders of
 * an upload read from one particular node. `block-server.ts` answers.
 */

import { Semaphore } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { copyOfBlock, returnBlock } from '../../dag/block-buffers.ts'
import { packCid } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import {
  BULK_BYTES,
  decodeRecords,
  encodeCids,
  encodeRelayed,
  type GetTerms,
  MAX_WANTED,
  type ReceivedRecord,
  withTerms
} from './block-frames.ts'
import type { DirectLinks } from './direct/direct-links.ts'

/**
 * Maximum number of concurrent reads. The other node accepts 20 concurrent calls from this node. Fetching pins needs
 * six of them, and uploads and leases need four each, so five fit into the rest.
 *
 * The embedder lets downloads use at most four of these five calls. It also lets all other readers together, such as
 * backups, use at most four. So neither group can take all five and block the other.
 */
const CONCURRENT_READS = 5
/** A direct connection delivers all of an answer, even if the reader has stopped consuming it. */
const READ_TERMS = { limitBytes: 8 * 1024 * 1024, withBelow: false, timeoutMs: 10_000 }

export interface GetOptions extends GetTerms {
  /** The node that passes the request on. */
  readonly relay?: string | undefined
  /** Whether the request must use libp2p, even if there is a direct connection. */
  readonly isIndirect?: boolean
  /** The longest wait for a batch over libp2p. */
  readonly timeoutMs: number
  /** With a signal, a slow caller does not hold up other requests (see `DirectLink.call`). */
  readonly signal?: AbortSignal
}

/** The blocks of a batch are not verified. Their memory is used again once the caller asks for the next batch. */
type Batches = AsyncGenerator<readonly ReceivedRecord[]>

type Direct = Pick<DirectLinks, 'get' | 'isOpen' | 'prepare'>

export class BlockRequests {
  readonly #rpc: RpcEndpoint
  readonly #direct: Direct
  readonly #reads = new Semaphore(CONCURRENT_READS)

  constructor(rpc: RpcEndpoint, direct: Direct) {
    this.#rpc = rpc
    this.#direct = direct
  }

  /** Makes one request. The node leaves out the blocks beyond the limit, and may add blocks that were not requested. */
  async *get(node: string, cids: readonly CID[], options: GetOptions): Batches {
    const { relay, isIndirect, signal, timeoutMs } = options
    const list = withTerms(options, cids)
    const [to, method] = relay === undefined ? [node, 'get'] : [relay, 'pass']
    const request = relay === undefined ? encodeCids(list) : encodeRelayed([node], list)
    const direct = relay !== undefined || isIndirect ? undefined : this.#direct.get(node, request, signal)
    for await (const message of direct ??
      this.#rpc.stream(to, method, request, { ...(signal && { signal }), timeoutMs })) {
      if (relay === undefined && message.length >= BULK_BYTES) this.#direct.prepare(node)
      yield decodeRecords(message)
      returnBlock(message)
    }
  }

  /** Yields one record for each distinct CID, in as many requests as that takes. */
  async *getAll(node: string, cids: readonly CID[], signal: AbortSignal, onlyPublic = false): Batches {
    const open = new Map(cids.map((cid) => [packCid(cid), cid]))
    using held = new DisposableStack()
    held.defer(await this.#reads.acquire())
    for (let hasDirectFailed = false; open.size > 0; ) {
      const [before, isIndirect] = [open.size, hasDirectFailed || !this.#direct.isOpen(node)]
      try {
        const some = open.values().take(MAX_WANTED).toArray()
        for await (const batch of this.get(node, some, { ...READ_TERMS, onlyPublic, isIndirect, signal }))
          yield batch.filter(({ packedCid }) => open.delete(packedCid))
        if (open.size === before) throw new IpfsRequestError(`node ${node} has not answered for ${before} blocks`)
      } catch (error) {
        if (isIndirect || signal.aborted) throw error
        hasDirectFailed = true
      }
    }
  }

  /** Yields a copy of each block that the node has, with its position in `cids`. */
  async *read(node: string, cids: readonly CID[], signal: AbortSignal, onlyPublic = false) {
    const positions = Map.groupBy(cids.keys(), (at) => packCid(cids[at]!))
    for await (const batch of this.getAll(node, cids, signal, onlyPublic))
      for (const { packedCid, bytes } of batch)
        if (bytes !== undefined) for (const at of positions.get(packedCid)!) yield { at, bytes: copyOfBlock(bytes) }
  }
}
