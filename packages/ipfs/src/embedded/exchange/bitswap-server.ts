/**
 * Answers the bitswap requests of other nodes, using `@helia/bitswap`. The library is never asked to fetch a block.
 *
 * Bitswap uses the same protocol for requests and responses, so this file reads all incoming streams. It passes
 * responses to `bitswap-client.ts`. It passes requests to the library if the sender may read from this node, and
 * ignores them otherwise.
 *
 * The library expects a Helia node. It is given only the few parts that it uses, because `import('helia')` would also
 * load WebRTC, UPnP and more (decision 0066).
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { withBitswap } from '@helia/bitswap'
import type { Helia } from '@helia/interface'
import type { Connection, Libp2p, PeerId, Stream, StreamHandler } from '@libp2p/interface'
import { forwardTo, type SendLimit } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { MAX_BLOCK_BYTES } from '../../dag/cids.ts'
import type { DenyList } from '../../deny/deny-list.ts'
import { requestsOf, withholding } from '../transport/bitswap-frames.ts'
import type { BitswapClient } from './bitswap-client.ts'
import { BitswapReader } from './bitswap-reader.ts'

/**
 * The error for a missing block, created once because creating errors is slow. The library never tells other nodes that
 * it no longer wants a block. Each time a node sends a message, the library checks all blocks that the node has ever
 * requested, up to `maxWantListSize`. If `has` returned false instead of throwing this error, the library would create
 * a new error for each missing block.
 */
const NOT_FOUND = Object.assign(new Error('the block is not here'), { name: 'NotFoundError' })

const OPTIONS = {
  maxInboundStreams: 64,
  maxOutboundStreams: 64,
  // This limits how long one unresponsive node can delay the responses to other nodes.
  messageSendTimeout: 2000,
  // Other nodes send messages of up to 4 MiB. Outgoing messages only need to fit one block, which has at most 2 MiB.
  // Smaller messages let the receiver process one message while the next one arrives.
  maxIncomingMessageSize: 4 * 1024 * 1024 + 64 * 1024,
  maxOutgoingMessageSize: MAX_BLOCK_BYTES + 64 * 1024,
  // The number of blocks that one node can request at once. The library reads all of them into memory together. The
  // value is above the number of blocks that the pins of one node request at a time (`pin-fetcher.ts`). The library's
  // documentation uses a different name for this option.
  maxWantListSize: 384
}

/** Read access to the blocks that are stored on this node. */
export interface LocalBlocks {
  has(cid: CID): boolean
  get(cid: CID): Uint8Array | undefined
}

export interface BitswapServerComponents {
  readonly libp2p: Libp2p
  /** Only public blocks, even for sources. A source that speaks bitswap is a Kubo, which could not withhold a block. */
  readonly blocks: LocalBlocks
  readonly client: Pick<BitswapClient, 'interestIn' | 'onProgress' | 'onMessage'>
  /** Whether the requests of a node are answered. Call `closeOutdated` whenever the result may have changed. */
  readonly mayRead: (peer: string) => boolean
  /** Returns the list of blocks that must not be sent to a node. */
  readonly deniedTo: (peer: string) => DenyList
  readonly isSource: (peer: string) => boolean
  readonly limit: SendLimit
}

type HeliaNode = Helia & { readonly libp2p: Libp2p }
type Mixin = Parameters<HeliaNode['addMixin']>[0]
type Broker = Exclude<Parameters<HeliaNode['addBlockBroker']>[0], (components: never) => unknown>

export class BitswapServer {
  readonly #components: BitswapServerComponents
  readonly #reader: BitswapReader
  /**
   * Records, for each connection that has carried a bitswap stream, whether its node was allowed to read at that time.
   */
  readonly #isServed = new WeakMap<Connection, boolean>()
  #broker: (Broker & { stop?: () => Promise<void> }) | undefined
  /** Whether any request has arrived yet. Until then, the library need not be notified of new blocks. */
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

  /** Sends a block that was just stored or published to the nodes that are waiting for it. */
  onStored(cid: CID): void {
    if (this.#wasAsked && this.#components.blocks.has(cid)) this.#broker?.announce?.(cid).catch(() => undefined)
  }

  /**
   * Closes the connections of the nodes that have gained or lost the right to read. For a node that has lost the right,
   * this also discards its streams and pending requests. A node that has gained the right reconnects and repeats the
   * requests that were ignored.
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
   * Opens the stream on which the library sends a response. The library does not say for which node it reads a block,
   * so denied blocks cannot be filtered when they are read. They are removed from each message when it is sent.
   */
  readonly #dialProtocol: Libp2p['dialProtocol'] = async (peer, protocols, options) => {
    const { libp2p, mayRead, deniedTo, isSource, limit } = this.#components
    const id = (peer as PeerId).toString()
    // The right to read is checked again, because a response may have been queued before the node lost that right.
    if (!mayRead(id)) throw new Error(`${id} may not read from this IPFS node`)
    const stream = await libp2p.dialProtocol(peer, protocols, options)
    const sendNow: Stream['send'] = (frame) => {
      const list = deniedTo(id)
      return stream.send(list.isEmpty ? frame : withholding(frame.subarray(), (cid) => list.block(cid) !== 'allowed'))
    }
    // If there is a limit, a frame is held back. The library then calls `onDrain`, which sends it.
    let held: Parameters<Stream['send']>[0] | undefined
    const send: Stream['send'] = (frame) => {
      held = limit.isOn ? frame : undefined
      return held === undefined && sendNow(frame)
    }
    const onDrain: Stream['onDrain'] = async (draining) => {
      if (held !== undefined) await limit.take(held.byteLength, isSource(id) ? 'member' : 'stranger', draining?.signal)
      if (held === undefined || !sendNow(held)) await stream.onDrain(draining)
    }
    return forwardTo(() => stream, { send, onDrain })
  }
}

/**
 * Gives the library a stand-in for the real stream, and returns a function that feeds a message into the stand-in.
 *
 * The stand-in must have no `status` property. The library aborts a stream with the status `open` after ten idle
 * seconds. Kubo, however, uses one stream for as long as it is connected, and would request no more blocks after such
 * an abort.
 */
function standIn(real: Stream, connection: Connection, handler: StreamHandler): (frame: Uint8Array) => void {
  const stream = Object.assign(new EventTarget(), {
    close: () => Promise.resolve(),
    abort: (error: Error) => real.abort(error)
  })
  void handler(stream as unknown as Stream, connection)
  // Messages are delayed until the next turn of the event loop, because the library starts listening only after it has
  // closed its side of the stream.
  const listening = nextTurn()
  return (data) => void listening.then(() => stream.dispatchEvent(new MessageEvent('message', { data })))
}
