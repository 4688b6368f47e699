/**
 * Sends the requests of one libp2p host to DHT servers, and tracks the state of those servers. It remembers the servers
 * that have answered, so that a lookup can start near its key. It also remembers dead servers, so that each of them
 * causes a timeout only once. It keeps no connection open, and sends nothing in the background.
 */

import type { Connection, Libp2p, PeerId, PeerInfo } from '@libp2p/interface'
import { peerIdFromMultihash } from '@libp2p/peer-id'
import { lpStream } from '@libp2p/utils'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { BoundedMap, ByteWriter, Deadline, orUndefined, Semaphore, untilAborted } from '@quorate/base'
import * as Digest from 'multiformats/hashes/digest'
import { lookUp, type Neighbourhood, REPLICATION, type Server, serverOf } from './dht-lookup.ts'
import { type DhtAnswer, decodeAnswer, findNode, getProviders, isEchoedRecord, type NamedPeer } from './dht-messages.ts'
import { closestTo, keyOfMultihash } from './key-space.ts'

const LOOKUP_TIMEOUT_MS = 30_000
const DIAL_TIMEOUT_MS = 5000
const ANSWER_TIMEOUT_MS = 10_000
/** The extra time that is added to the response timeout for each message that the server must process. */
const MESSAGE_MS = 50
const MAX_ANSWER_BYTES = 1024 * 1024
/**
 * Maximum number of concurrent dials. It is high because each dead server occupies a slot for the whole dial timeout.
 */
const CONCURRENT_DIALS = 128
const MAX_WAITING_DIALS = 2000
const MAX_DIALLED_ADDRESSES = 12
/** Maximum number of remembered servers that have answered, and also of remembered dead servers. */
const MAX_REMEMBERED = 2000
/**
 * Maximum number of nodes with inbound connections that a lookup uses as starting points. In a small DHT, such nodes
 * may be the only servers. Anybody can connect, however, so only a few of them are used.
 */
const MAX_VISITORS = 8
const DEAD_MS = 5 * 60_000

const ANSWERED = new Error('the request was answered')

/** The request that a lookup sends to each server, and the callback for each response. */
interface Question {
  readonly encode: (key: Uint8Array) => Uint8Array
  readonly onAnswer: (server: Server, answer: DhtAnswer) => void
}

const instances = new WeakMap<Libp2p, DhtServers>()

export class DhtServers {
  readonly #libp2p: Libp2p
  readonly #protocol: string
  /** The ID of this node. It is removed from all responses, so that no lookup dials this node itself. */
  readonly #ownId: Uint8Array
  /** The servers that have answered, by `Server.name`. The server that answered most recently is last. */
  readonly #known = new BoundedMap<string, Server>(MAX_REMEMBERED)
  readonly #deadUntilMs = new BoundedMap<string, number>(MAX_REMEMBERED)
  readonly #dials = new Map<string, Promise<Connection>>()
  readonly #dialSlots = new Semaphore(CONCURRENT_DIALS)
  #answeredAtMs = 0

  private constructor(libp2p: Libp2p, protocol: string, ownId: Uint8Array = libp2p.peerId.toMultihash().bytes) {
    this.#libp2p = libp2p
    this.#protocol = protocol
    this.#ownId = ownId
  }

  /**
   * Returns the instance for a libp2p host. All users of a host share one instance, and thus one limit on concurrent
   * dials. A host takes part in only one DHT.
   */
  static of(libp2p: Libp2p, protocol: string): DhtServers {
    return instances.getOrInsertComputed(libp2p, () => new DhtServers(libp2p, protocol))
  }

