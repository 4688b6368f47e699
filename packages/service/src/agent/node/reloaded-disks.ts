/**
 * Passes the list of disks from a reloaded configuration to the embedded IPFS node. The list is remembered, because the
 * node may not have started yet. Used by `reload.ts` and `start-role.ts`.
 */

import type { ServiceConfig } from '@quorate/config'
import type { DiskInit, IpfsConnector } from '@quorate/ipfs'

export class ReloadedDisks {
  #disks: readonly DiskInit[] | undefined
  #running: { readonly connector: IpfsConnector; readonly report: () => Promise<void> | undefined } | undefined

  /** Returns the given configuration with its disks replaced by the most recently reloaded list. */
  in(config: ServiceConfig): ServiceConfig {
    const { ipfsConnector } = config
    if (this.#disks === undefined || ipfsConnector.kind !== 'embedded') return config
    return { ...config, ipfsConnector: { ...ipfsConnector, disks: this.#disks } }
  }

  /** Remembers the list, and applies it if the IPFS node is running. @throws if the IPFS node refuses the list */
  async set(disks: readonly DiskInit[]): Promise<void> {
    await this.#running?.connector.embedded?.setDisks?.(disks)
    this.#disks = disks
    await this.#running?.report()
  }

  /**
   * Applies later changes of the list to the given IPFS node, until the returned object is disposed.
   *
   * @param report - tells the servers how much room this peer has, so that the next upload can count on it
   */
  follow(connector: IpfsConnector, report: () => Promise<void> | undefined): Disposable {
    this.#running = { connector, report }
    return {
      [Symbol.dispose]: () => {
        this.#running = undefined
      }
    }
  }
}
