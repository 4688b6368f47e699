/**
 * The DHT functions of the announcer: find the servers closest to a key, send many provider records to one server, and ask whether the
 * servers have a record. `provide` of `@libp2p/kad-dht` is not used, because it makes a lookup and opens 20 streams for each block. Created
 * by `network.ts`.
 */

import { randomInt } from 'node:crypto'
import type { Libp2p } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { type Neighbourhood, REPLICATION, type Server } from './dht-lookup.ts'
import { addProvider, type DhtAnswer, encodePeer, getProviders } from './dht-messages.ts'
import { DhtServers } from './dht-servers.ts'

/** The number of records that one answer confirms. */
const GROUP_RECORDS = 200

export interface DhtClientInit {
  readonly libp2p: Libp2p
  readonly protocol: string
  /** The addresses at which other nodes reach this one. */
  readonly addresses: () => readonly Multiaddr[]
}

/** What the closest servers say about a record of this node. */
export interface RecordCheck {
  /** How many servers the lookup has heard of, up to 20. */
  readonly named: number
  /** How many of those have answered. */
  readonly answers: number
  /** How many of those have the record. */
  readonly copies: number
}

export class DhtClient {
  readonly #init: DhtClientInit
  readonly #servers: DhtServers
  readonly #id: Buffer

  constructor(init: DhtClientInit) {
    this.#init = init
    this.#servers = DhtServers.of(init.libp2p, init.protocol)
    this.#id = Buffer.from(init.libp2p.peerId.toMultihash().bytes)
  }

  /** Those in the records. Without any, announcing content would be useless. */
  addresses(): string[] {
    return this.#init.addresses().map(String)
  }

  /** @throws if too few servers answer */
  closestPeers(multihash: Uint8Array, signal: AbortSignal): Promise<Neighbourhood> {
    return this.#servers.closest(multihash, signal)
  }

  /** Tells a server that this node has these blocks. Resolves when the server has shown that it stores the records. */
  async addProvider(server: Server, multihashes: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const provider = encodePeer({ id: this.#id, addresses: this.#init.addresses().map(({ bytes }) => bytes) })
    for (let at = 0; at < multihashes.length; at += GROUP_RECORDS) {
      const group = multihashes.slice(at, at + GROUP_RECORDS)
      // The protocol does not acknowledge records, but a server handles messages in order.
      const question = getProviders(group[randomInt(group.length)] as Uint8Array)
      const records = group.map((multihash) => addProvider(multihash, provider))
      if (!this.#isIn(await this.#servers.request(server, [...records, question], signal)))
        throw new Error('the server does not store the records')
    }
  }

  /** Looks for a record of this node as a stranger would. @throws if too few servers answer */
  async check(multihash: Uint8Array, signal: AbortSignal): Promise<RecordCheck> {
    const has = new Map<string, boolean>()
    const onAnswer = ({ name }: Server, answer: DhtAnswer): void => void has.set(name, this.#isIn(answer))
    const { named } = await this.#servers.askForProviders(multihash, onAnswer, signal)
    const answers = named.flatMap(({ name }) => has.get(name) ?? [])
    return { named: named.length, answers: answers.length, copies: answers.filter(Boolean).length }
  }

  /** A server may name only some of the providers of a popular block. */
  #isIn({ providers }: DhtAnswer): boolean {
    return providers.length >= REPLICATION || providers.some(({ id }) => id.equals(this.#id))
  }
}
