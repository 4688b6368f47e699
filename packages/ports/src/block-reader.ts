/** The interface through which all parts of a peer read blocks from the members of the cluster. */

import type { CID } from 'multiformats/cid'

/**
 * Why blocks are read. Each purpose has its own limits, which are listed in
 * `service/src/content/blocks/read-policies.ts`.
 *
 * - `download`: a caller reads content through the gateway, the REST API or Kubo's API.
 * - `public`: a caller without a token reads through the gateway. Blocks that are not public count as missing.
 * - `walk`: a command of Kubo's API, such as `pin ls` or `pin verify`, walks the DAGs of pins.
 * - `backup`: a backup copies the content.
 * - `restore`: a restore checks whether any member still has the blocks that the backup lists as erased.
 * - `takedown`: a denial or an erasure reads content to compute its other CIDs, or to list the blocks below it.
 * - `names`: a listing of IPNS names checks whether their content is pinned.
 */
export type ReadPurpose = 'download' | 'public' | 'walk' | 'backup' | 'restore' | 'takedown' | 'names'

/** The result for one CID. `bytes` is undefined if no member has the block. */
export interface BlockAnswer {
  readonly cid: CID
  readonly bytes: Uint8Array | undefined
}

/** `BlockReader.read` with the purpose already chosen. */
export type ReadBlocks = (cids: readonly CID[], signal: AbortSignal) => AsyncIterable<BlockAnswer>

/** Reads blocks from the members of the cluster. Implemented in `service/src/content/blocks/cluster-blocks.ts`. */
export interface BlockReader {
  /**
   * Yields one result for each CID, in any order. It asks only members, and stores nothing. It does not apply the deny
   * list, so code that sends the blocks to an API caller must check that list itself.
   *
   * @throws {ApiError} `too-many-streams` if too many reads for this purpose are running; `ipfs-timeout` if a download
   *   has had no response for five seconds; `forbidden` if this peer is a storing member
   */
  read(purpose: ReadPurpose, cids: readonly CID[], signal: AbortSignal): AsyncIterable<BlockAnswer>
  /** Whether a download skips a member because it is down. A block that is not found may then still exist. */
  skipsMembers?(): boolean
}
