/** Lets `ipfs-unixfs-exporter` read the blocks of an IPFS node. Used by the gateway and the IPFS proxy. */

import type { CID } from 'multiformats/cid'
import type { IpfsConnector } from '../connector.ts'
import type { ReadGuard } from '../deny/read-guard.ts'
import { type Allowance, BLOCK_WORK, unlimited } from './allowance.ts'
import { LARGE_BLOCK_BYTES } from './block-buffers.ts'
import type { ByteCache } from './byte-cache.ts'
import { cidText } from './cid-text.ts'
import { DAG_PB, inlineBytes, RAW } from './cids.ts'
import { plainLeafData } from './pb-links.ts'
import type { UnixFsNode } from './unixfs-node.ts'

/** The work of decoding a byte of a block that may have links. */
const DECODING_WORK = 4
/** The number of blocks that skip `readStored` after a large block was not on disk. They are probably missing too, and each lookup is a call to the IPFS thread. */
const SKIPS_AFTER_MISS = 32

/** Decoded directories and indexes of files. */
export type NodeCache = ByteCache<UnixFsNode>

export interface ReadableBlocks {
  read(cid: CID): Promise<Uint8Array>
  /** As the library wants it. */
  get(cid: CID): AsyncGenerator<Uint8Array>
  readonly cache?: NodeCache | undefined
  readonly allowance?: Allowance | undefined
  readonly guard?: ReadGuard | undefined
}

/** @param guard - refuses denied blocks, also those in the cache */
export function readableBlocks(
  connector: Pick<IpfsConnector, 'getBlock' | 'embedded'>,
  signal: AbortSignal,
  cache?: NodeCache,
  allowance = unlimited,
  guard?: ReadGuard
): ReadableBlocks {
  let skipCount = 0
  const load = async (cid: CID): Promise<Uint8Array> => {
    const isSkipped = skipCount-- > 0
    const stored = isSkipped ? undefined : await connector.embedded?.readStored(cid, { signal })
    if (stored !== undefined) return stored
    const bytes = await connector.getBlock(cidText(cid), { signal })
    if (!isSkipped && bytes.length >= LARGE_BLOCK_BYTES) skipCount = SKIPS_AFTER_MISS
    return bytes
  }
  const read = async (cid: CID): Promise<Uint8Array> => {
    guard?.check(cid)
    const list = guard?.list()
    const bytes = inlineBytes(cid) ?? (await load(cid))
    // Decoding a large directory takes 10 ms, and the blocks for many clients can arrive together.
    const isLeaf = cid.code === RAW || (cid.code === DAG_PB && plainLeafData(bytes) !== undefined)
    await allowance.turn(BLOCK_WORK + (isLeaf ? 0 : DECODING_WORK * bytes.length), bytes.length)
    if (guard?.list() !== list) guard?.check(cid)
    if (!isLeaf) guard?.remember(cid)
    return bytes
  }
  return {
    read,
    cache,
    allowance,
    guard,
    async *get(cid) {
      yield await read(cid)
    }
  }
}
