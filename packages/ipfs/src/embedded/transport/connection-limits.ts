/**
 * Limits the connections with strangers (nodes that the cluster does not know), so that there is always room for new
 * connections. Created by `network.ts`.
 *
 * libp2p's own limits are unsuitable. At its limit, libp2p refuses every connection before it knows who is dialling,
 * and it never closes an idle connection. Its limits are therefore set too high to be reached, and the limits in this
 * file apply instead. A *network* here is an IPv4 /24 or an IPv6 /48 (`ip-network.ts`).
 *
 * @see docs/decisions/0064-being-reached.md
 */

import type { Connection, ConnectionGater, Libp2p, MultiaddrConnection, Stream, Transport } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { descriptorsFor, Semaphore } from '@quorate/base'
import { hostOf } from '@quorate/wire/hosts'
import { isPublicIp } from './address-guard.ts'
import { BITSWAP_PROTOCOL } from './bitswap-frames.ts'
import { networkOf, peerOf } from './ip-network.ts'
import { AMINO_DHT_PROTOCOL } from './public-network.ts'

const LIMITS = {
  /** Maximum number of inbound connections from strangers. */
  inbound: 256,
  /**
   * The fair share of inbound connections for one network. When the `inbound` limit is reached, a network that exceeds
   * its share loses a connection, even a busy one, to make room for another network.
   */
  networkShare: 32,
  /** Above this number of outbound connections to strangers, unused ones are closed without waiting for `idleMs`. */
  outbound: 150,
  /**
   * Maximum number of inbound connections that are still in their handshake, so that their peer ID is not known yet.
   */
  handshakes: 128,
  /** Maximum number of concurrent dials to strangers. Four times as many dials may be queued. */
  dials: 200,
  /**
   * The number of connections to DHT servers that are kept open even when idle, so that a lookup has servers to start
   * from.
   */
  dhtServers: 8,
  /** A connection is idle if it has carried no request and no block for this long. */
  idleMs: 20_000
}

export type Limits = Readonly<typeof LIMITS>

/** Reduces the numbers of sockets in proportion if the limit of open files is low. */
function withinDescriptors(limits: Limits): Limits {
  const names = ['inbound', 'outbound', 'handshakes', 'dials'] as const
  const share = Math.min(1, descriptorsFor('ipfsStrangers') / names.reduce((sum, name) => sum + limits[name], 0))
  return { ...limits, ...Object.fromEntries(names.map((name) => [name, Math.ceil(share * limits[name])])) }
}

const CHECKS_PER_IDLE_TIME = 10
/** How long `isRefusing` stays true after a connection was refused. */
const REFUSAL_MS = 5 * 60_000
/**
 * Received data of at least this size counts as a block transfer. Requests, and responses without a block, are smaller.
 */
const TRANSFER_BYTES = 1024
/**
 * Matches the ping and identify protocols. They run on every connection, so they do not show that a connection is in
 * use.
 */
const ROUTINE = /^\/ipfs\/(?:ping|id)\//

export interface ConnectionLimitsComponents {
  /** Whether a peer is known, and therefore exempt from all limits. */
  readonly isKnown: (peer: string) => boolean
  /** Whether an outbound connection must stay open even when it is idle. */
  readonly isNeeded: (connection: Connection) => boolean
}

interface Use {
  readonly peer: string
  isDhtServer: boolean
  readonly network: string
  /**
   * When the connection was last used, by `performance.now()`. An inbound connection counts as idle until the other
   * node requests something.
   */
  usedAtMs: number
  transferAtMs: number
  unsentBytes: number
}

export class ConnectionLimits {
  readonly #components: ConnectionLimitsComponents
  readonly #limits: Limits
  /** The open connections, oldest first. */
  readonly #open = new Map<Connection, Use>()
  /** The inbound sockets that are still in their handshake, oldest first, each with its network. */
  readonly #handshakes = new Map<MultiaddrConnection, string>()
  readonly #dialSlots: Semaphore
  #dialCount = 0
  #arrivals = 0
  #refusedAtMs = Number.NEGATIVE_INFINITY
  #timer: NodeJS.Timeout | undefined

  constructor(components: ConnectionLimitsComponents, limits: Partial<Limits> = {}) {
    this.#components = components
    this.#limits = { ...withinDescriptors(LIMITS), ...limits }
    this.#dialSlots = new Semaphore(this.#limits.dials)
  }

