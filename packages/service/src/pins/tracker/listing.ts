/**
 * Tells how the IPFS node has pinned many CIDs. Used by `reconcile.ts` and `status.ts`.
 *
 * The embedded node is asked for the CIDs of each page, so memory use does not depend on the number of pins. Kubo cannot tell which of several
 * CIDs it lacks. Its pins are listed first, and those that the tracker completes meanwhile are added. Without them, new pins would look missing, because a
 * list of a million pins takes time to read.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, PinMode } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { ipfsDeadline } from '@quorate/ipfs'
import type { IpfsPinState } from './decide.ts'

/** After this many new pins, the IPFS node is asked for each CID that is missing from the list. */
const MAX_PINNED_SINCE = 100_000

export interface AskedPin {
  /** Of the tracker. */
  readonly id: string
  readonly cid: CidString
  readonly mode: PinMode
}

export interface IpfsPins {
  /** How the node has pinned the CID of each pin. @throws {IpfsUnavailableError | IpfsRequestError} */
  states(pins: readonly AskedPin[]): Promise<readonly IpfsPinState[]>
  close(): void
}

/** Opens listings, and adds each completed pin to all open ones. */
export class Listings {
  readonly #connector: IpfsConnector
  readonly #open = new Set<Listing>()

  constructor(connector: IpfsConnector) {
    this.#connector = connector
  }

  /** Called when a pin is completed. */
  pinned(id: string): void {
    for (const listing of this.#open) listing.pinned(id)
  }

  /**
   * The caller must close the result.
   *
   * @param timeoutMs - how long the IPFS node may send nothing; 0: as long as the connector allows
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
        close: () => undefined
      }
    }
    const listing = new Listing(connector, options, () => this.#open.delete(listing))
    this.#open.add(listing)
    using deadline = ipfsDeadline('pin/ls', timeoutMs, signal)
    try {
      for await (const { cid, mode } of connector.pinLs({ signal: deadline.signal })) {
        deadline.resume()
        listing.modes.set(cid, mode)
      }
    } catch (error) {
      listing.close()
      throw error
    }
    return listing
  }
}

class Listing implements IpfsPins {
  readonly modes = new Map<CidString, PinMode>()
  readonly close: () => void
  readonly #connector: IpfsConnector
  readonly #options: AbortOptions
  readonly #since = new Set<string>()

  constructor(connector: IpfsConnector, options: AbortOptions, close: () => void) {
    this.#connector = connector
    this.#options = options
    this.close = close
  }

  pinned(id: string): void {
    if (this.#since.size < MAX_PINNED_SINCE) this.#since.add(id)
  }

  states(pins: readonly AskedPin[]): Promise<readonly IpfsPinState[]> {
    return Promise.all(pins.map((pin) => this.#state(pin)))
  }

  async #state(pin: AskedPin): Promise<IpfsPinState> {
    const mode = this.modes.get(pin.cid)
    if (mode !== undefined) return mode
    if (this.#since.has(pin.id)) return pin.mode
    if (this.#since.size < MAX_PINNED_SINCE) return 'absent'
    return (await this.#connector.pinLsCid(pin.cid, this.#options)) ?? 'absent'
  }
}
