/** Every operation that sequences are drawn from. A feature that creates, changes, moves or removes content adds its own to one of these tables, and a line to `FEATURES`. */

import { untilExpired } from '../expiry.ts'
import { judge } from '../judge.ts'
import type { Args } from '../script.ts'
import { backupOperations } from './backups.ts'
import { datacenterOperations } from './datacenters.ts'
import { faultOperations } from './faults.ts'
import { linkOperations } from './links.ts'
import { nameOperations } from './names.ts'
import { offlineOperations } from './offline.ts'
import type { Operations } from './operation.ts'
import { overlapOperations } from './overlaps.ts'
import { ownerReplaceOperations } from './owner-replace.ts'
import { ownerOperations } from './owners.ts'
import { peerOperations } from './peers.ts'
import { pinOperations } from './pins.ts'
import { recoverOperations } from './recover.ts'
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
  ...recoverOperations,
  ...linkOperations,
  'await-expiry': { run: (world) => untilExpired(world) },
  /** Ends the faults and judges the cluster, because few operations apply while a peer is down or harmed. */
  mend: {
    async run(world) {
      if (world.cluster.isWhole && world.harmed.size === 0) return false
      await judge(world)
      return true
    }
  }
}

export interface Feature {
  /** A round begins with these in their order, so each one should make the next apply. */
  readonly operations?: readonly string[]
  /** Options of any operation. A sequence without their feature rarely has them. */
  readonly options?: readonly string[]
  /** Whether its round begins with a tree, and goes on changing it. */
  readonly hasTrees?: boolean
  /** Whether its sequences also have the later versions of the item `a`. */
  readonly hasVersions?: boolean
  /** The items of its sequences, in place of the usual ones. One list is drawn. */
  readonly items?: readonly (readonly string[])[]
  /** How often a cluster with this setup gets the feature, relative to the others. @default 1 */
  readonly weight?: (setup: Args) => number
}

/** Every round has some of these. */
export const BASICS: Feature = { operations: ['add', 'add', 'rm', 'gc'], options: ['copies', 'if-new'] }

/** A round of a feature with `hasTrees` has some of these. */
export const TREES: Feature = {
  operations: ['tree-write', 'tree-cp', 'tree-mv', 'tree-rm', 'sync'],
  options: ['offset', 'keep', 'refused']
}

const TREE_FEATURES: Readonly<Record<string, Feature>> = {
  snapshots: { operations: ['snapshot', 'share', 'tree-rm', 'tree-unpin', 'snapshot-rm'], options: ['item'] },
  shares: {
    operations: ['tree-copies', 'share', 'share', 'snapshot-rm'],
    options: ['item'],
    weight: ({ peers }) => (peers ? 2 : 0)
  },
  removedFiles: {
    operations: ['tree-keep', 'tree-restore', 'tree-write', 'tree-rm', 'tree-restore', 'tree-purge'],
    options: ['item'],
    weight: () => 2
  },
  histories: {
    operations: ['sync', 'sync', 'tree-history', 'tree-history', 'tree-restore'],
    options: ['purge'],
    weight: (setup) => (setup['keep-removed'] ? 3 : 0)
  },
  treeBackups: { operations: ['backup', 'tree-rm', 'restore-backup'], options: ['item'], weight: () => 2 },
  treeErasures: { operations: ['add', 'tree-cp', 'snapshot', 'erase'], options: ['item'], weight: () => 2 },
  treeDamage: { operations: ['tree-copies', 'tree-damage', 'tree-write', 'sync'], options: ['checksum'] },
  fullTrees: { operations: ['tree-rm', 'tree-purge'], options: ['full', 'item'] },
  rollbacks: {
    operations: ['tree-rollback', 'tree-copies'],
    options: ['purge'],
    weight: ({ peers, client }) => (peers === '3' ? 9 : client ? 5 : 0)
  },
  ownersTrees: {
    operations: ['owner-set', 'tree-write', 'tree-rm', 'tree-restore', 'tree-copies', 'tree-rollback', 'tree-purge'],
    options: ['tree-of', 'quota', 'item'],
    weight: () => 2
  },
  sharedBlocks: {
    operations: [
      'sync',
      'tree-cp',
      'rm',
      'gc',
      'pin',
      'owner-pin',
      'add',
      'rm',
      'owner-unpin',
      'gc',
      'restore',
      'owner-restore'
    ],
    options: ['item', 'as'],
    weight: () => 4
  },
  publicTrees: {
    operations: [
      'sync',
      'snapshot-folder',
      'tree-public',
      'tree-write',
      'snapshot',
      'tree-public',
      'snapshot-rm',
      'gc'
    ],
    options: ['item', 'as'],
    weight: () => 3
  },
  together: { operations: ['add-together', 'tree-write-together', 'rm-small', 'add-together'], weight: () => 2 }
}

