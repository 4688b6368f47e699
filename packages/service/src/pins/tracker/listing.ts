/**
 * Finds out, for many CIDs at a time, whether and in which mode the IPFS node has pinned them. Used by `reconcile.ts`
 * and `status.ts`.
 *
 * The embedded node is queried one page of CIDs at a time, so memory use does not depend on the number of pins. Kubo
 * cannot report which CIDs of a set it lacks, so its whole list of pins is read into memory first. Reading a million
 * pins takes a while, so pins that the tracker completes in the meantime are added to that list. Otherwise they would
 * appear to be missing. A comparison of only a part of the pins asks Kubo about each of them instead.
 */

import { type AbortOptions, slicesOf } from '@quorate/base'
import type { CidString, PinMode } from '@quorate/client/api'
import { type IpfsConnector, ipfsDeadline } from '@quorate/ipfs'
import type { IpfsPinState } from './decide.ts'

/**
 * A listing is a copy in memory of Kubo's list of pins. It also remembers the pins that complete after it was opened,
 * up to this number. Once the limit is reached, Kubo is asked separately about each CID that is missing from the
 * listing.
 */
const MAX_PINNED_SINCE = 100_000

/** How many CIDs a partial listing asks Kubo about at a time. The connector combines them into few requests. */
const ASKED_AT_ONCE = 64

export interface AskedPin {
  /** The tracker's key for the CID (see `idOf` in `operation-store.ts`). */
  readonly id: string
  readonly cid: CidString
  readonly mode: PinMode
}

/** Answers which CIDs the IPFS node has pinned. It must be disposed of after use. */
export interface IpfsPins extends Disposable {
  /** Must be awaited before `states` is called for the same pins. It may be slow, so hold no lock meanwhile. */
  prepare?(pins: readonly AskedPin[]): Promise<void>
  /**
   * Returns how the IPFS node has pinned the CID of each pin.
   *
   * @throws {IpfsUnavailableError | IpfsRequestError}
   */
  states(pins: readonly AskedPin[]): Promise<readonly IpfsPinState[]>
}

/**
 * Opens listings, which answer which CIDs the IPFS node has pinned. Pins that complete while a listing is open are
 * added to it.
 */
export class Listings {
  readonly #connector: IpfsConnector
  /** For each open listing of Kubo's pins, the IDs of the pins that have completed since it was opened. */
  readonly #open = new Set<Set<string>>()

  constructor(connector: IpfsConnector) {
    this.#connector = connector
  }

  /** Adds a pin that has just completed to all open listings. */
  pinned(id: string): void {
    for (const since of this.#open) if (since.size < MAX_PINNED_SINCE) since.add(id)
  }

  /**
   * Opens a listing of the IPFS node's pins. The caller must dispose of it.
   *
   * @param timeoutMs - how long the IPFS node may send no data before the call fails. With 0, only the connector's own
   *   timeout applies
   * @throws {IpfsUnavailableError | IpfsRequestError}
   */
  async open(signal: AbortSignal | undefined, timeoutMs = 0): Promise<IpfsPins> {
    const connector = this.#connector
    const options = signal === undefined ? {} : { signal }
    if (connector.embedded !== undefined) {
      return {
        states: async (pins) => {
          const cids = pins.map(({ cid }) => cid)
          return (await connector.embedded!.pinLsMany(cids, options)).map((mode) => mode ?? 'absent')
        },
        [Symbol.dispose]: () => undefined
      }
    }
    const modes = new Map<CidString, PinMode>()
    const listing = this.#listing(modes, options)
    using deadline = ipfsDeadline('pin/ls', timeoutMs, signal)
    try {
      for await (const { cid, mode } of connector.pinLs({ signal: deadline.signal })) {
        deadline.resume()
        modes.set(cid, mode)
      }
    } catch (error) {
      listing[Symbol.dispose]()
      throw error
    }
    return listing
  }

  /** Like `open`, but for few of the node's pins. It does not read Kubo's whole list. */
  async openPartial(signal: AbortSignal): Promise<IpfsPins> {
    const connector = this.#connector
    if (connector.embedded !== undefined) return await this.open(signal)
    const modes = new Map<CidString, PinMode>()
    const ask = async ({ cid }: AskedPin): Promise<void> => {
      const mode = await connector.pinLsCid(cid, { signal })
      if (mode !== undefined) modes.set(cid, mode)
    }
    const prepare = async (pins: readonly AskedPin[]): Promise<void> => {
      modes.clear()
      for (const batch of slicesOf(pins, ASKED_AT_ONCE)) await Promise.all(batch.map(ask))
    }
    return { ...this.#listing(modes, { signal }), prepare }
  }

  /** Opens a listing that answers from `modes`, which the caller fills with what Kubo reports from now on. */
  #listing(modes: ReadonlyMap<CidString, PinMode>, options: AbortOptions): IpfsPins {
    const since = new Set<string>()
    this.#open.add(since)
    const stateOf = async (pin: AskedPin): Promise<IpfsPinState> => {
      const mode = modes.get(pin.cid)
      if (mode !== undefined) return mode
      if (since.has(pin.id)) return pin.mode
      if (since.size < MAX_PINNED_SINCE) return 'absent'
      return (await this.#connector.pinLsCid(pin.cid, options)) ?? 'absent'
    }
    return { states: (pins) => Promise.all(pins.map(stateOf)), [Symbol.dispose]: () => void this.#open.delete(since) }
  }
}
