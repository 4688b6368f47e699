/**
 * Answers the bitswap requests of other nodes, with `@helia/bitswap`. The library is never asked to fetch a block.
 *
 * Bitswap has one protocol for requests and answers, so this file reads all incoming streams. It passes the answers to
 * `bitswap-client.ts`, and the requests of the nodes that may read to the library. Other requests are ignored.
 *
 * The library expects a Helia node. It gets only the few parts that it uses, because `import('helia')` also loads WebRTC,
 * UPnP and more (decision 0066).
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { withBitswap } from '@helia/bitswap'
import type { Helia } from '@helia/interface'
import type { Connection, Libp2p, PeerId, Stream, StreamHandler } from '@libp2p/interface'
import type { CID } from 'multiformats/cid'
import { MAX_BLOCK_BYTES } from '../../dag/cids.ts'
import type { DenyList } from '../../deny/deny-list.ts'
import type { BitswapClient } from './bitswap-client.ts'
import { requestsOf, withholding } from './bitswap-frames.ts'
import { BitswapReader } from './bitswap-reader.ts'

/**
 * Created once. The library never tells other nodes that a block is no longer wanted, and with each message of a node it looks for all blocks that the
 * node has ever wanted, up to `maxWantListSize`. If `has` returned false, it would create an error for each of them.
 */
const NOT_FOUND = Object.assign(new Error('the block is not here'), { name: 'NotFoundError' })

const OPTIONS = {
  maxInboundStreams: 64,
  maxOutboundStreams: 64,
  // This limits the time for which a node that hangs delays the answers to others.
  messageSendTimeout: 2000,
  // Other nodes send up to 4 MiB, and a block has at most 2 MiB. With smaller messages, the receiver can process one while
  // the next arrives.
  maxIncomingMessageSize: 4 * 1024 * 1024 + 64 * 1024,
  maxOutgoingMessageSize: MAX_BLOCK_BYTES + 64 * 1024,
  // The number of blocks that one node can request at once. The library reads all of them into memory together. It is above
  // the number that the pins of a node request at a time (`pin-fetcher.ts`). The library's manual has another name for it.
  maxWantListSize: 384
}

/** The blocks of this node. */
export interface LocalBlocks {
  has(cid: CID): boolean
  get(cid: CID): Uint8Array | undefined
}

export interface BitswapServerComponents {
  readonly libp2p: Libp2p
  readonly blocks: LocalBlocks
  readonly client: Pick<BitswapClient, 'interestIn' | 'onProgress' | 'onMessage'>
  /** Whether the requests of a node are answered. Call `closeOutdated` when that changes. */
  readonly mayRead: (peer: string) => boolean
  /** The blocks that a node does not get. */
  readonly deniedTo: (peer: string) => DenyList
}

type HeliaNode = Helia & { readonly libp2p: Libp2p }
type Mixin = Parameters<HeliaNode['addMixin']>[0]
type Broker = Exclude<Parameters<HeliaNode['addBlockBroker']>[0], (components: never) => unknown>

export class BitswapServer {
  readonly #components: BitswapServerComponents
  readonly #reader: BitswapReader
  /** For each connection that has had a bitswap stream, whether its requests were answered. */
  readonly #isServed = new WeakMap<Connection, boolean>()
  #broker: (Broker & { stop?: () => Promise<void> }) | undefined
  /** Until the first request, the library need not be told of each new block. */
  #wasAsked = false

