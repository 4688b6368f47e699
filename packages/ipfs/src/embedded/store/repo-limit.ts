/**
 * Limits the size of the repository by `storage_max` and by the space on the disk. The embedder's own data is usually on the
 * same disk. On a full disk the embedder stops working, and then even the pins that fill it cannot be removed. Used by `block-writer.ts`.
 */

import type { DiskSpace } from '@quorate/base/disk'

export { type DiskSpace, spaceOf } from '@quorate/base/disk'

/** The repository leaves this much of the disk free. That is more than the embedder needs to accept writes (`disk-reserve.ts` of `@quorate/base`). */
const FREE_BYTES = 256 * 1024 * 1024
/** On a small disk it leaves this part free. */
const FREE_PART = 0.25
/** The space on the disk is read again after this time. */
const READ_INTERVAL_MS = 1_000

/** How many more bytes the repository may put on a disk. Negative if the disk is too full. */
export function spareBytes(space: DiskSpace | undefined): number {
  if (space === undefined) return Number.POSITIVE_INFINITY
  return Math.floor(space.freeBytes - Math.min(FREE_BYTES, space.totalBytes * FREE_PART))
}

interface ListedDisks {
  /** Replaces the other limits, unless it is undefined. */
  readonly limitBytes: number | undefined
}

export class RepoLimit {
  readonly #storageMaxBytes: number
  readonly #readSpace: () => DiskSpace | undefined
  readonly #disks: ListedDisks | undefined
  #bytes = 0
  #readAtMs = Number.NEGATIVE_INFINITY

  /**
   * @param storageMaxBytes - 0: only the disk limits the repository
   * @param readSpace - returns undefined if the space is not known: then only `storage_max` limits the repository
   */
  constructor(storageMaxBytes: number, readSpace: () => DiskSpace | undefined, disks?: ListedDisks) {
    this.#disks = disks
    this.#storageMaxBytes = storageMaxBytes || Number.POSITIVE_INFINITY
    this.#readSpace = readSpace
  }

  /** What has set the last result of `bytes`. */
  get reason(): string {
    if (this.#disks?.limitBytes !== undefined) return 'the disks that are in use are full'
    return this.#bytes === this.#storageMaxBytes ? 'storage_max' : 'the disk is nearly full'
  }

  /** The number of bytes that the repository may have, if it has `usedBytes` now. */
  bytes(usedBytes: number): number {
    const listed = this.#disks?.limitBytes
    if (listed !== undefined) return listed
    const nowMs = performance.now()
    // Blocks that are stored in the meantime do not change the result, because they use what was free.
    if (nowMs - this.#readAtMs >= READ_INTERVAL_MS) {
      this.#bytes = Math.min(this.#storageMaxBytes, usedBytes + Math.max(0, spareBytes(this.#readSpace())))
      this.#readAtMs = nowMs
    }
    return this.#bytes
  }
}
