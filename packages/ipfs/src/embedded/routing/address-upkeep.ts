/**
 * Keeps this node's addresses known to the DHT servers that are closest to its peer ID, and checks that those servers
 * have them. Created by `announcer.ts`.
 *
 * A go-libp2p server forgets the addresses of a node 15 minutes after the connection to that node has closed, although
 * it keeps the node's provider records. Whoever wants the content must then look up the provider by its peer ID. That
 * works only if the provider has recently connected to the servers closest to its ID.
 *
 * @see https://specs.ipfs.tech/routing/kad-dht/#discovering-non-dht-servers
 */

import type { Libp2p } from '@libp2p/interface'
import type { DhtClient } from './dht-client.ts'

export interface AddressUpkeepComponents {
  readonly dht: Pick<DhtClient, 'addresses' | 'publishAddresses' | 'checkAddresses'>
  /**
   * Starts a second libp2p host with a new ID and no listen address, which sees the DHT as an unrelated node would. The
   * caller must stop the host.
   */
  readonly startStranger: () => Promise<Libp2p>
}

export interface AddressUpkeepInit {
  readonly intervalMs: number
  /** The pause before the next attempt after publishing has failed. */
  readonly retryMs: number
}

export class AddressUpkeep {
  readonly #components: AddressUpkeepComponents
  readonly #init: AddressUpkeepInit
  #published = ''
  #dueAtMs = 0

  constructor(components: AddressUpkeepComponents, init: AddressUpkeepInit) {
    this.#components = components
    this.#init = init
  }

  /**
   * Publishes the addresses if the interval has elapsed or the addresses have changed. Never rejects.
   *
   * @returns true if this call published the addresses successfully
   */
  async publishIfDue(signal: AbortSignal): Promise<boolean> {
    const { dht } = this.#components
    const addresses = dht.addresses().toSorted().join(' ')
    if (addresses === this.#published && performance.now() < this.#dueAtMs) return false
    this.#published = addresses
    const isPublished = await dht.publishAddresses(signal).catch(() => false)
    this.#dueAtMs = performance.now() + (isPublished ? this.#init.intervalMs : this.#init.retryMs)
    return isPublished
  }

  /**
   * Checks that the servers closest to this node's ID know its address.
   *
   * @returns a description of the problem, or an empty string if there is none
   * @throws if too few servers answer
   */
  async check(signal: AbortSignal): Promise<string> {
    const { dht, startStranger } = this.#components
    const stranger = await startStranger()
    await using _host = { [Symbol.asyncDispose]: async () => await stranger.stop() }
    const { answers, copies } = await dht.checkAddresses(stranger, signal)
    // Half of the servers are enough, because some servers have only just joined, and some implementations never return
    // the addresses of a DHT client.
    if (copies > 0 && copies >= answers / 2) return ''
    this.#dueAtMs = 0
    return `only ${copies} of the ${answers} DHT servers closest to its peer ID know its address`
  }
}
