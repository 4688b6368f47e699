/**
 * Remembers which pin has replaced which in a mirrored datacenter, so that the mirror keeps its copy of an old version
 * until it has the new one (decision 0071). While the mirror follows events, the unpin event names the successor. A
 * full comparison sees no events, and infers the successor from the pins that it finds.
 */

import { BoundedMap } from '@quorate/base'
import type { CidString, Pin, PinClaims } from '@quorate/client/api'
import { isUnnamed } from '@quorate/rules'

/**
 * Maximum number of remembered successors. Beyond it the oldest entries are evicted, and their copies are removed
 * without waiting.
 */
export const MAX_SUCCESSORS = 100_000
/** Pins with longer names are not remembered by name. */
const MAX_NAME_LENGTH = 256

export class Successors {
  readonly #byCid = new BoundedMap<CidString, CidString>(MAX_SUCCESSORS)
  /** The pins that the running comparison has found to be new, by name. */
  readonly #byName = new BoundedMap<string, CidString>(MAX_SUCCESSORS)

  noteRemoved(cid: CidString, successor: CidString | undefined): void {
    if (successor !== undefined) this.#byCid.set(cid, successor)
  }

  /** Records that a pin is the successor of the CID in its `pinUpdate`. */
  notePinned({ cid, pinUpdate }: Pin): void {
    if (pinUpdate !== undefined) this.#byCid.set(pinUpdate, cid)
  }

  /**
   * Records a pin that a comparison has found. A new pin is also remembered by name, because all versions of a site or
   * a follow have the same name.
   */
  noteCompared(pin: Pin, isNew: boolean): void {
    const { cid, name } = pin
    this.notePinned(pin)
    if (isNew && !isUnnamed(pin) && name.length <= MAX_NAME_LENGTH) this.#byName.set(name, cid)
  }

  /**
   * Records the claims on a new pin without a name, as an owner's pin is. If it is a version of a site or a follow, or
   * replaces a pin that the mirror has never seen, it is the successor of the copies without a name that have no other.
   */
  noteClaims({ cid, claims }: PinClaims, removed: ReadonlySet<CidString>): void {
    for (const { holder, pin } of claims) {
      this.notePinned({ ...pin, cid })
      if (holder === 'owner-series' || (pin.pinUpdate && !removed.has(pin.pinUpdate))) this.#byName.set('', cid)
    }
  }

  endComparison(): void {
    this.#byName.clear()
  }

  /** Walks the chain of a copy's successors, and returns the first one for which `isWanted` resolves to true. */
  async find({ cid, name }: Pin, isWanted: (cid: CidString) => Promise<boolean>): Promise<CidString | undefined> {
    const chain = new Set([cid])
    // Iterating a Set also visits the entries that are added during the loop, so this follows the whole chain.
    for (const one of chain) chain.add(this.#byCid.get(one) ?? one)
    chain.add(this.#byName.get(isUnnamed({ name }) ? '' : name) ?? cid).delete(cid)
    for (const successor of chain) if (await isWanted(successor)) return successor
    return undefined
  }
}
