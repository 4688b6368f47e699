/**
 * The DHT operations that the announcer needs: finding the servers closest to a key, sending many provider records to
 * one server, and checking whether the servers have a record or the addresses of this node. Created by `network.ts`.
 *
 * `provide` of `@libp2p/kad-dht` is not used, because it makes a lookup and opens 20 streams for each block.
 */

import { randomInt } from 'node:crypto'
import type { Libp2p } from '@libp2p/interface'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { orUndefined, slicesOf } from '@quorate/base'
import { withoutPeerId } from '@quorate/wire/hosts'
import { type Neighbourhood, REPLICATION, type Server } from './dht-lookup.ts'
import { addProvider, type DhtAnswer, encodePeer, findNode, getProviders } from './dht-messages.ts'
import { DhtServers } from './dht-servers.ts'

/**
 * Records are sent in groups of this size. One query after each group confirms that the server has stored the group.
 */
const GROUP_RECORDS = 200

export interface DhtClientInit {
  readonly libp2p: Libp2p
  readonly protocol: string
  /** Returns the addresses at which other nodes can reach this node. */
  readonly addresses: () => readonly Multiaddr[]
}

/** The result of asking the servers closest to a key whether they have a record, or an address of this node. */
export interface RecordCheck {
  /** The number of closest servers that the lookup learned of, at most 20. */
  readonly named: number
  /** The number of those closest servers that answered. */
  readonly answers: number
  /** The number of answering servers that have the record or the address. */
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

  /**
   * Returns the addresses that this node puts into its provider records. If there are none, announcing content is
   * useless.
   */
  addresses(): string[] {
    return this.#init.addresses().map(String)
  }

  /**
   * Looks up the servers closest to the key of a multihash.
   *
   * @throws if too few servers answer
   */
  closestPeers(multihash: Uint8Array, signal: AbortSignal): Promise<Neighbourhood> {
    return this.#servers.closest(multihash, signal)
  }

  /**
   * Tells a server that this node has these blocks. Resolves after queries have confirmed that the server stores the
   * records.
   */
  async addProvider(server: Server, multihashes: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const provider = encodePeer({ id: this.#id, addresses: this.#init.addresses().map(({ bytes }) => bytes) })
    for (const group of slicesOf(multihashes, GROUP_RECORDS)) {
      // go-libp2p does not acknowledge records. A server handles messages in order, however, so a query for one of the
      // records that is sent after the group serves as an acknowledgement.
      const question = getProviders(group[randomInt(group.length)] as Uint8Array)
      const records = group.map((multihash) => addProvider(multihash, provider))
      if (!this.#isIn(await this.#servers.request(server, [...records, question], signal)))
        throw new Error('the server does not store the records')
    }
  }

  /**
   * Checks how many of the closest servers list this node as a provider of a block.
   *
   * @throws if too few servers answer
   */
  check(multihash: Uint8Array, signal: AbortSignal): Promise<RecordCheck> {
    return countAnswers(this.#servers, multihash, getProviders, (answer) => this.#isIn(answer), signal)
  }

  /**
   * Publishes this node's addresses by connecting to each of the servers closest to its ID. The DHT protocol has no
   * message for this purpose, because a server asks for the addresses on every new connection.
   *
   * @returns false if most of the servers seem to be dead
   * @throws if too few servers answer
   */
  async publishAddresses(signal: AbortSignal): Promise<boolean> {
    return !(await this.#servers.askAll(this.#id, { encode: findNode, onAnswer: () => undefined }, signal)).isDoubtful
  }

  /**
   * Checks how many of the servers closest to this node's ID know one of its current addresses. The lookup uses a
   * second host with a different ID, because a connection from this node itself would give each server the very
   * addresses that are being checked.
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

  /**
   * Whether a response lists this node as a provider. A list of 20 or more providers also counts, because a server may
   * return only some of the providers of a popular block.
   */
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