/** The weights follow the amount of code that can delete content. Those that need a rare layout have more. */
export const FEATURES: Readonly<Record<string, Feature>> = {
  ...Object.fromEntries(Object.entries(TREE_FEATURES).map(([name, it]) => [name, { ...it, hasTrees: true }])),
  shards: { options: ['shard'], weight: ({ peers }) => (peers ? 2 : 3) },
  shardPins: { operations: ['touch-shard'], options: ['shard', 'rm', 'direct'] },
  uploads: { operations: ['add-no-pin', 'pin'], options: ['car', 'local', 'on', 'no-pin'] },
  partedUploads: {
    operations: ['add-cancelled', 'add', 'add'],
    options: ['parted', 'on', 'under-gc'],
    weight: () => 2
  },
  pins: { operations: ['pin', 'pin', 'pin-import', 'pin-merge'], options: ['direct', 'merge'] },
  marks: { operations: ['pin', 'pin-import'], options: ['mark', 'merge'] },
  expiry: {
    operations: ['protect', 'add', 'pin-import', 'await-expiry'],
    options: ['expire', 'merge'],
    weight: () => 2
  },
  protection: { operations: ['protect', 'rm', 'unprotect', 'rm', 'protect'], options: ['protect'] },
  trash: {
    operations: ['rm', 'restore', 'rm', 'pin', 'restore'],
    options: ['direct'],
    weight: ({ peers }) => (peers ? 2 : 3)
  },
  privatePins: {
    operations: ['pin', 'gc', 'rm', 'restore', 'backup', 'rm-all', 'restore-backup', 'name-point'],
    options: ['as'],
    weight: () => 4
  },
  repins: { operations: ['pin', 'rm'], options: ['direct'], weight: ({ peers }) => (peers ? 1 : 3) },
  purges: { operations: ['rm', 'purge', 'restore'], options: ['all'], weight: () => 1 },
  blocks: { operations: ['rm', 'block-rm', 'block-rm'], weight: () => 1 },
  versions: {
    operations: ['publish', 'publish', 'publish-both', 'rollback', 'name-rm'],
    options: ['by-cid', 'dropped'],
    weight: () => 3
  },
  owners: {
    operations: [
      'owner-add',
      'owner-unpin',
      'owner-restore',
      'owner-pin',
      'owner-expire',
      'owner-pin',
      'owner-unpin',
      'owner-purge',
      'owner-rm'
    ],
    options: ['direct', 'purge-trash'],
    weight: () => 2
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
    weight: () => 2
  },
  follows: { operations: ['follow', 'follow', 'unfollow'], options: ['late'], hasVersions: true },
  replaces: {
    operations: ['replace', 'replace', 'replace', 'supply', 'restore'],
    options: ['partly', 'chain'],
    hasVersions: true,
    weight: () => 3
  },
  updates: {
    operations: ['replace', 'replace', 'pin-update', 'pin-update', 'owner-add'],
    options: ['expire'],
    weight: () => 2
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
    weight: () => 2
  },
  overlaps: {
    operations: ['add-slowly', 'add-slowly', 'add-no-pin', 'pin', 'rm', 'purge'],
    options: ['under-gc', 'on'],
    weight: () => 3
  },
  stalls: {
    operations: ['move-stalled', 'move-stalled', 'rm'],
    weight: ({ peers, client }) => (peers === '3' || client ? 4 : 0)
  },
  retirements: {
    operations: ['replace-peer', 'rm', 'restore'],
    weight: (setup) => (setup.peers === '3' && setup['quick-repin'] && !setup.clock && !setup.fixed ? 5 : 0)
  },
  renewals: { operations: ['renew-many'], weight: () => 2 },
  mirrors: {
    operations: ['mirror-stop', 'mirror-start', 'mirror-rule', 'mirror-pin', 'mirror-rm', 'mirror-gc'],
    options: ['gold'],
    weight: ({ mirror }) => (mirror ? 5 : 0)
  },
  outages: { operations: ['mirror-stop', 'rm'], weight: ({ mirror }) => (mirror ? 4 : 0) },
  protectedExpiry: {
    operations: ['protect', 'await-expiry'],
    options: ['expire', 'protect'],
    weight: ({ mirror }) => (mirror ? 3 : 1)
  },
  rebuilds: {
    operations: ['rebuild'],
    weight: ({ mirror, client, fixed }) => (mirror || client ? (fixed || mirror ? 5 : 3) : 0)
  },
  clocks: {
    operations: ['rm', 'restore', 'transfer', 'await-expiry'],
    options: ['expire'],
    weight: ({ clock }) => (clock ? 4 : 0)
  },
  parts: { operations: ['rm', 'add-part', 'add-part', 'gc', 'add-part', 'add-part'], weight: () => 2 },
  backups: { operations: ['backup', 'rm-all', 'restore-backup'], options: ['direct', 'age'], weight: () => 2 },
  pruning: {
    operations: ['pin-unfetchable', 'backup', 'backup', 'rm-all', 'prune', 'prune'],
    options: ['scheduled'],
    weight: () => 1
  },
  damagedBackups: {
    operations: ['backup', 'prune', 'restore-backup'],
    options: ['damage', 'remove', 'age'],
    weight: () => 1
  },
  disasters: {
    operations: ['publish', 'follow', 'backup', 'lose-all', 'restore-backup'],
    options: ['names', 'scheduled'],
    weight: () => 3
  },
  moves: {
    operations: ['drain', 'undrain', 'rebalance', 'rm', 'drain', 'restore'],
    weight: ({ peers }) => (peers ? 2 : 0)
  },
  members: { operations: ['rm', 'peers-rm', 'join'], weight: ({ peers }) => (peers ? 2 : 1) },
  lostFiles: {
    operations: ['rm', 'restart'],
    options: ['lose'],
    weight: ({ peers, 'keep-removed': keepsRemoved }) => (keepsRemoved && !peers ? 3 : 0)
  },
  crashes: { operations: ['restart', 'restart', 'stop', 'check-reports'], options: ['kill', 'lose'], weight: () => 2 },
  disks: {
    operations: ['restart', 'toggle-disk', 'gc'],
    options: ['lose', 'unmount'],
    weight: ({ disks }) => (disks ? 2 : 0)
  },
  space: { operations: ['drain-disk', 'auto-gc'], weight: ({ disks }) => (disks ? 1 : 0) },
  newNode: {
    operations: ['lose-folder', 'auto-gc', 'auto-gc', 'collect-unknown'],
    weight: ({ disks, peers }) => (disks ? { 1: 3, 2: 0, 3: 2 }[Number(peers ?? 1)]! : 0)
  },
  damage: { operations: ['damage', 'damage', 'pin', 'pin'], options: ['on'], weight: ({ peers }) => (peers ? 3 : 1) },
  losses: { operations: ['replace-disk', 'lose-folder', 'check-reports'] },
  fullStores: { operations: ['rm', 'purge'], options: ['full'], weight: ({ disks }) => (disks ? 2 : 0) },
  imports: {
    operations: ['state-import', 'restore', 'publish'],
    options: ['kill'],
    weight: ({ peers, mirror, clock }) => (mirror || clock ? 0 : peers === '3' ? 5 : 2)
  },
  recoveries: {
    operations: ['recover', 'rm', 'restore'],
    options: ['lose', 'peer'],
    weight: ({ peers, mirror, clock }) => (mirror || clock ? 0 : peers ? 3 : 1)
  },
  storing: {
    operations: ['restart-storing', 'pin', 'drain', 'undrain'],
    options: ['lose', 'on'],
    weight: ({ storing }) => (storing ? 6 : 0)
  },
  largeDags: {
    operations: ['replace', 'pin-update', 'rm', 'tree-cp', 'tree-write'],
    options: ['offset'],
    items: [
      ['a:fine', 'ab:fine'],
      ['wide', 'wide2']
    ],
    weight: () => 1
  },
  takedowns: { operations: ['deny', 'erase', 'add', 'stop', 'erase'], options: ['interrupt', 'again'], weight: () => 3 }
}

