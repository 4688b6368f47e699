/** How the block reader (`cluster-blocks.ts`) treats each kind of caller. */

import type { ReadPurpose } from '@quorate/ports'

export interface ReadPolicy {
  /** Names the caller in the log, as in "a backup continues without the blocks of a peer that does not send them". */
  readonly caller: string
  /** How many reads for this purpose may run at a time. Further reads are refused. */
  readonly maxReads: number
  /** Whether a member that is down or fails is asked again for some time before its blocks count as missing. */
  readonly waitsForDownMembers: boolean
}

export const readPolicies: Readonly<Record<ReadPurpose, ReadPolicy>> = {
  download: { caller: 'a download', maxReads: 12, waitsForDownMembers: true },
  walk: { caller: 'a walk through pins', maxReads: 16, waitsForDownMembers: true },
  backup: { caller: 'a backup', maxReads: 16, waitsForDownMembers: true },
  restore: { caller: 'a restore', maxReads: 8, waitsForDownMembers: true },
  takedown: { caller: 'a takedown', maxReads: 16, waitsForDownMembers: false },
  names: { caller: 'a check of names', maxReads: 16, waitsForDownMembers: true }
}
