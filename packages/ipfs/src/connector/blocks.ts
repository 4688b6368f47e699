/** The blocks of an upload, and the options for storing them. */

import type { AbortOptions } from '@quorate/base'
import type { CidString, PeerIdString } from '../types.ts'

export interface IpfsBlock {
  readonly cid: CidString
  readonly bytes: Uint8Array
  /** The same CID in binary form, as a string with one byte per character. It is faster to decode than `cid`. */
  readonly packedCid?: string
  /** True if this process computed the CID from these bytes, so they do not have to be hashed again. */
  readonly isHashed?: boolean
  /** True if the connector may transfer the bytes to another thread or free them. `bytes` is empty afterwards. */
  readonly isTransferable?: boolean
}

/** A stream of blocks. A producer that has several blocks at hand yields them together, which costs far less. */
export type BlockStream = AsyncIterable<IpfsBlock | readonly IpfsBlock[]>

/** Returns the blocks in one item of a `BlockStream`. */
export const blocksIn = (item: IpfsBlock | readonly IpfsBlock[]): readonly IpfsBlock[] =>
  'bytes' in item ? [item] : item

/**
 * Trusted nodes to which the blocks of an upload are sent while they are being stored. This is only an optimisation:
 * pinning later fetches any blocks that did not arrive.
 */
export interface BlockCopies {
  /** The peer IDs of these IPFS nodes. */
  readonly nodes: readonly PeerIdString[]
  /** How many of these nodes the upload waits for, as long as they keep making progress. */
  readonly count: number
}

/** An upload is *small* if its blocks stay within these limits. Its holders then get a lease on it. */
export const SMALL_UPLOAD = { blocks: 32, bytes: 128 * 1024 } as const

export const sizeOfBlocks = (blocks: readonly Pick<IpfsBlock, 'bytes'>[]): number =>
  blocks.reduce((sum, { bytes }) => sum + bytes.length, 0)

export interface PutBlocksOptions extends AbortOptions {
  /** Other nodes that should receive the blocks too. The Kubo connector ignores this option. */
  readonly copyTo?: BlockCopies
  /** Makes the blocks public on this node at once. Otherwise only a public pin does. @default false */
  readonly isPublic?: boolean | undefined
  /**
   * What the embedded node does with a block for which it has no room. With `pass-on`, it only sends the block to the
   * nodes in `copyTo`, and fails if none of them takes it. With `reserve`, this node and those nodes store the block
   * beyond their limits, which is only meant for the few blocks that are needed to remove content. `relay` is like
   * `pass-on`, for content that this node will not pin. Its blocks count in `RepoStat.relayedBytes`.
   *
   * @default the call fails with `no-space`
   */
  readonly whenFull?: 'pass-on' | 'relay' | 'reserve' | undefined
}