/** What an operator does to a cluster that is in use. */
export interface Procedure {
  /** Its steps. The arguments that they do not name are drawn. */
  readonly script: string
  /** The share of the sequences with this setup that have it. */
  readonly rate: (setup: Args) => number
  /** Set if it adds peers, which would slow down the rounds after it. */
  readonly isLast?: boolean
}

/** A sequence has these between its rounds. They are so slow that a search would rarely reach them as features. */
export const PROCEDURES: readonly Procedure[] = [
  { script: 'mend; drain writer; undrain', rate: ({ peers }) => (peers === '3' ? 0.7 : peers ? 0.3 : 0) },
  { script: 'mend; tree-repair writer', rate: () => 0.1 },
  { script: 'mend; backup writer', rate: () => 0.1 },
  { script: 'mend; add; tree-cp; erase writer', rate: () => 0.1 },
  { script: 'mend; bad-link', rate: ({ peers, client, clock }) => (peers === '3' && !client && !clock ? 0.4 : 0) },
  { script: 'mend; peers-rm writer', rate: ({ peers, clock }) => (peers && !clock ? 0.2 : 0), isLast: true },
  {
    script: 'mend; await-expiry; recover-behind',
    rate: ({ mirror, clock }) => (mirror || clock ? 0 : 0.6),
    isLast: true
  }
]
