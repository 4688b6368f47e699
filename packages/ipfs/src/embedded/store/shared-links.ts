/**
 * Counts the links of a new version of a DAG, without reading the counts of the links that it shares with the previous
 * version. Used by `pin-fetcher.ts`.
 *
 * Most links of a changed folder are counted up for the new version, and down again for the old one. In a large table,
 * each of these counts is a read from a random place of the index. So this class reads the old version along the
 * changed path. A link that it finds there is known to be in the table, and is only noted in memory, where the two
 * steps cancel each other.
 */

import type { CID } from 'multiformats/cid'
import { packCid, unpackCid } from '../../dag/cids.ts'
import { isLeafCodec, packedLinksOf } from '../../dag/links.ts'
import { type BlockCounts, StaleTableError } from './block-counts.ts'

/** If more old nodes than this have no place in the new version so far, none of them is read. */
const MAX_CHANGED_NODES = 16
const MAX_LINKS = 32_768
/** Maximum size of the old nodes that are kept for `take`. */
const MAX_KEPT_BYTES = 4 * 1024 * 1024

export class SharedLinks {
  readonly #counts: BlockCounts
  readonly #read: (cid: CID) => Promise<Uint8Array | undefined>
  /** Links of the old version, encoded by `packCid`. Each has the number of times that it waits to be counted up. */
  readonly #known = new Map<string, number>()
  /** The old nodes that have not been read, and that no new node has linked to so far. */
  #changed: Set<string>
  readonly #kept = new Map<string, Uint8Array>()
  #keptBytes = 0

  /** @param read - reads a node of the old version. It returns undefined if the node is missing or has no links */
  constructor(counts: BlockCounts, oldRoot: CID, read: (cid: CID) => Promise<Uint8Array | undefined>) {
    this.#counts = counts
    this.#read = read
    this.#changed = new Set([packCid(oldRoot)])
  }

  /** Call this for each new node before its links are counted. It only saves time. */
  async before(cid: CID, bytes: Uint8Array): Promise<void> {
    if (isLeafCodec(cid) || this.#known.size >= MAX_LINKS) return
    const links = packedLinksOf(cid, bytes)
    if (links.length === 0) return
    if (this.#changed.size <= MAX_CHANGED_NODES) {
      const changed = this.#changed
      this.#changed = new Set()
      for (const packed of changed) {
        const old = unpackCid(packed)
        const oldBytes = isLeafCodec(old) || this.#known.size >= MAX_LINKS ? undefined : await this.#read(old)
        if (oldBytes === undefined) continue
        this.#keptBytes += oldBytes.length
        if (this.#keptBytes <= MAX_KEPT_BYTES) this.#kept.set(packed, oldBytes)
        for (const link of packedLinksOf(old, oldBytes)) {
          if (this.#known.has(link)) continue
          this.#known.set(link, 0)
          this.#changed.add(link)
        }
      }
    }
    for (const link of links) this.#changed.delete(link)
  }

  /** Returns an old node that has been read already. */
  take(cid: CID): Uint8Array | undefined {
    return this.#kept.get(packCid(cid))
  }

  /**
   * Counts a link in memory. If that returns false, the caller must count it in the table. All links must be counted up
   * before the first one is counted down.
   */
  count(link: string, step: 1 | -1): boolean {
    const waiting = this.#known.get(link)
    if (waiting === undefined || waiting + step < 0) return false
    this.#known.set(link, waiting + step)
    return true
  }

  /** Counts the links that nothing has cancelled. @throws {StaleTableError} if the table lacks one of their nodes */
  async finish(): Promise<void> {
    for (const [key, waiting] of this.#known) {
      for (let left = waiting; left > 0; left--) {
        if (this.#counts.isFull) await this.#counts.makeRoom()
        if (this.#counts.up(unpackCid(key))) throw new StaleTableError(`the table has no count for ${unpackCid(key)}`)
      }
    }
  }
}