  /** The hooks to pass to libp2p's `connectionGater` option. */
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

  /**
   * The number of incoming sockets from the internet so far. Sockets are counted instead of connections, because an
   * AutoNAT v1 server often disconnects before this end has completed the handshake.
   */
  get arrivals(): number {
    return this.#arrivals
  }

  /** Whether a connection from a stranger was refused in the last five minutes. */
  get isRefusing(): boolean {
    return performance.now() - this.#refusedAtMs < REFUSAL_MS
  }

  /** Starts tracking connections and closing idle ones. Call this before the libp2p host starts. */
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

  /** Wraps a transport to limit the number of concurrent dials to strangers. Dials to known peers are never queued. */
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

  /**
   * Removes a stranger from the peer store after its inbound connection has closed. The store is in memory, and would
   * otherwise grow without limit if a stranger used a new ID each time. DHT servers are kept, because the routing table
   * needs their entries.
   */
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
    // This listener is added later than the protocol handler's. A stream delivers its buffered bytes to the first
    // listener, and the handler must get them.
    setImmediate(() => {
      if (stream.listenerCount('message') === 0) return
      stream.addEventListener('message', ({ data }) => {
        use.usedAtMs = performance.now()
        if (data.byteLength >= TRANSFER_BYTES) use.transferAtMs = use.usedAtMs
      })
    })
  }

  /**
   * Tracks the handshake of a new inbound socket. A member cannot be distinguished from a stranger at this point, so no
   * new handshake is refused. Above the limit, the oldest handshake of the network with the most handshakes is aborted
   * instead.
   */
  #beginHandshake(socket: MultiaddrConnection): void {
    if (socket.status !== 'open') return
    this.#handshakes.set(socket, networkOf(hostOf(socket.remoteAddr)))
    socket.addEventListener('close', () => this.#handshakes.delete(socket))
    if (this.#handshakes.size <= this.#limits.handshakes) return
    const [oldest] = largestGroup([...this.#handshakes], ([, network]) => network)[0]!
    this.#handshakes.delete(oldest)
    oldest.abort(new Error('too many handshakes are in progress'))
  }

  /**
   * Makes room for a new inbound connection from `network`. If the limit is reached, one inbound connection of a
   * stranger is closed. Returns false if none can be closed because all are in use.
   */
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
      // A change in the amount of unsent data counts as activity, because a node that downloads slowly may send nothing
      // itself for a long time.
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
      // A new stream has no protocol until the other side has agreed to one. The stream may turn out to be just a ping,
      // so it postpones the closing but does not count as use.
      if (connection.streams.some(({ direction, protocol }) => direction === 'outbound' && !protocol)) continue
      if (nowMs - use.usedAtMs <= idleMs && !(excess > 0 && this.#isSpare(use, nowMs))) continue
      this.#close(connection)
      excess--
    }
  }

  /**
   * Whether a connection that is not idle may still be closed when a limit is reached. That is the case if it has not
   * transferred a block recently and has no open request. A fetch may query every connected node, and that must not
   * protect all of those connections.
   */
  #isSpare({ usedAtMs, transferAtMs }: Use, nowMs: number): boolean {
    const { idleMs } = this.#limits
    // Open requests update `usedAtMs` only at each periodic check, so a connection counts as having one for two check
    // intervals.
    return nowMs - transferAtMs > idleMs && nowMs - usedAtMs > (2 * idleMs) / CHECKS_PER_IDLE_TIME
  }

  /** Returns the connections with strangers in one direction, least recently used first. */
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

/**
 * Whether this node is waiting for a response on the stream. After this node has finished writing, the stream counts
 * only until it is `idleMs` old, so the other side cannot keep a connection alive by leaving its end open.
 */
function isRequest({ direction, protocol, writeStatus, timeline }: Stream, idleMs: number): boolean {
  if (direction === 'inbound' || !protocol || ROUTINE.test(protocol)) return false
  return writeStatus === 'writable' || Date.now() - timeline.open < idleMs
}

/**
 * Groups the items by key and returns the largest group, in the original order of the items. If several groups are
 * equally large, the group whose first item comes earliest wins.
 */
function largestGroup<Item>(items: readonly Item[], keyOf: (item: Item) => string): Item[] {
  return [...Map.groupBy(items, keyOf).values()].reduce(
    (most, group) => (group.length > most.length ? group : most),
    []
  )
}
