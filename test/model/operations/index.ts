/** Every operation that sequences are drawn from. A feature that creates, changes, moves or removes content adds its own to one of these tables, and a line to `FEATURES`. */

import { untilExpired } from '../expiry.ts'
import type { Args } from '../script.ts'
import { backupOperations } from './backups.ts'
import { datacenterOperations } from './datacenters.ts'
import { faultOperations } from './faults.ts'
import { nameOperations } from './names.ts'
import { offlineOperations } from './offline.ts'
import type { Operations } from './operation.ts'
import { overlapOperations } from './overlaps.ts'
import { ownerReplaceOperations } from './owner-replace.ts'
import { ownerOperations } from './owners.ts'
import { peerOperations } from './peers.ts'
import { pinOperations } from './pins.ts'
import { replaceOperations } from './replace.ts'
import { restoreOperations } from './restore.ts'
import { rollbackOperations } from './rollback.ts'
import { takedownOperations } from './takedown.ts'
import { treeOperations } from './trees.ts'
import { undoOperations } from './undo.ts'

export const OPERATIONS: Operations = {
  ...pinOperations,
  ...replaceOperations,
  ...overlapOperations,
  ...datacenterOperations,
  ...undoOperations,
  ...backupOperations,
  ...restoreOperations,
  ...nameOperations,
  ...ownerOperations,
  ...ownerReplaceOperations,
  ...takedownOperations,
  ...treeOperations,
  ...rollbackOperations,
  ...peerOperations,
  ...faultOperations,
  ...offlineOperations,
  'await-expiry': { run: (world) => untilExpired(world) }
}

export interface Feature {
  /** An operation that is listed twice is drawn twice as often. */
  readonly operations?: readonly string[]
  /** Options of any operation. A sequence without their feature rarely has them. */
  readonly options?: readonly string[]
  /** Whether its sequences also have the later versions of the item `a`. */
  readonly hasVersions?: boolean
  /** The items of its sequences, in place of the usual ones. One list is drawn. */
  readonly items?: readonly (readonly string[])[]
  /** How often a cluster with this setup gets the feature, relative to the others. @default 1 */
  readonly weight?: (setup: Args) => number
}

/** Every sequence has `add`, and most of these. */
export const BASICS: Feature = { operations: ['add', 'rm', 'gc'], options: ['copies', 'if-new'] }

/** Every second sequence also has this, and one of `TREE_FEATURES`. */
export const TREES: Feature = {
  operations: ['tree-write', 'tree-write', 'tree-cp', 'tree-mv', 'tree-rm', 'sync'],
  options: ['offset', 'keep']
}

/** About every seventh sequence also has this. */
export const TOGETHER: Feature = { operations: ['add-together', 'add-together', 'rm-small', 'tree-write-together'] }

export const TREE_FEATURES: readonly Feature[] = [
  { operations: ['snapshot', 'share', 'snapshot-rm', 'tree-unpin'], options: ['item'] },
  {
    operations: ['tree-copies', 'share', 'share', 'snapshot-rm'],
    options: ['item'],
    weight: ({ peers }) => (peers ? 2 : 0)
  },
  { operations: ['tree-rm', 'tree-keep', 'tree-restore', 'tree-restore', 'tree-purge'], options: ['item'] },
  {
    operations: ['sync', 'sync', 'tree-history', 'tree-history', 'tree-restore'],
    options: ['purge'],
    weight: (setup) => (setup['keep-removed'] ? 3 : 0)
  },
  { operations: ['backup', 'tree-rm', 'restore-backup'], options: ['item'] },
  { operations: ['add', 'erase', 'erase', 'snapshot'], options: ['item'] },
  { operations: ['tree-copies', 'tree-damage', 'tree-rollback'], options: ['checksum'] },
  { operations: ['tree-rm', 'tree-purge'], options: ['full', 'item'] },
  { operations: ['tree-copies', 'tree-rollback', 'tree-rollback'], options: ['tree-of'] },
  { operations: ['owner-set', 'tree-restore', 'tree-purge', 'tree-copies'], options: ['tree-of', 'quota', 'item'] }
]

