/**
 * The leader's list of *strays*: content that was stored for a change of an owner's tree, and that no version of the
 * tree may lead to. Examples are the data of a write that was merged into existing chunks, a file that the same batch
 * has overwritten, a refused version, and the copy on a peer that is no holder (decision 0088).
 *
 * The leader does not work out which blocks these are. It lists the roots of everything that changes have brought, and
 * counts by how much that exceeds the growth of the tree. `sweeper.ts` then has the members delete whatever no pin
 * needs below those roots.
 */

import { Backoff } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { StoredOwner } from '../../state/owners/stored-owner.ts'
import { isBehind, LEFTOVER_WAIT_MS } from './room.ts'

/** A younger stray is not deleted, because its upload may still protect its blocks. */
const YOUNG_MS = 1000
/** All strays are deleted once the oldest has this age, or once there are `MANY_ROOTS`. */
const OLD_MS = 3_600_000
const MANY_ROOTS = 2000
/** An owner with more roots has to wait. Beyond `MAX_ROOTS` in all, the oldest are left to the garbage collection. */
const MAX_OWN_ROOTS = 20_000
const MAX_ROOTS = 200_000
/** An owner also has to wait while its strays exceed both this size and half of its quota. */
const MANY_BYTES = 16e6

export interface Stray {
  readonly owner: string
  readonly cid: CidString
  readonly bytes: number
  readonly atMs: number
}

export class Strays {
  readonly #ownerOf: (name: string) => Pick<StoredOwner, 'quotaBytes' | 'leftoverBytes'> | undefined
  /** Oldest first. */
  readonly #all = new Set<Stray>()
  readonly #sums = new Map<string, { readonly bytes: number; readonly count: number }>()

  constructor(ownerOf: (name: string) => Pick<StoredOwner, 'quotaBytes' | 'leftoverBytes'> | undefined) {
    this.#ownerOf = ownerOf
  }

  /** @param bytes - an upper bound on the size of the unneeded blocks below all of the roots */
  add(owner: string, roots: readonly CidString[], bytes: number): void {
    for (const cid of roots) {
      const stray = { owner, cid, bytes: Math.ceil(Math.max(0, bytes) / roots.length), atMs: performance.now() }
      this.#all.add(stray)
      this.#count(stray, 1)
    }
    this.remove([...this.#all.values().take(Math.max(0, this.#all.size - MAX_ROOTS))])
  }

  /** Returns at most `count` strays that the members should delete now. They stay listed until `remove`. */
  due(count: number): Stray[] {
    const [nowMs, [oldest]] = [performance.now(), this.#all]
    const areAllDue = this.#all.size >= MANY_ROOTS || nowMs - (oldest?.atMs ?? nowMs) > OLD_MS
    const isDue = ({ owner, atMs }: Stray): boolean => {
      const quotaBytes = this.#ownerOf(owner)?.quotaBytes
      const isMuch = quotaBytes === undefined || this.#sums.get(owner)!.bytes > (quotaBytes || Infinity) / 2
      return nowMs - atMs > YOUNG_MS && (areAllDue || isMuch)
    }
    return [...this.#all.values().filter(isDue).take(count)]
  }

  remove(strays: readonly Stray[]): void {
    for (const stray of strays) if (this.#all.delete(stray)) this.#count(stray, -1)
  }

  /** Waits for a limited time while the members are behind with deleting the owner's strays or leftovers. */
  async whenSwept(owner: string, signal: AbortSignal): Promise<void> {
    const mustWait = (): boolean => {
      const { quotaBytes = 0, leftoverBytes = 0 } = this.#ownerOf(owner) ?? {}
      const { bytes = 0, count = 0 } = this.#sums.get(owner) ?? {}
      const isMuch = bytes > Math.max((quotaBytes || Infinity) / 2, MANY_BYTES)
      return isMuch || count > MAX_OWN_ROOTS || isBehind(quotaBytes, Math.max(bytes, leftoverBytes))
    }
    const [endMs, backoff] = [performance.now() + LEFTOVER_WAIT_MS, new Backoff(50, 250)]
    while (mustWait() && performance.now() < endMs && (await backoff.wait(signal)));
  }

  #count({ owner, bytes }: Stray, sign: 1 | -1): void {
    const before = this.#sums.get(owner) ?? { bytes: 0, count: 0 }
    if (before.count + sign === 0) this.#sums.delete(owner)
    else this.#sums.set(owner, { bytes: before.bytes + sign * bytes, count: before.count + sign })
  }
}
