/**
 * Keeps room for new connections. libp2p refuses every connection at its limit, before it knows who dials, and never closes an idle one. So its
 * limits are set out of reach, and these apply only to strangers. Created by `network.ts`.
 *
 * @see docs/decisions/0064-being-reached.md
 */

import type { Connection, ConnectionGater, Libp2p, MultiaddrConnection, Stream, Transport } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { Semaphore } from '@quorate/base'
import { hostOf } from '@quorate/wire/hosts'
import { BITSWAP_PROTOCOL } from '../exchange/bitswap-frames.ts'
import { AMINO_DHT_PROTOCOL } from '../routing/public-network.ts'
import { peerOf } from '../swarm.ts'
import { isPublicIp } from './address-guard.ts'
import { networkOf } from './ip-network.ts'

export interface Limits {
  /** Connections that strangers have opened. */
  readonly inbound: number
  /** When `inbound` is reached, a network with more connections than this gives one up for another network, even a busy one. */
  readonly networkShare: number
  /** Above this number of connections to strangers, the unused ones are closed without waiting for `idleMs`. */
  readonly outbound: number
  /** Inbound connections whose peer is not known yet. */
  readonly handshakes: number
  /** Dials to strangers at a time. Four times as many may wait. */
  readonly dials: number
  /** Idle connections to DHT servers that stay, so that a lookup has a place to begin. */
  readonly dhtServers: number
  /** A connection is idle if it has carried no request and no block for this long. */
  readonly idleMs: number
}

const LIMITS: Limits = {
  inbound: 256,
  networkShare: 32,
  outbound: 150,
  handshakes: 128,
  dials: 200,
  dhtServers: 8,
  idleMs: 20_000
}
const CHECKS_PER_IDLE_TIME = 10
/** How long a refusal is reported. */
const REFUSAL_MS = 5 * 60_000
/** Requests, and answers without a block, are smaller. */
const TRANSFER_BYTES = 1024
/** Every connection has these requests, whether it is used or not. */
const ROUTINE = /^\/ipfs\/(?:ping|id)\//

export interface ConnectionLimitsComponents {
  /** True for the peers that no limit applies to. */
  readonly isKnown: (peer: string) => boolean
  /** True for the outbound connections that stay although they are idle. */
  readonly isNeeded: (connection: Connection) => boolean
}

interface Use {
  readonly peer: string
  isDhtServer: boolean
  readonly network: string
  /** The times are those of `performance.now()`. A connection that a stranger opens is idle until the stranger asks for something. */
  usedAtMs: number
  transferAtMs: number
  unsentBytes: number
}

export class ConnectionLimits {
  readonly #components: ConnectionLimitsComponents
  readonly #limits: Limits
  /** The oldest is first, as in `#handshakes`. */
  readonly #open = new Map<Connection, Use>()
  /** With the network of each. */
  readonly #handshakes = new Map<MultiaddrConnection, string>()
  readonly #dialSlots: Semaphore
  #dialCount = 0
  #arrivals = 0
  #refusedAtMs = Number.NEGATIVE_INFINITY
  #timer: NodeJS.Timeout | undefined

  constructor(components: ConnectionLimitsComponents, limits: Partial<Limits> = {}) {
    this.#components = components
    this.#limits = { ...LIMITS, ...limits }
    this.#dialSlots = new Semaphore(this.#limits.dials)
  }

