/** Passes the disks of a reloaded configuration to the embedded IPFS node, which may start only later. Used by `reload.ts` and `start-role.ts`. */

import type { ServiceConfig } from '@quorate/config'
import type { DiskInit, IpfsConnector } from '@quorate/ipfs'

export class ReloadedDisks {
  #disks: readonly DiskInit[] | undefined
  #connector: IpfsConnector | undefined

  /** Returns the configuration with the disks that were set last. */
  in(config: ServiceConfig): ServiceConfig {
    const { ipfsConnector } = config
    if (this.#disks === undefined || ipfsConnector.kind !== 'embedded') return config
    return { ...config, ipfsConnector: { ...ipfsConnector, disks: this.#disks } }
  }

  /** @throws if the IPFS node refuses the list */
  async set(disks: readonly DiskInit[]): Promise<void> {
    await this.#connector?.embedded?.setDisks?.(disks)
    this.#disks = disks
  }

  /** This node gets the changes until the result is disposed. */
  follow(connector: IpfsConnector): Disposable {
    this.#connector = connector
    return {
      [Symbol.dispose]: () => {
        this.#connector = undefined
      }
    }
  }
}
