/**
 * How the block reader (`cluster-blocks.ts`) treats each kind of caller. The limits of one purpose are independent of
 * the others, so a backup cannot use up the slots of downloads, nor the reverse.
 *
 * The size of a block is unknown before it is read, so the limits count blocks, each of which has at most 2 MiB.
 * `maxReads` and `readAhead` of all rows add up to 256 blocks, or 512 MiB. `docs/decisions/0080-one-block-reader.md`
 * has the same table.
 */

import type { ReadPurpose } from '@quorate/ports'

export interface ReadPolicy {
  /** Names the caller in the log, as in "a backup continues without the blocks of a peer that does not send them". */
  readonly caller: string
  /** How many reads for this purpose may run at a time. Further reads are refused with `too-many-streams`. */
  readonly maxReads: number
  /** Each read may load one block from this peer's disk. Together, they may load this many more ahead of time. */
  readonly readAhead: number
  /** Whether a member that is down or fails is asked again for 30 seconds before its blocks count as missing. */
  readonly waitsForDownMembers: boolean
  /**
   * A read fails with `ipfs-timeout` after this time without an answer for any of its CIDs.
   *
   * @default no limit, because the caller has a deadline for its whole operation or must not leave anything out
   */
  readonly stallTimeoutMs?: number
}

export const readPolicies: Readonly<Record<ReadPurpose, ReadPolicy>> = {
  download: { caller: 'a download', maxReads: 16, readAhead: 32, waitsForDownMembers: true, stallTimeoutMs: 5000 },
  walk: { caller: 'a walk through pins', maxReads: 16, readAhead: 32, waitsForDownMembers: true },
  backup: { caller: 'a backup', maxReads: 16, readAhead: 64, waitsForDownMembers: true },
  restore: { caller: 'a restore', maxReads: 8, readAhead: 8, waitsForDownMembers: true },
  takedown: { caller: 'a takedown', maxReads: 16, readAhead: 16, waitsForDownMembers: false },
  names: { caller: 'a check of names', maxReads: 16, readAhead: 16, waitsForDownMembers: true }
}
