/** The one way in which a peer reads blocks from the members of its cluster. */

import type { CID } from 'multiformats/cid'

/**
 * Why blocks are read. Each purpose has its own limits, which are listed in
 * `service/src/content/blocks/read-policies.ts`.
 *
 * - `download`: a client reads content through the gateway, the REST API or Kubo's API.
 * - `walk`: a command of Kubo's API, such as `pin ls` or `pin verify`, walks the DAGs of pins.
 * - `backup`: a backup copies the content.
 * - `restore`: a restore checks whether any member still has the blocks that the backup lists as erased.
 * - `takedown`: a denial or an erasure finds the other CIDs of a block, or the blocks below it.
 * - `names`: a listing of names checks whether their content is pinned.
 */
export type ReadPurpose = 'download' | 'walk' | 'backup' | 'restore' | 'takedown' | 'names'

/** The answer for one CID. `bytes` is undefined if no member has the block. */
export interface BlockAnswer {
  readonly cid: CID
  readonly bytes: Uint8Array | undefined
}

/** `BlockReader.read` for one purpose. */
export type ReadBlocks = (cids: readonly CID[], signal: AbortSignal) => AsyncIterable<BlockAnswer>

/** Implemented by `service/src/content/blocks/cluster-blocks.ts`. */
export interface BlockReader {
  /**
   * Answers each CID once, in any order. It asks only members, and stores nothing. It does not apply the deny list, so
   * a caller that sends blocks to a client must do that.
   *
   * @throws {ApiError} `too-many-streams` if too many reads for this purpose are running; `ipfs-timeout` if a
   *   download has had no answer for five seconds; `forbidden` on a member that only stores
   */
  read(purpose: ReadPurpose, cids: readonly CID[], signal: AbortSignal): AsyncIterable<BlockAnswer>
}