/** Each sequence combines two or three of these, or at most one with trees. Those that can delete content have more weight, and so have those that need an expensive layout. */
export const FEATURES: Readonly<Record<string, Feature>> = {
  shards: { options: ['shard'], weight: ({ peers }) => (peers ? 4 : 8) },
  shardPins: { operations: ['touch-shard'], options: ['shard', 'rm', 'direct'] },
  uploads: { operations: ['add-no-pin', 'pin'], options: ['car', 'local', 'on', 'no-pin'] },
  pins: { operations: ['pin', 'pin', 'pin-import'], options: ['direct', 'merge'] },
  marks: { operations: ['pin'], options: ['mark'] },
  expiry: { operations: ['await-expiry', 'protect'], options: ['expire'], weight: () => 3 },
  protection: { operations: ['protect', 'unprotect'], options: ['protect'] },
  trash: {
    operations: ['rm', 'rm', 'restore', 'restore', 'pin'],
    options: ['direct'],
    weight: ({ peers }) => (peers ? 4 : 8)
  },
  repins: { operations: ['pin', 'rm'], options: ['direct'], weight: ({ peers }) => (peers ? 2 : 10) },
  purges: { operations: ['rm', 'restore', 'purge'], options: ['all'], weight: () => 2 },
  blocks: { operations: ['rm', 'block-rm', 'block-rm'], weight: () => 2 },
  versions: {
    operations: ['publish', 'publish', 'publish-both', 'rollback', 'name-rm'],
    options: ['by-cid'],
    weight: () => 8
  },
  owners: {
    operations: [
      'owner-add',
      'owner-pin',
      'owner-pin',
      'owner-unpin',
      'owner-unpin',
      'owner-restore',
      'owner-purge',
      'owner-expire',
      'owner-rm'
    ],
    options: ['direct', 'purge-trash'],
    weight: () => 5
  },
  quotas: {
    operations: [
      'owner-set',
      'owner-add',
      'owner-add',
      'owner-pin',
      'owner-pin-unfetchable',
      'owner-unpin',
      'owner-restore',
      'owner-purge'
    ],
    options: ['quota', 'max-pins', 'max-copies'],
    weight: () => 3
  },
  follows: { operations: ['follow', 'follow', 'unfollow'], options: ['late'], hasVersions: true },
  replaces: {
    operations: ['replace', 'replace', 'replace', 'supply', 'restore'],
    options: ['partly', 'chain'],
    hasVersions: true,
    weight: () => 8
  },
  updates: {
    operations: ['replace', 'replace', 'pin-update', 'pin-update', 'owner-add'],
    options: ['expire'],
    weight: () => 3
  },
  ownerReplaces: {
    operations: [
      'owner-add',
      'owner-replace',
      'owner-replace',
      'owner-unpin',
      'owner-restore',
      'owner-purge',
      'owner-rm'
    ],
    options: ['tight', 'late'],
    hasVersions: true,
    weight: () => 4
  },
  overlaps: {
    operations: ['add-slowly', 'add-slowly', 'add-no-pin', 'pin', 'rm', 'purge'],
    options: ['under-gc', 'on'],
    weight: () => 8
  },
  stalls: {
    operations: ['move-stalled', 'move-stalled', 'rm'],
    weight: ({ peers, client }) => (peers === '3' || client ? 20 : 0)
  },
  retirements: {
    operations: ['replace-peer', 'rm', 'restore'],
    weight: (setup) => (setup.peers === '3' && setup['quick-repin'] && !setup.clock && !setup.fixed ? 30 : 0)
  },
  renewals: { operations: ['renew-many'], weight: () => 4 },
  mirrors: {
    operations: ['mirror-stop', 'mirror-start', 'mirror-rule', 'mirror-pin', 'mirror-rm', 'mirror-gc'],
    options: ['gold'],
    weight: ({ mirror }) => (mirror ? 25 : 0)
  },
  outages: { operations: ['mirror-stop', 'rm'], weight: ({ mirror }) => (mirror ? 20 : 0) },
  protectedExpiry: {
    operations: ['protect', 'await-expiry'],
    options: ['expire', 'protect'],
    weight: ({ mirror }) => (mirror ? 10 : 1)
  },
  rebuilds: {
    operations: ['rebuild'],
    weight: ({ mirror, client, fixed }) => (mirror || client ? (fixed || mirror ? 25 : 8) : 0)
  },
  clocks: {
    operations: ['rm', 'restore', 'transfer', 'await-expiry'],
    options: ['expire'],
    weight: ({ clock }) => (clock ? 20 : 0)
  },
  parts: { operations: ['add-part', 'add-part', 'add-part'] },
  backups: { operations: ['backup', 'rm-all', 'restore-backup'], options: ['direct', 'age'], weight: () => 2 },
  pruning: {
    operations: ['pin-unfetchable', 'backup', 'backup', 'rm-all', 'prune', 'prune'],
    options: ['scheduled'],
    weight: () => 2
  },
  damagedBackups: {
    operations: ['backup', 'prune', 'restore-backup'],
    options: ['damage', 'remove', 'age'],
    weight: () => 2
  },
  disasters: {
    operations: ['publish', 'backup', 'lose-all', 'restore-backup'],
    options: ['names', 'scheduled'],
    weight: () => 2
  },
  moves: { operations: ['drain', 'undrain', 'rebalance'], weight: ({ peers }) => (peers ? 2 : 0) },
  members: { operations: ['rm', 'peers-rm', 'join'], weight: ({ peers }) => (peers ? 6 : 1) },
  lostFiles: {
    operations: ['rm', 'restart'],
    options: ['lose'],
    weight: ({ peers, 'keep-removed': keepsRemoved }) => (keepsRemoved && !peers ? 12 : 0)
  },
  crashes: { operations: ['restart', 'restart', 'stop', 'check-reports'], options: ['kill', 'lose'], weight: () => 4 },
  disks: {
    operations: ['restart', 'toggle-disk', 'gc'],
    options: ['lose', 'unmount'],
    weight: ({ disks }) => (disks ? 4 : 0)
  },
  space: { operations: ['drain-disk', 'auto-gc'], weight: ({ disks }) => (disks ? 1 : 0) },
  newNode: {
    operations: ['lose-folder', 'auto-gc', 'auto-gc', 'collect-unknown'],
    weight: ({ disks, peers }) => (disks ? { 1: 12, 2: 0, 3: 4 }[Number(peers ?? 1)]! : 0)
  },
  damage: { operations: ['damage', 'damage', 'pin', 'pin'], options: ['on'], weight: ({ peers }) => (peers ? 8 : 1) },
  losses: { operations: ['replace-disk', 'lose-folder', 'check-reports'] },
  fullStores: { operations: ['rm', 'purge'], options: ['full'], weight: ({ disks }) => (disks ? 3 : 0) },
  imports: {
    operations: ['state-import', 'state-import', 'publish', 'restore'],
    options: ['kill'],
    weight: ({ peers, mirror, clock }) => (mirror || clock ? 0 : peers === '3' ? 30 : 5)
  },
  recoveries: {
    operations: ['recover', 'rm', 'restore'],
    options: ['lose'],
    weight: ({ peers, mirror, clock, storing }) => (mirror || clock || storing ? 0 : peers ? 10 : 2)
  },
  storing: {
    operations: ['restart-storing', 'pin', 'drain', 'undrain'],
    options: ['lose', 'on'],
    weight: ({ storing }) => (storing ? 40 : 0)
  },
  largeDags: {
    operations: ['replace', 'pin-update', 'rm', 'tree-cp', 'tree-write'],
    options: ['offset'],
    items: [
      ['a:fine', 'ab:fine'],
      ['wide', 'wide2']
    ],
    weight: () => 2
  },
  takedowns: { operations: ['deny', 'erase', 'erase', 'stop'], options: ['interrupt', 'again'], weight: () => 5 }
}
