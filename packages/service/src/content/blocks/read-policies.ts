/**
 * The limits that the block reader (`cluster-blocks.ts`) applies to each purpose of a read. Each purpose has its own
 * limits, so that a backup cannot use up the slots for downloads, or vice versa.
 *
 * The size of a block is unknown before it is read, so the limits are numbers of blocks. A block is at most 2 MiB. The
 * `maxReads` and `readAhead` of all purposes add up to 256 blocks, or 512 MiB.
 * `docs/decisions/0080-one-block-reader.md` has the same table.
 */

import type { ReadPurpose } from '@quorate/ports'

export interface ReadPolicy {
  /**
   * Names this kind of read in the log, such as "a backup" in "a backup continues without the blocks of a peer that
   * does not send them".
   */
  readonly caller: string
  /** How many reads for this purpose may run at a time. Further reads are refused with `too-many-streams`. */
  readonly maxReads: number
  /**
   * Each read may always load one block from this peer's disk. All reads for this purpose together may read ahead by
   * this many more blocks.
   */
  readonly readAhead: number
  /** Whether a member that is down or failing is retried for 30 seconds before its blocks are treated as missing. */
  readonly waitsForDownMembers: boolean
  /**
   * A read fails with `ipfs-timeout` if it produces no result for this long.
   *
   * @default no timeout. The code that reads then either has a deadline for its whole operation, or must not skip any
   *   block
   */
  readonly stallTimeoutMs?: number
  /** Whether blocks that are not public count as missing. */
  readonly onlyPublic?: true
}

const download = { caller: 'a download', maxReads: 16, readAhead: 16, waitsForDownMembers: true, stallTimeoutMs: 5000 }

export const readPolicies: Readonly<Record<ReadPurpose, ReadPolicy>> = {
  download,
  public: { ...download, onlyPublic: true },
  walk: { caller: 'a walk through pins', maxReads: 16, readAhead: 16, waitsForDownMembers: true },
  backup: { caller: 'a backup', maxReads: 16, readAhead: 64, waitsForDownMembers: true },
  restore: { caller: 'a restore', maxReads: 8, readAhead: 8, waitsForDownMembers: true },
  takedown: { caller: 'a takedown', maxReads: 16, readAhead: 16, waitsForDownMembers: false },
  names: { caller: 'a check of names', maxReads: 16, readAhead: 16, waitsForDownMembers: true }
}
