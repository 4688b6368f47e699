/**
 * The libp2p host as bitswap sees it on a private node: it contains only the sources and the readers. The streams of all other nodes go to
 * `suppliers.ts`, so that bitswap neither answers them nor tells them what this node wants. Created by `network.ts`.
 */

import type { Connection, Libp2p, PeerId, Stream, Topology } from '@libp2p/interface'

export interface PrivateHostComponents {
  readonly libp2p: Libp2p
  /** Whether a node gets blocks. */
  readonly mayRead: (peer: string) => boolean
  /** Whether a node is asked for blocks. */
  readonly isSource: (peer: string) => boolean
  /** Gets the bitswap streams of the nodes that may not read. */
  readonly onRefused: (stream: Stream, peer: string) => void
}

export class PrivateHost {
  readonly libp2p: Libp2p
  readonly #components: PrivateHostComponents
  /** For connections with bitswap streams: whether bitswap got them. */
  readonly #isServed = new WeakMap<Connection, boolean>()
  /** For connections that bitswap sends requests on. */
  readonly #isAsked = new WeakSet<Connection>()
  /** For the other connections: tells bitswap about them. */
  readonly #announce = new WeakMap<Connection, () => void>()

  constructor(components: PrivateHostComponents) {
    this.#components = components
    const { libp2p, mayRead, isSource, onRefused } = components
    const handle: Libp2p['handle'] = (protocols, handler, options) =>
      libp2p.handle(
        protocols,
        (stream, connection) => {
          const peer = connection.remotePeer.toString()
          this.#isServed.set(connection, mayRead(peer))
          return mayRead(peer) ? handler(stream, connection) : onRefused(stream, peer)
        },
        options
      )
    const register: Libp2p['register'] = (protocol, topology) => {
      const onConnect: Topology['onConnect'] = (peer, connection) => {
        this.#announce.set(connection, () => void topology.onConnect?.(peer, connection))
        this.#updateAsked(connection)
      }
      return libp2p.register(protocol, { ...topology, onConnect })
    }
    // An answer may already be queued when its node is removed.
    const dialProtocol: Libp2p['dialProtocol'] = async (peer, protocols, options) => {
      const id = (peer as PeerId).toString()
      if (!mayRead(id) && !isSource(id)) throw new Error(`${id} is neither a source nor a reader of this IPFS node`)
      return await libp2p.dialProtocol(peer, protocols, options)
    }
    // Bitswap calls this at its start, and would send its requests to all of them.
    const getConnections = (): Connection[] => []
    const replaced = { handle, register, dialProtocol, getConnections }
    this.libp2p = Object.create(libp2p, Object.getOwnPropertyDescriptors(replaced)) as Libp2p
  }

  /**
   * Must be called after the known nodes have changed. Closes the connections on which bitswap has to start again: a node that has lost a right must lose its
   * streams and waiting requests too, and a node whose requests were ignored repeats them on a new connection.
   */
  update(): void {
    const { libp2p, mayRead, isSource } = this.#components
    for (const connection of libp2p.getConnections()) {
      const peer = connection.remotePeer.toString()
      const isOutdated =
        this.#isServed.get(connection) === !mayRead(peer) || (this.#isAsked.has(connection) && !isSource(peer))
      if (isOutdated) connection.abort(new Error('the rights of the node have changed'))
      else this.#updateAsked(connection)
    }
  }

  #updateAsked(connection: Connection): void {
    const announce = this.#announce.get(connection)
    if (announce === undefined || !this.#components.isSource(connection.remotePeer.toString())) return
    this.#announce.delete(connection)
    this.#isAsked.add(connection)
    announce()
  }
}
