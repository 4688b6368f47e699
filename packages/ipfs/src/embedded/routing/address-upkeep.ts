/**
 * Keeps the addresses of this node at the DHT servers that are closest to its peer ID, and checks that they have them. Owned by `announcer.ts`.
 *
 * A server of go-libp2p forgets the addresses of a node 15 minutes after their connection has closed, although it keeps the provider records. A
 * reader then looks the provider up by its peer ID, which works only if the servers closest to that ID have met the provider recently.
 *
 * @see https://specs.ipfs.tech/routing/kad-dht/#discovering-non-dht-servers
 */

import type { Libp2p } from '@libp2p/interface'
import type { DhtClient } from './dht-client.ts'

export interface AddressUpkeepComponents {
  readonly dht: Pick<DhtClient, 'addresses' | 'publishAddresses' | 'checkAddresses'>
  /** Starts a host with a new ID and no address. The caller stops it. */
  readonly startStranger: () => Promise<Libp2p>
}

export interface AddressUpkeepInit {
  readonly intervalMs: number
  /** The pause after a failure. */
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

  /** Contacts the servers if it is time, or if the addresses have changed. Never rejects. @returns whether they have answered in this call */
  async publishIfDue(signal: AbortSignal): Promise<boolean> {
    const { dht } = this.#components
    const addresses = dht.addresses().toSorted().join(' ')
    if (addresses === this.#published && performance.now() < this.#dueAtMs) return false
    this.#published = addresses
    const isPublished = await dht.publishAddresses(signal).catch(() => false)
    this.#dueAtMs = performance.now() + (isPublished ? this.#init.intervalMs : this.#init.retryMs)
    return isPublished
  }

  /** @returns what is wrong, or an empty text. @throws if too few servers answer */
  async check(signal: AbortSignal): Promise<string> {
    const { dht, startStranger } = this.#components
    const stranger = await startStranger()
    await using _host = { [Symbol.asyncDispose]: async () => await stranger.stop() }
    const { answers, copies } = await dht.checkAddresses(stranger, signal)
    // Some servers have only just arrived, and some implementations never name a client.
    if (copies > 0 && copies >= answers / 2) return ''
    this.#dueAtMs = 0
    return `only ${copies} of the ${answers} DHT servers closest to its peer ID know its address`
  }
}