  /** For the option `connectionGater` of libp2p. */
  readonly gater: ConnectionGater = {
    denyInboundConnection: (socket) => {
      if (isPublicIp(hostOf(socket.remoteAddr))) this.#arrivals++
      this.#beginHandshake(socket)
      return false
    },
    denyInboundUpgradedConnection: (peer, socket) => {
      this.#handshakes.delete(socket)
      if (this.#components.isKnown(peer.toString()) || this.#makeRoom(networkOf(hostOf(socket.remoteAddr))))
        return false
      this.#refusedAtMs = performance.now()
      return true
    }
  }

  /** The number of sockets that have arrived from the internet. A server of AutoNAT 1 often leaves before this end has completed the handshake. */
  get arrivals(): number {
    return this.#arrivals
  }

  /** Whether a stranger was refused in the last minutes. */
  get isRefusing(): boolean {
    return performance.now() - this.#refusedAtMs < REFUSAL_MS
  }

  /** Call this before the host starts. */
  start(libp2p: Libp2p): void {
    libp2p.addEventListener('connection:open', ({ detail: connection }) => {
      if (connection.status !== 'open') return
      this.#open.set(connection, {
        peer: connection.remotePeer.toString(),
        isDhtServer: false,
        network: networkOf(hostOf(connection.remoteAddr)),
        usedAtMs: connection.direction === 'outbound' ? performance.now() : Number.NEGATIVE_INFINITY,
        transferAtMs: Number.NEGATIVE_INFINITY,
        unsentBytes: 0
      })
    })
    libp2p.addEventListener('peer:identify', ({ detail: { connection, protocols } }) => {
      const use = this.#open.get(connection)
      if (use !== undefined) use.isDhtServer = protocols.includes(AMINO_DHT_PROTOCOL)
    })
    libp2p.addEventListener('connection:close', ({ detail: connection }) => {
      this.#open.delete(connection)
      void this.#forgetVisitor(libp2p, connection).catch(() => undefined)
    })
    libp2p.use(BITSWAP_PROTOCOL, (stream, connection, next) => {
      if (stream.direction === 'inbound') this.#notice(stream, connection)
      next(stream, connection)
    })
    this.#timer = setInterval(() => this.#closeIdle(), this.#limits.idleMs / CHECKS_PER_IDLE_TIME).unref()
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  /** Wraps a transport, so that dials to strangers wait for each other, and dials to known peers for nothing. */
  watch<Components>(make: (components: Components) => Transport): (components: Components) => Transport {
    return (components) => {
      const transport = make(components)
      const dial: Transport['dial'] = (address, options) =>
        this.#inTurn(address, () => {
          options.signal.throwIfAborted()
          return transport.dial(address, options)
        })
      return Object.create(transport, { dial: { value: dial } }) as Transport
    }
  }

  async #inTurn(address: Multiaddr, dial: () => Promise<Connection>): Promise<Connection> {
    if (this.#components.isKnown(peerOf(address) ?? '')) return await dial()
    if (this.#dialCount >= 5 * this.#limits.dials) throw new Error(`${this.#dialCount} other dials are in progress`)
    this.#dialCount++
    return await this.#dialSlots.run(dial).finally(() => this.#dialCount--)
  }

  /** The peer store is in memory, and a stranger can come with a new ID each time. The routing table needs the entries of DHT servers. */
  async #forgetVisitor(libp2p: Libp2p, { direction, remotePeer }: Connection): Promise<void> {
    if (direction === 'outbound' || this.#components.isKnown(remotePeer.toString())) return
    const { protocols } = await libp2p.peerStore.get(remotePeer)
    if (!protocols.includes(AMINO_DHT_PROTOCOL) && libp2p.getConnections(remotePeer).length === 0)
      await libp2p.peerStore.delete(remotePeer)
  }

  #notice(stream: Stream, connection: Connection): void {
    const use = this.#open.get(connection)
    if (use === undefined) return
    use.usedAtMs = performance.now()
    // The first listener gets the bytes that have arrived so far, so it must be that of the handler.
    setImmediate(() => {
      if (stream.listenerCount('message') === 0) return
      stream.addEventListener('message', ({ data }) => {
        use.usedAtMs = performance.now()
        if (data.byteLength >= TRANSFER_BYTES) use.transferAtMs = use.usedAtMs
      })
    })
  }

  /** A member cannot be told from a stranger yet. So no new handshake is refused, and the network with the most of them loses its oldest. */
  #beginHandshake(socket: MultiaddrConnection): void {
    if (socket.status !== 'open') return
    this.#handshakes.set(socket, networkOf(hostOf(socket.remoteAddr)))
    socket.addEventListener('close', () => this.#handshakes.delete(socket))
    if (this.#handshakes.size <= this.#limits.handshakes) return
    const [oldest] = largestGroup([...this.#handshakes], ([, network]) => network)[0]!
    this.#handshakes.delete(oldest)
    oldest.abort(new Error('too many handshakes are in progress'))
  }

  /** Closes an inbound connection of a stranger if the limit is reached. False if all are in use. */
  #makeRoom(network: string): boolean {
    const inbound = this.#ofStrangers('inbound')
    if (inbound.length < this.#limits.inbound) return true
    const nowMs = performance.now()
    const idle = inbound.filter(([, { usedAtMs }]) => nowMs - usedAtMs > this.#limits.idleMs)
    let chosen = largestGroup(idle, ([, use]) => use.network)[0] ?? inbound.find(([, use]) => this.#isSpare(use, nowMs))
    if (chosen === undefined) {
      const crowd = largestGroup(inbound, ([, use]) => use.network)
      const own = inbound.filter(([, use]) => use.network === network)
      if (crowd.length <= this.#limits.networkShare || own.length >= this.#limits.networkShare) return false
      chosen = crowd[0]!
    }
    this.#close(chosen[0])
    return true
  }

  #closeIdle(): void {
    const nowMs = performance.now()
    const { idleMs, outbound, dhtServers } = this.#limits
    const { isNeeded } = this.#components
    let keptCount = 0
    const kept = new Set<Connection>()
    for (const [connection, use] of this.#open) {
      const { streams } = connection
      // A node that reads slowly may have nothing to say for a long time.
      const unsentBytes = streams.reduce((sum, stream) => sum + stream.writeBufferLength, 0)
      if (unsentBytes !== use.unsentBytes) Object.assign(use, { unsentBytes, usedAtMs: nowMs, transferAtMs: nowMs })
      if (streams.some((stream) => isRequest(stream, idleMs))) use.usedAtMs = nowMs
      if (connection.direction === 'inbound') continue
      if (isNeeded(connection) || (use.isDhtServer && keptCount++ < dhtServers)) kept.add(connection)
    }
    const dialled = this.#ofStrangers('outbound')
    let excess = dialled.length - outbound
    for (const [connection, use] of dialled) {
      if (kept.has(connection)) continue
      // A stream has no protocol until the other side has agreed to one. It may be a ping, so it only delays the closing.
      if (connection.streams.some(({ direction, protocol }) => direction === 'outbound' && !protocol)) continue
      if (nowMs - use.usedAtMs <= idleMs && !(excess > 0 && this.#isSpare(use, nowMs))) continue
      this.#close(connection)
      excess--
    }
  }

  /** Whether a connection gives way at a limit although it is not idle. A fetch may ask every node, which must not make them all busy. */
  #isSpare({ usedAtMs, transferAtMs }: Use, nowMs: number): boolean {
    const { idleMs } = this.#limits
    // An open request is noticed only at each check.
    return nowMs - transferAtMs > idleMs && nowMs - usedAtMs > (2 * idleMs) / CHECKS_PER_IDLE_TIME
  }

  /** The one that was used longest ago is first. */
  #ofStrangers(direction: Connection['direction']): [Connection, Use][] {
    return [...this.#open]
      .filter(([connection, { peer }]) => connection.direction === direction && !this.#components.isKnown(peer))
      .sort(([, a], [, b]) => (a.usedAtMs === b.usedAtMs ? 0 : a.usedAtMs - b.usedAtMs))
  }

  #close(connection: Connection): void {
    this.#open.delete(connection)
    connection.close().catch((error: Error) => connection.abort(error))
  }
}

/** Whether this node waits for an answer on the stream. The other side cannot make that last by leaving its end open. */
function isRequest({ direction, protocol, writeStatus, timeline }: Stream, idleMs: number): boolean {
  if (direction === 'inbound' || !protocol || ROUTINE.test(protocol)) return false
  return writeStatus === 'writable' || Date.now() - timeline.open < idleMs
}

/** Keeps the order of the items. Of groups with the same size, it returns the one that begins first. */
function largestGroup<Item>(items: readonly Item[], keyOf: (item: Item) => string): Item[] {
  return [...Map.groupBy(items, keyOf).values()].reduce(
    (most, group) => (group.length > most.length ? group : most),
    []
  )
}
