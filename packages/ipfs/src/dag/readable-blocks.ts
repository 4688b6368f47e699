/** Lets `ipfs-unixfs-exporter` read the blocks of an IPFS node. Used by the gateway and the IPFS proxy. */

import { threadTurns } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { IpfsConnector } from '../connector.ts'
import { inlineBytes } from './cids.ts'

export interface ReadableBlocks {
  read(cid: CID): Promise<Uint8Array>
  /** As the library wants it. */
  get(cid: CID): AsyncGenerator<Uint8Array>
}

export function readableBlocks(connector: Pick<IpfsConnector, 'getBlock'>, signal: AbortSignal): ReadableBlocks {
  const read = async (cid: CID): Promise<Uint8Array> => {
    const bytes = inlineBytes(cid) ?? (await connector.getBlock(cid.toString(), { signal }))
    // Decoding a large directory takes 10 ms, and the blocks for many clients can arrive together.
    await threadTurns.next()
    return bytes
  }
  return {
    read,
    async *get(cid) {
      yield await read(cid)
    }
  }
}
