/** Limits the disk space that the changes of an owner's tree take beside its quota. Used by the leader's queue. */

import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError, type CidString, errorCodes } from '@quorate/client/api'
import { EMPTY_ROOT, type StoredTree, type TreeRoots, totalBytesOf } from '../../state/trees/stored-tree.ts'
import type { Hooks } from '../feature.ts'
import { broughtBy, type Change } from './change.ts'

/**
 * A removal can make a tree larger: it may copy a folder that was linked twice, and it adds to the removed files. So
 * that an owner cannot fill the disks in this way, its removals may exceed the quota only by another quota, within
 * these limits.
 */
const GROWTH_BY_REMOVALS = { least: 8e6, most: 256e6 } as const

/**
 * A removed file needs a folder of its own. So that a removal at a full quota can be undone, the default history may
 * exceed the quota by this share of it, within these limits, until the next write to the tree.
 */
const SLACK_OF_REMOVALS = { share: 0.01, least: 64e3, most: 8e6 } as const

export const onlyRemoves = ({ edits = [], removed = [], copies }: Change): boolean =>
  copies === undefined && [...edits, ...removed].every(({ op }) => op === 'rm')

export type TreeSizes = Pick<StoredTree, 'bytes' | 'past'>

/**
 * Splits the size of a version into what counts for the quota, and the default history.
 *
 * @param measured - the sizes of its roots
 */
export function sizesOf(
  { root, outer, hasSoft, firmBytes }: TreeRoots & { readonly hasSoft: boolean; readonly firmBytes: number },
  measured: readonly number[],
  recordsPast: boolean
): TreeSizes {
  const totalBytes = measured.at(-1)!
  if (outer === undefined || !recordsPast) return { bytes: totalBytes }
  const removedBytes = Math.max(0, totalBytes - (root === EMPTY_ROOT ? 0 : measured[0]!))
  const softBytes = hasSoft ? Math.max(0, removedBytes - firmBytes) : 0
  return { bytes: totalBytes - softBytes, past: { removedBytes, softBytes } }
}

export interface TreeSpaceComponents extends NonNullable<Hooks['strays']> {
  /** Returns 0 if the tree has no quota. */
  readonly quotaOf: (tree: string) => number
  /** Returns what an owner uses beside its tree. */
  readonly bytesBeside: (owner: string) => number
  /** The same without uploads, which may still be refused or cancelled. It may read all records of the owner. */
  readonly lastingBytesBeside: (owner: string, signal: AbortSignal) => Promise<number>
  /** Returns what an owner's claim on a CID counts for its quota. */
  readonly claimedBytes: (owner: string, cid: CidString) => Promise<number>
  /** Throws if an owner that is beyond its quota would stay so after adding this much. */
  readonly refuseExcess: (owner: string, addedBytes: number) => void
}

export class TreeSpace {
  readonly #parts: TreeSpaceComponents
  /** By how much each owner's tree has grown through removals since it last fitted its quota. */
  readonly #grown = new Map<string, number>()

  constructor(components: TreeSpaceComponents) {
    this.#parts = components
  }

  whenSwept(tree: string, signal: AbortSignal): Promise<void> {
    return this.#parts.whenSwept(tree, signal)
  }

