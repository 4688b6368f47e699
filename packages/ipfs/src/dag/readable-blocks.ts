/** Lets `ipfs-unixfs-exporter` read the blocks of an IPFS node. Used by the gateway and the IPFS proxy. */

import { threadTurns } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { IpfsConnector } from '../connector.ts'
import type { ByteCache } from './byte-cache.ts'
import { inlineBytes } from './cids.ts'
import type { UnixFsNode } from './unixfs-node.ts'

/** Decoded directories and indexes of files. */
export type NodeCache = ByteCache<UnixFsNode>

export interface ReadableBlocks {
  read(cid: CID): Promise<Uint8Array>
  /** As the library wants it. */
  get(cid: CID): AsyncGenerator<Uint8Array>
  readonly cache?: NodeCache | undefined
}

export function readableBlocks(
  connector: Pick<IpfsConnector, 'getBlock' | 'embedded'>,
  signal: AbortSignal,
  cache?: NodeCache
): ReadableBlocks {
  const read = async (cid: CID): Promise<Uint8Array> => {
    const bytes =
      inlineBytes(cid) ??
      (await connector.embedded?.readStored(cid, { signal })) ??
      (await connector.getBlock(cid.toString(), { signal }))
    // Decoding a large directory takes 10 ms, and the blocks for many clients can arrive together.
    await threadTurns.next()
    return bytes
  }
  return {
    read,
    cache,
    async *get(cid) {
      yield await read(cid)
    }
  }
}