  constructor(components: BitswapServerComponents) {
    this.#components = components
    const { client, mayRead } = components
    this.#reader = new BitswapReader({
      interestIn: (peer) => {
        const interest = client.interestIn(peer)
        return interest === 'none' && mayRead(peer) ? 'asked' : interest
      },
      onProgress: (peer) => client.onProgress(peer)
    })
  }

  async start(): Promise<void> {
    const { libp2p, blocks } = this.#components
    const handle: Libp2p['handle'] = (protocols, handler, options) =>
      libp2p.handle(protocols, (stream, connection) => this.#read(stream, connection, handler), options)
    let mixin: Mixin | undefined
    const parts = {
      status: 'starting',
      libp2p: Object.create(libp2p, { handle: { value: handle }, dialProtocol: { value: this.#dialProtocol } }),
      logger: libp2p.logger,
      blockstore: {
        has: (cid: CID) => {
          if (!blocks.has(cid)) throw NOT_FOUND
          return true
        },
        async *get(cid: CID) {
          const bytes = blocks.get(cid)
          if (bytes === undefined) throw NOT_FOUND
          yield bytes
        }
      },
      addMixin: (added: Mixin) => {
        mixin = added
      },
      hasBlockBroker: () => this.#broker !== undefined,
      addBlockBroker: (added: Broker) => {
        this.#broker = added
      }
    } as unknown as HeliaNode
    withBitswap(parts, OPTIONS)
    await mixin?.start?.(parts)
    if (this.#broker === undefined) throw new Error('@helia/bitswap did not start')
  }

  async stop(): Promise<void> {
    await this.#broker?.stop?.()
  }

  /** Sends a block that was just stored to the nodes that are waiting for it. */
  onStored(cid: CID): void {
    if (this.#wasAsked) this.#broker?.announce?.(cid).catch(() => undefined)
  }

  /**
   * Closes the connections of the nodes that have gained or lost the right to read. A node that has lost it must lose its
   * streams and waiting requests too, and a node whose requests were ignored repeats them on a new connection.
   */
  closeOutdated(): void {
    const { libp2p, mayRead } = this.#components
    for (const connection of libp2p.getConnections())
      if (this.#isServed.get(connection) === !mayRead(connection.remotePeer.toString()))
        connection.abort(new Error('the rights of the node have changed'))
  }

  #read(stream: Stream, connection: Connection, handler: StreamHandler): void {
    const peer = connection.remotePeer.toString()
    const isServed = this.#components.mayRead(peer)
    this.#isServed.set(connection, isServed)
    let pass: ((frame: Uint8Array) => void) | undefined
    this.#reader.read(stream, peer, (message) => {
      for (const frame of isServed ? requestsOf(message) : []) {
        this.#wasAsked = true
        pass ??= standIn(stream, connection, handler)
        pass(frame)
      }
      this.#components.client.onMessage(peer, message)
    })
  }

  /**
   * Opens a stream for an answer of the library. The library reads blocks without saying for which node, so the denied
   * blocks are taken out of each message when it is sent.
   */
  readonly #dialProtocol: Libp2p['dialProtocol'] = async (peer, protocols, options) => {
    const { libp2p, mayRead, deniedTo } = this.#components
    const id = (peer as PeerId).toString()
    // An answer may already be queued when its node loses the right to read.
    if (!mayRead(id)) throw new Error(`${id} may not read from this IPFS node`)
    const stream = await libp2p.dialProtocol(peer, protocols, options)
    const send: Stream['send'] = (frame) => {
      const list = deniedTo(id)
      return stream.send(list.isEmpty ? frame : withholding(frame.subarray(), (cid) => list.block(cid) !== 'allowed'))
    }
    return new Proxy(stream, {
      get: (_stream, key) => {
        const value: unknown = key === 'send' ? send : Reflect.get(stream, key)
        return typeof value === 'function' ? value.bind(stream) : value
      }
    })
  }
}

/**
 * Gives the library a stream in place of the real one, and returns the function that writes to it.
 *
 * The stand-in must have no `status`. The library aborts a stream whose status is `open` after ten idle seconds, but Kubo
 * uses one stream as long as it is connected, and would request no more blocks.
 */
function standIn(real: Stream, connection: Connection, handler: StreamHandler): (frame: Uint8Array) => void {
  const stream = Object.assign(new EventTarget(), {
    close: () => Promise.resolve(),
    abort: (error: Error) => real.abort(error)
  })
  void handler(stream as unknown as Stream, connection)
  // The library listens only after it has closed its side.
  const listening = nextTurn()
  return (data) => void listening.then(() => stream.dispatchEvent(new MessageEvent('message', { data })))
}
