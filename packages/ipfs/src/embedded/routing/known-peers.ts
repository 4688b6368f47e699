/**
 * Saves the addresses of DHT peers in a file, so that a restarted node can join the network even if no bootstrap node
 * answers. The file is only a hint, so failures to read or write it are ignored. Created by `public-routing.ts`.
 */

import { readFile } from 'node:fs/promises'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { Lock } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'

const VERSION = 1
const MAX_PEERS = 20

export class KnownPeers {
  readonly #path: string
  /**
   * The list of bootstrap nodes, which identifies the network. If the list in the file has no node in common with this
   * one, the saved peers may belong to a different network and are not used.
   */
  readonly #network: string
  #addresses: readonly string[] = []
  readonly #saving = new Lock()

  constructor(path: string, bootstrapMultiaddrs: readonly string[]) {
    this.#path = path
    this.#network = bootstrapMultiaddrs.toSorted().join(' ')
  }

  get addresses(): Multiaddr[] {
    return this.#addresses.map((address) => multiaddr(address))
  }

  async load(): Promise<void> {
    try {
      const { version, network, addresses } = JSON.parse(await readFile(this.#path, 'utf8'))
      const current = this.#network.split(' ')
      if (version !== VERSION || !(network as string).split(' ').some((node) => current.includes(node))) return
      this.#addresses = (addresses as string[]).slice(0, MAX_PEERS).map((address) => multiaddr(address).toString())
    } catch {
      // If the file is missing or invalid, the node starts with only its bootstrap nodes.
    }
  }

  /**
   * Saves the addresses of the connected peers. Previously saved peers are kept as far as there is room, so that a
   * network outage does not empty the file. Never rejects.
   */
  save(connected: readonly string[]): Promise<void> {
    const addresses = [...new Set([...connected, ...this.#addresses])].slice(0, MAX_PEERS)
    if (addresses.every((address) => this.#addresses.includes(address))) return this.#saving.idle()
    this.#addresses = addresses
    const text = JSON.stringify({ version: VERSION, network: this.#network, addresses })
    return this.#saving.run(() => replaceFile(this.#path, text, { mode: 0o600 })).catch(() => undefined)
  }
}