  /**
   * Creates an instance for a second libp2p host of this node. The copy starts with the live servers that this instance
   * knows. What the copy learns later is not passed back.
   */
  copyFor(libp2p: Libp2p): DhtServers {
    const copy = new DhtServers(libp2p, this.#protocol, this.#ownId)
    for (const server of this.#known.values()) if (!this.#isDead(server)) copy.#known.set(server.name, server)
    return copy
  }

  /**
   * Looks up the servers closest to a key.
   *
   * @param key - the key as it is sent to the servers, before hashing
   * @throws if too few servers answer
   */
  closest(key: Uint8Array, signal: AbortSignal): Promise<Neighbourhood> {
    return this.#lookUp(key, undefined, signal)
  }

  /**
   * Looks up a key, and sends the question to each of the closest servers and to the servers on the way to them.
   *
   * @throws if too few servers answer
   */
  askAll(key: Uint8Array, question: Question, signal: AbortSignal): Promise<Neighbourhood> {
    return this.#lookUp(key, question, signal)
  }

  /** Looks up the providers of a block. A provider is reported once for each server that names it. */
  async findProviders(multihash: Uint8Array, onProvider: (peer: PeerInfo) => void, signal: AbortSignal): Promise<void> {
    const report = (peer: NamedPeer): void => {
      const id = orUndefined(() => idOf(peer))
      if (id !== undefined) onProvider({ id, multiaddrs: addressesOf(peer) })
    }
    const onAnswer = (_server: Server, { providers }: DhtAnswer): void => providers.forEach(report)
    await this.#lookUp(multihash, { encode: getProviders, onAnswer }, signal)
  }

  /**
   * Sends messages to a server over one stream, and returns its response. Only the last message may be of a type that
   * gets a response.
   *
   * @param isUrgent - if true, a dial for this request goes to the front of the dial queue
   */
  async request(
    server: Server,
    messages: readonly Uint8Array[],
    signal: AbortSignal | undefined,
    isUrgent = false
  ): Promise<DhtAnswer> {
    signal?.throwIfAborted()
    const connection = await untilAborted(this.#connect(server, isUrgent), signal)
    using deadline = new Deadline(ANSWER_TIMEOUT_MS + MESSAGE_MS * messages.length, signal)
    const options = { signal: deadline.signal }
    const stream = await connection.newStream(this.#protocol, options).catch((error: unknown) => {
      // The server is marked dead only if the connection is still open. A connection that has just been closed as idle
      // says nothing about the server.
      if (signal?.aborted !== true && connection.status === 'open') this.#noteDead(server)
      throw error
    })
    try {
      const writer = new ByteWriter()
      for (const message of messages) writer.bytes(message)
      const answers = lpStream(stream, { maxDataLength: MAX_ANSWER_BYTES })
      stream.send(writer.finish())
      let bytes = (await answers.read(options)).subarray()
      for (let count = 1; count < messages.length && isEchoedRecord(bytes); count++)
        bytes = (await answers.read(options)).subarray()
      const answer = decodeAnswer(bytes)
      // The stream is aborted instead of closed. Otherwise a server that never closes its side would keep the stream
      // open, and with it the connection.
      stream.abort(ANSWERED)
      this.#deadUntilMs.delete(server.name)
      const addresses = connection.direction === 'outbound' ? [connection.remoteAddr.bytes] : server.addresses
      if (addresses.length > 0) this.#known.set(server.name, { ...server, addresses })
      this.#answeredAtMs = performance.now()
      return answer
    } catch (error) {
      stream.abort(error as Error)
      if (deadline.signal.aborted && signal?.aborted !== true) this.#noteDead(server)
      throw error
    }
  }

  async #lookUp(key: Uint8Array, question: Question | undefined, signal: AbortSignal): Promise<Neighbourhood> {
    const timeout = (): Error => new Error(`a lookup in the DHT did not end within ${LOOKUP_TIMEOUT_MS / 1000} s`)
    using deadline = new Deadline(LOOKUP_TIMEOUT_MS, signal, timeout)
    const target = keyOfMultihash(key)
    const isDead = (server: Server): boolean => this.#isDead(server)
    const known = [...this.#known.values()].filter((server) => !isDead(server))
    const connected = (wanted: Connection['direction']): Server[] =>
      this.#libp2p
        .getConnections()
        .filter(({ direction }) => direction === wanted)
        .map(({ remotePeer, remoteAddr }) => {
          const addresses = wanted === 'outbound' ? [remoteAddr.bytes] : []
          return serverOf({ id: Buffer.from(remotePeer.toMultihash().bytes), addresses })
        })
    const visitors = known.length < REPLICATION ? connected('inbound').filter((server) => !isDead(server)) : []
    const seeds = [...closestTo(target, known, REPLICATION), ...connected('outbound'), ...visitors.slice(-MAX_VISITORS)]
    let isOver = false
    try {
      const found = await lookUp({
        key: target,
        seeds,
        // The request gets no signal, so it may continue after the lookup. Its outcome tells later lookups whether the
        // server is dead.
        ask: async (server) => {
          const answer = await this.request(server, [(question?.encode ?? findNode)(key)], undefined, true)
          if (!isOver) question?.onAnswer(server, answer)
          return { ...answer, closer: answer.closer.filter(({ id }) => !id.equals(this.#ownId)) }
        },
        isDead,
        asksAll: question !== undefined,
        signal: deadline.signal
      })
      // If the DHT is small or the result is doubtful, the servers are no longer marked dead. Each server matters then,
      // and trying it again costs little.
      if (found.isDoubtful || found.horizonBits < 0) for (const { name } of found.named) this.#deadUntilMs.delete(name)
      return found
    } catch (error) {
      // All dead marks are cleared, because a failed lookup may mean that this node is offline, which makes every
      // server seem dead.
      if (!signal.aborted) this.#deadUntilMs.clear()
      throw error
    } finally {
      isOver = true
    }
  }

  async #connect(server: Server, isUrgent: boolean): Promise<Connection> {
    const id = idOf(server)
    const open = this.#libp2p.getConnections(id).find(({ status }) => status === 'open')
    if (open !== undefined) return open
    const running = this.#dials.get(server.name)
    if (running === undefined && this.#dialSlots.waitingCount >= MAX_WAITING_DIALS)
      throw new Error('too many dials to the DHT wait')
    const dial = running ?? this.#dialSlots.run(() => this.#dial(server, id), isUrgent)
    this.#dials.set(server.name, dial)
    return await dial.finally(() => this.#dials.delete(server.name))
  }

  async #dial(server: Server, id: PeerId): Promise<Connection> {
    const startMs = performance.now()
    try {
      if (this.#libp2p.status !== 'started') throw new Error('the node has stopped')
      const addresses = addressesOf(server)
        .filter((address) => address.getComponents()[1]?.name === 'tcp' || String(address).startsWith('/dnsaddr/'))
        .filter((address) => !String(address).includes('/p2p-circuit'))
        .slice(0, MAX_DIALLED_ADDRESSES)
        .map((address) => multiaddr(`${String(address).replace(/\/p2p\/.*/, '')}/p2p/${id}`))
      if (addresses.length === 0) throw new Error(`${id} has no address for TCP`)
      using deadline = new Deadline(DIAL_TIMEOUT_MS, undefined)
      const connection = await this.#libp2p.dial(addresses, { signal: deadline.signal })
      // libp2p merges concurrent dials to the same address, so the connection may belong to a different peer.
      if (!connection.remotePeer.equals(id)) throw new Error(`another peer has the address of ${id}`)
      return connection
    } catch (error) {
      this.#noteDead(server)
      // If another server has answered recently, the network works, so this server is gone or has moved. Its address is
      // forgotten, and a later lookup can learn the new address from other servers.
      if (this.#answeredAtMs > startMs - DIAL_TIMEOUT_MS) this.#known.delete(server.name)
      throw error
    }
  }

  #isDead({ name }: Server): boolean {
    return (this.#deadUntilMs.get(name) ?? 0) > performance.now()
  }

  #noteDead({ name }: Server): void {
    this.#deadUntilMs.set(name, performance.now() + DEAD_MS)
  }
}

const idOf = ({ id }: NamedPeer): PeerId => peerIdFromMultihash(Digest.decode(id))

/** Parses the addresses of a peer, and skips the invalid ones. */
const addressesOf = ({ addresses }: NamedPeer): Multiaddr[] =>
  addresses.flatMap((bytes) => orUndefined(() => multiaddr(bytes)) ?? [])