  /** Whether the changes may give the tree this size without regard to the quota. */
  isUnlimited(tree: StoredTree, changes: readonly Change[], bytes: number): boolean {
    const { least, most } = GROWTH_BY_REMOVALS
    const allowed = Math.min(most, Math.max(least, this.#parts.quotaOf(tree.id)))
    const mayRemove = bytes <= tree.bytes || this.#grownBy(tree, bytes) <= allowed
    return changes.every((change) => change.isRewrite || (mayRemove && onlyRemoves(change)))
  }

  /** Returns by how much the default history must give way, so that the version of these changes fits the quota. */
  async excessOf(tree: StoredTree, changes: readonly Change[], sizes: TreeSizes, signal: AbortSignal): Promise<number> {
    const { quotaOf, bytesBeside, lastingBytesBeside } = this.#parts
    const quota = quotaOf(tree.id)
    if (quota === 0 || sizes.past === undefined) return 0
    const { share, least, most } = SLACK_OF_REMOVALS
    // A restore must not push out the files that are to be restored next.
    const isWrite = !changes.every((change) => onlyRemoves(change) || change.removed?.length)
    const roomBytes = quota + (isWrite ? 0 : Math.min(most, Math.max(least, Math.floor(quota * share))))
    const totalBytes = totalBytesOf(sizes)
    if (totalBytes + bytesBeside(tree.id) <= roomBytes) return 0
    const excess = totalBytes + (await lastingBytesBeside(tree.id, signal)) - roomBytes
    const isHopeless = excess > sizes.past.removedBytes && totalBytes - sizes.past.removedBytes > tree.bytes
    return isHopeless && !this.isUnlimited(tree, changes, sizes.bytes) ? 0 : Math.max(0, excess)
  }

  /** Refuses a version before it is stored, if its new blocks alone exceed the quota. */
  refuseOversized(tree: StoredTree, changes: readonly Change[], builtBytes: number): void {
    const quota = this.#parts.quotaOf(tree.id)
    if (quota === 0 || builtBytes <= Math.max(quota, tree.bytes) || this.isUnlimited(tree, changes, builtBytes)) return
    const sizes = `has a quota of ${formatBytes(quota, 'si')}, and this change needs ${formatBytes(builtBytes, 'si')}`
    throw new ApiError('over-quota', `${errorCodes['over-quota'].message}: the owner ${tree.id} ${sizes}`)
  }

  /** Refuses growth that does not fit the quota, although its parts have been accepted (`owners/allowance.ts`). */
  async refuseGrowth(tree: StoredTree, changes: readonly Change[], bytes: number): Promise<void> {
    if (tree.id === '' || bytes <= tree.bytes || this.isUnlimited(tree, changes, bytes)) return
    const releases = [...new Set(changes.flatMap(({ releases = [] }) => releases))]
    this.#parts.refuseExcess(tree.id, bytes - tree.bytes - (await this.broughtBytes(tree, [{ releases }])))
  }

  /** Returns the size of the content that was stored for the changes. Call it before their temporary claims end. */
  async broughtBytes({ id }: StoredTree, changes: readonly Change[]): Promise<number> {
    const claims = id === '' ? [] : changes.flatMap(({ releases = [] }) => releases)
    const claimed = await Promise.all(claims.map((cid) => this.#parts.claimedBytes(id, cid)))
    return [...claimed, ...changes.map(({ arrivedBytes = 0 }) => arrivedBytes)].reduce((sum, one) => sum + one, 0)
  }

  /** Notes a switch to a version of `sizes`, for which `storedBytes` were brought or built. */
  noteSwitch(before: StoredTree, changes: readonly Change[], sizes: TreeSizes, storedBytes: number): void {
    const { bytes } = sizes
    if (before.id === '' || changes.every(({ isRewrite }) => isRewrite)) return
    const grown = this.#grownBy(before, bytes)
    // Only growth is checked against the quota, so any other change says nothing about whether the tree fits.
    if (grown === 0 || (bytes > before.bytes && !this.isUnlimited(before, changes, bytes)))
      this.#grown.delete(before.id)
    else this.#grown.set(before.id, grown)
    // A peer that is no holder has fetched folders of the old version, but not the outer root that leads to them.
    const fetched = before.current?.outer === undefined ? [] : [before.current.root]
    const addedBytes = totalBytesOf(sizes) - totalBytesOf(before)
    this.noteUnused(before.id, [...fetched, ...changes.flatMap(rootsOfChange)], storedBytes - addedBytes)
  }

  noteUnused(tree: string, roots: readonly CidString[], bytes: number): void {
    if (tree !== '') this.#parts.add(tree, roots, bytes)
  }

  #grownBy(tree: StoredTree, bytes: number): number {
    return Math.max(0, (this.#grown.get(tree.id) ?? 0) + bytes - tree.bytes)
  }
}

/** Returns the roots of the content that an owner has brought for a change. */
export const rootsOfChange = ({ edits, releases = [], isRewrite }: Change): CidString[] =>
  isRewrite ? [] : [...broughtBy(edits), ...releases]
