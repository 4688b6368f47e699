/**
 * What a mirror knows about replacements in the other datacenter, so that it keeps its copy of an old version until it has the new one
 * (decision 0071). The event that removes a pin names its successor. A comparison sees no events, and concludes the successor from the pins it finds.
 */

import { BoundedMap } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'

/** Beyond this, the earliest entries are forgotten, and their copies are removed without waiting. */
export const MAX_SUCCESSORS = 100_000
/** A longer name is not remembered. */
const MAX_NAME_LENGTH = 256

export class Successors {
  readonly #byCid = new BoundedMap<CidString, CidString>(MAX_SUCCESSORS)
  /** The pins that the running comparison has found to be new. */
  readonly #byName = new BoundedMap<string, CidString>(MAX_SUCCESSORS)

  noteRemoved(cid: CidString, successor: CidString | undefined): void {
    if (successor !== undefined) this.#byCid.set(cid, successor)
  }

  /** An updated pin names its source, also in releases whose events name no successor. */
  notePinned({ cid, pinUpdate }: Pin): void {
    if (pinUpdate !== undefined) this.#byCid.set(pinUpdate, cid)
  }

  /** The versions of a site or a follow have the same name. */
  noteCompared(pin: Pin, isNew: boolean): void {
    const { cid, name } = pin
    this.notePinned(pin)
    if (isNew && name !== '' && name.length <= MAX_NAME_LENGTH) this.#byName.set(name, cid)
  }

  endComparison(): void {
    this.#byName.clear()
  }

  /** Follows the successors of a copy, and returns the first one for which `isWanted` holds. */
  async find({ cid, name }: Pin, isWanted: (cid: CidString) => Promise<boolean>): Promise<CidString | undefined> {
    const chain = new Set([cid])
    // The loop also visits what it adds.
    for (const one of chain) chain.add(this.#byCid.get(one) ?? one)
    chain.add(this.#byName.get(name) ?? cid).delete(cid)
    for (const successor of chain) if (await isWanted(successor)) return successor
    return undefined
  }
}
