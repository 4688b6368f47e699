/** Every operation that sequences are drawn from. A feature that creates, changes, moves or removes content adds its own to one of these tables, and a line to `FEATURES`. */

import { untilExpired } from '../expiry.ts'
import { faultOperations } from './faults.ts'
import { nameOperations } from './names.ts'
import type { Operations } from './operation.ts'
import { peerOperations } from './peers.ts'
import { pinOperations } from './pins.ts'
import { undoOperations } from './undo.ts'

export const OPERATIONS: Operations = {
  ...pinOperations,
  ...undoOperations,
  ...nameOperations,
  ...peerOperations,
  ...faultOperations,
  'await-expiry': { run: (world) => untilExpired(world) }
}

export interface Feature {
  readonly operations?: readonly string[]
  /** Options of any operation. A sequence without their feature rarely has them. */
  readonly options?: readonly string[]
  /** An option of the cluster. */
  readonly needs?: string
  /** @default 1 */
  readonly weight?: number
}

/** Every sequence has `add`, and most of these. */
export const BASICS: Feature = { operations: ['rm', 'gc'], options: ['copies'] }

/** Each sequence combines two to four of these. */
export const FEATURES: Readonly<Record<string, Feature>> = {
  shards: { options: ['shard'], weight: 4 },
  shardPins: { operations: ['touch-shard'], options: ['shard', 'rm', 'direct'] },
  uploads: { operations: ['add-no-pin', 'pin'], options: ['car', 'local', 'on'] },
  pins: { operations: ['pin', 'pin-update', 'pin-import'], options: ['direct', 'merge'] },
  marks: { operations: ['pin'], options: ['mark'] },
  expiry: { operations: ['await-expiry', 'protect'], options: ['expire'], weight: 2 },
  protection: { operations: ['protect', 'unprotect'], options: ['protect'] },
  trash: { operations: ['rm', 'restore', 'restore', 'purge'], options: ['all'], weight: 3 },
  versions: { operations: ['publish', 'publish', 'rollback', 'name-rm'], options: ['by-cid'] },
  follows: { operations: ['follow', 'unfollow'] },
  parts: { operations: ['add-part', 'add-part', 'add-part'] },
  backups: { operations: ['backup', 'restore-backup'] },
  moves: { operations: ['drain', 'undrain', 'rebalance'], needs: 'peers' },
  members: { operations: ['peers-rm', 'join'], needs: 'peers', weight: 2 },
  crashes: { operations: ['restart', 'stop', 'check-reports'], options: ['kill', 'lose'] },
  disks: {
    operations: ['restart', 'toggle-disk', 'drain-disk'],
    options: ['lose', 'unmount'],
    needs: 'disks',
    weight: 2
  },
  newNode: { operations: ['lose-folder', 'auto-gc', 'collect-unknown'], needs: 'disks', weight: 2 },
  damage: { operations: ['damage', 'pin'], options: ['on'], weight: 3 },
  losses: { operations: ['replace-disk', 'lose-folder', 'check-reports'] }
}
