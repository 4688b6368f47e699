/**
 * The DHT functions of the announcer: find the servers closest to a key, send many provider records to one server, and ask whether the
 * servers have a record and the addresses of this node. `provide` of `@libp2p/kad-dht` is not used, because it makes a lookup and opens 20
 * streams for each block. Created by `network.ts`.
 */

import { randomInt } from 'node:crypto'
import type { Libp2p } from '@libp2p/interface'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { orUndefined } from '@quorate/base'
import { withoutPeerId } from '@quorate/wire/hosts'
import { type Neighbourhood, REPLICATION, type Server } from './dht-lookup.ts'
import { addProvider, type DhtAnswer, encodePeer, findNode, getProviders } from './dht-messages.ts'
import { DhtServers } from './dht-servers.ts'

/** The number of records that one answer confirms. */
const GROUP_RECORDS = 200

export interface DhtClientInit {
  readonly libp2p: Libp2p
  readonly protocol: string
  /** The addresses at which other nodes reach this one. */
  readonly addresses: () => readonly Multiaddr[]
}

/** What the closest servers say about a record or the addresses of this node. */
export interface RecordCheck {
  /** How many servers the lookup has heard of, up to 20. */
  readonly named: number
  /** How many of those have answered. */
  readonly answers: number
  /** How many of those have the record, or an address. */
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
      // go-libp2p does not acknowledge records, but a server handles messages in order.
      const question = getProviders(group[randomInt(group.length)] as Uint8Array)
      const records = group.map((multihash) => addProvider(multihash, provider))
      if (!this.#isIn(await this.#servers.request(server, [...records, question], signal)))
        throw new Error('the server does not store the records')
    }
  }

  /** Looks for a record of this node. @throws if too few servers answer */
  check(multihash: Uint8Array, signal: AbortSignal): Promise<RecordCheck> {
    return countAnswers(this.#servers, multihash, getProviders, (answer) => this.#isIn(answer), signal)
  }

  /**
   * Connects to each of the servers closest to the ID of this node. A server asks every new connection for its addresses, so the protocol has no
   * message for them.
   *
   * @returns false if most of the servers seem dead
   * @throws if too few servers answer
   */
  async publishAddresses(signal: AbortSignal): Promise<boolean> {
    return !(await this.#servers.askAll(this.#id, { encode: findNode, onAnswer: () => undefined }, signal)).isDoubtful
  }

  /**
   * Looks up the ID of this node through a host with another ID. A question from this node itself would give the server the addresses that it asks about.
   *
   * @throws if too few servers answer
   */
  checkAddresses(stranger: Libp2p, signal: AbortSignal): Promise<RecordCheck> {
    const current = this.#init.addresses().map(withoutPeerId)
    const isCurrent = (bytes: Uint8Array): boolean =>
      current.includes(orUndefined(() => withoutPeerId(multiaddr(bytes))) ?? '')
    const hasAddress = ({ closer }: DhtAnswer): boolean =>
      closer.some(({ id, addresses }) => id.equals(this.#id) && addresses.some(isCurrent))
    return countAnswers(this.#servers.copyFor(stranger), this.#id, findNode, hasAddress, signal)
  }

  /** A server may name only some of the providers of a popular block. */
  #isIn({ providers }: DhtAnswer): boolean {
    return providers.length >= REPLICATION || providers.some(({ id }) => id.equals(this.#id))
  }
}

async function countAnswers(
  servers: DhtServers,
  key: Uint8Array,
  encode: (key: Uint8Array) => Uint8Array,
  isGood: (answer: DhtAnswer) => boolean,
  signal: AbortSignal
): Promise<RecordCheck> {
  const results = new Map<string, boolean>()
  const onAnswer = ({ name }: Server, answer: DhtAnswer): void => void results.set(name, isGood(answer))
  const { named } = await servers.askAll(key, { encode, onAnswer }, signal)
  const answers = named.flatMap(({ name }) => results.get(name) ?? [])
  return { named: named.length, answers: answers.length, copies: answers.filter(Boolean).length }
}
