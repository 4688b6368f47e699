/**
 * Limits the size of the repository by `storage_max` and by the free disk space. The embedder (the program that embeds
 * the node) usually keeps its own data on the same disk. If that disk filled up, the embedder would stop working, and
 * could not even remove the pins that fill it. Used by `block-writer.ts`.
 */

import type { DiskSpace } from '@quorate/base/disk'

/**
 * The repository leaves this much of the disk free. That is more than the embedder needs to keep accepting writes
 * (`disk-reserve.ts` in `@quorate/base`).
 */
const FREE_BYTES = 256 * 1024 * 1024
/** On a small disk, the repository leaves this fraction of the disk free instead of `FREE_BYTES`. */
const FREE_PART = 0.25
/** The free disk space is read at most this often. */
const READ_INTERVAL_MS = 1_000

/** Returns how many more bytes the repository may store on a disk. Negative if the disk is already too full. */
export function spareBytes(space: DiskSpace | undefined): number {
  if (space === undefined) return Number.POSITIVE_INFINITY
  return Math.floor(space.freeBytes - Math.min(FREE_BYTES, space.totalBytes * FREE_PART))
}

interface ListedDisks {
  /** The limit that results from the configured disks. If it is defined, it replaces all other limits. */
  readonly limitBytes: number | undefined
}

export class RepoLimit {
  readonly #storageMaxBytes: number
  readonly #readSpace: () => DiskSpace | undefined
  readonly #disks: ListedDisks | undefined
  #bytes = 0
  /** See `RepoStat.deficitBytes`. It belongs to the last result of `bytes`. */
  deficitBytes = 0
  #readAtMs = Number.NEGATIVE_INFINITY

  /**
   * @param storageMaxBytes - the configured `storage_max`. With 0, only the disk limits the repository.
   * @param readSpace - returns the space on the disk. If it returns undefined, only `storage_max` limits the
   *   repository.
   */
  constructor(storageMaxBytes: number, readSpace: () => DiskSpace | undefined, disks?: ListedDisks) {
    this.#disks = disks
    this.#storageMaxBytes = storageMaxBytes || Number.POSITIVE_INFINITY
    this.#readSpace = readSpace
  }

  /** Names the limit that determined the last result of `bytes`, for error messages. */
  get reason(): string {
    if (this.#disks?.limitBytes !== undefined) return 'the disks that are in use are full'
    return this.#bytes === this.#storageMaxBytes ? 'storage_max' : 'the disk is nearly full'
  }

  /** Returns the maximum size of the repository, given that it currently uses `usedBytes`. */
  bytes(usedBytes: number): number {
    const listed = this.#disks?.limitBytes
    if (listed !== undefined) return listed
    const nowMs = performance.now()
    // The limit can be cached, because storing blocks does not change it: the used space grows by as much as the free
    // space shrinks.
    if (nowMs - this.#readAtMs >= READ_INTERVAL_MS) {
      const spare = spareBytes(this.#readSpace())
      this.#bytes = Math.min(this.#storageMaxBytes, usedBytes + Math.max(0, spare))
      this.deficitBytes = Math.max(0, this.#bytes - (usedBytes + spare))
      this.#readAtMs = nowMs
    }
    return this.#bytes
  }
}
