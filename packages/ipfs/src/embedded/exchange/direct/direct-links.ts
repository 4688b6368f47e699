/**
 * Manages direct connections, which transfer blocks between known nodes without going through libp2p. A direct
 * connection is plain TLS on a TCP socket, and uses the same port as libp2p (decision 0070).
 *
 * The node that receives the blocks dials, because only the dialling end can read into a buffer of its own. It dials in
 * the background when a bulk transfer begins. Until the connection is open, and whenever it fails, the blocks are sent
 * over libp2p.
 */

import { once } from 'node:events'
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { BoundedMap, errorMessage, type Logger } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { TlsIdentity } from '@quorate/wire/hosts'
import { MAX_BLOCK_BYTES } from '../../../dag/cids.ts'
import { IpfsRequestError } from '../../../errors.ts'
import { type Answer, DirectLink, type Parts } from './direct-link.ts'
import type { SharedPort } from './shared-port.ts'

const ALPN = 'quorate-blocks/1'
/**
 * The call of the block protocol with which a node announces that it is about to open a direct connection.
 */
export const ANNOUNCE = 'direct'
const MAX_MESSAGE_BYTES = MAX_BLOCK_BYTES + 2048
/** Maximum size of a request, which is enough for 256 CIDs of up to 255 bytes each. */
const MAX_REQUEST_BYTES = 64 * 1024
const READ_BYTES = 64 * 1024
const CONNECT_MS = 5000
const OPENING_MS = 100
/**
 * The idle timeout. The end that dialled closes the connection after this long without any traffic, and the other end
 * after twice as long.
 */
const SILENCE_MS = 20_000
/** After a failure, how long to wait before dialling the same node again. */
const PAUSE_MS = 60_000
/** Maximum number of dialled connections, and also the maximum number of accepted connections. */
const MAX_LINKS = 64
const MAX_HANDSHAKES = 16

export interface DirectLinksComponents {
  readonly rpc: RpcEndpoint
  readonly port: SharedPort
  readonly identity: TlsIdentity
  /** Returns the host and port at which a node listens, or undefined if this node cannot expect to reach it there. */
  readonly addressOf: (node: string) => { readonly host: string; readonly port: number } | undefined
  readonly mayRead: (node: string) => boolean
  /**
   * `answerGet` and `answerPut` return the handlers for the calls from one node. Both handlers must check that node's
   * rights on every call.
   */
  readonly answerGet: (node: string) => Answer
  readonly answerPut: (node: string) => Answer
  readonly logger: Logger
}

export class DirectLinks {
  readonly #parts: DirectLinksComponents
  readonly #dialled = new Map<string, DirectLink>()
  readonly #accepted = new Map<string, DirectLink>()
  /**
   * The time (`performance.now()`) until which each node must not be dialled. A node also has an entry while a dial to
   * it is in progress.
   */
  readonly #pausedUntilMs = new BoundedMap<string, number>(4096)
  /**
   * The nodes that have announced a connection but not opened it yet, each with the timer that expires the
   * announcement.
   */
  readonly #expected = new Map<string, NodeJS.Timeout>()
  readonly #opening = new Map<string, PromiseWithResolvers<void>>()
  readonly #handshakes = new Set<AbortController>()
  #isStopped = false

  constructor(components: DirectLinksComponents) {
    this.#parts = components
    components.rpc.handle(ANNOUNCE, (_request, { peer }) => {
      if (this.#accepted.size + this.#expected.size >= MAX_LINKS)
        throw new IpfsRequestError(`this node has ${MAX_LINKS} direct connections`)
      this.#forget(peer)
      this.#expected.set(peer, setTimeout(() => this.#forget(peer), CONNECT_MS).unref())
      if (!this.#opening.has(peer)) {
        this.#opening.set(peer, Promise.withResolvers())
        setTimeout(() => this.#endOpening(peer), OPENING_MS).unref()
      }
      components.port.take = (socket) => void this.#accept(socket)
      return new Uint8Array(0)
    })
  }

  isOpen(node: string): boolean {
    return this.#dialled.has(node)
  }

  /**
   * Requests a list of CIDs from a node over its direct connection, and returns the messages of the response. Returns
   * undefined if no direct connection is available, in which case the caller must use libp2p.
   *
   * @param optional - see `DirectLink.call`
   */
  get(node: string, request: Uint8Array, optional?: AbortSignal): AsyncIterable<Uint8Array> | undefined {
    const link = this.#dialled.get(node)
    return link?.hasRoom === true ? link.call([request], optional) : undefined
  }

  /**
   * Sends blocks of an upload to a node over its direct connection. Returns undefined if no direct connection is
   * available, in which case the caller must use libp2p.
   */
  put(node: string, message: Parts): Promise<unknown> | undefined {
    const link = this.#accepted.get(node)
    return link?.hasRoom === true ? drain(link.call(message)) : undefined
  }

  /**
   * Returns a promise if a node has just announced a connection. It resolves when that is open, or soon in any case.
   * Until then, blocks over libp2p would only slow down the handshake, and cost several times as much.
   */
  opening(node: string): Promise<void> | undefined {
    return this.#opening.get(node)?.promise
  }

  /** Resolves when a node has received the blocks that were sent over its direct connection, if it has one. */
  async probe(node: string): Promise<void> {
    await this.put(node, [])?.catch(() => undefined)
  }

  /**
   * Starts opening a direct connection to a node in the background, unless there is one already. Call this when the
   * node sends a lot of data over libp2p.
   */
  prepare(node: string): void {
    if (this.#dialled.has(node) || (this.#pausedUntilMs.get(node) ?? 0) > performance.now()) return
    if (this.#isStopped || this.#dialled.size + this.#handshakes.size >= MAX_LINKS) return
    this.#pause(node)
    this.#handshake((signal) => this.#dial(node, signal)).catch((error: unknown) =>
      this.#parts.logger.debug({ peer: node, error: errorMessage(error) }, 'no direct connection to an IPFS node')
    )
  }

  /** Closes the direct connections to a node. Call this when the node's libp2p connection has closed. */
  onDisconnected(node: string): void {
    for (const links of [this.#dialled, this.#accepted]) links.get(node)?.close(new IpfsRequestError('it is gone'))
    this.#pausedUntilMs.delete(node)
  }

  stop(): void {
    this.#isStopped = true
    for (const handshake of this.#handshakes) handshake.abort()
    for (const node of [...this.#expected.keys()]) this.#forget(node)
    for (const node of [...this.#dialled.keys(), ...this.#accepted.keys()]) this.onDisconnected(node)
  }

  #endOpening(node: string): void {
    this.#opening.get(node)?.resolve()
    this.#opening.delete(node)
  }

  #pause(node: string): void {
    this.#pausedUntilMs.set(node, performance.now() + PAUSE_MS)
  }

  #forget(node: string): void {
    clearTimeout(this.#expected.get(node))
    this.#expected.delete(node)
    if (this.#expected.size === 0) this.#parts.port.take = undefined
  }

  /**
   * Runs a handshake with a timeout.
   *
   * @param work - performs the handshake. Its signal aborts on timeout and also if `work` fails. `work` must destroy
   *   its socket when the signal aborts
   */
  async #handshake(work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const failing = new AbortController()
    const timer = setTimeout(() => failing.abort(), CONNECT_MS)
    this.#handshakes.add(failing)
    try {
      await work(failing.signal)
    } catch (error) {
      failing.abort()
      throw error
    } finally {
      clearTimeout(timer)
      this.#handshakes.delete(failing)
    }
  }

  async #dial(node: string, signal: AbortSignal): Promise<void> {
    const { rpc, identity, addressOf, answerPut } = this.#parts
    const address = addressOf(node)
    if (address === undefined) throw new Error('it has no TCP address that this node can reach')
    await rpc.call(node, ANNOUNCE, new Uint8Array(0), { signal })
    const buffer = Buffer.allocUnsafeSlow(READ_BYTES)
    let link: DirectLink | undefined
    const callback = (length: number): boolean => link?.read(buffer, length) ?? false
    const socket = await identity.dial({ ...address, signal, onread: { buffer, callback } }, [ALPN])
    if ((await this.#peerOf(socket)) !== node) throw new Error('another node listens at its address')
    signal.throwIfAborted()
    link = new DirectLink(socket, MAX_MESSAGE_BYTES, answerPut(node))
    // This empty call confirms the connection. The other end sends nothing before it, and answers it only if it accepts
    // this node.
    await drain(link.call([]))
    this.#keep(this.#dialled, node, link, socket, SILENCE_MS)
    this.#pausedUntilMs.delete(node)
    socket.once('close', () => link?.hasFailed === true && this.#pause(node))
  }

  /**
   * Performs the handshake on an incoming socket, and keeps the connection if its node has announced it and may read.
   * Never rejects.
   */
  async #accept(raw: Socket): Promise<void> {
    const { identity, mayRead, answerGet, logger } = this.#parts
    if (this.#isStopped || this.#handshakes.size >= MAX_HANDSHAKES) return void raw.destroy()
    await this.#handshake(async (signal) => {
      signal.addEventListener('abort', () => raw.destroy())
      const socket = await identity.accept(raw, [ALPN])
      const node = await this.#peerOf(socket)
      if (!this.#expected.has(node) || !mayRead(node)) throw new Error(`${node} is not expected`)
      this.#forget(node)
      const [first] = (await once(socket, 'data', { signal })) as [Buffer]
      const link = new DirectLink(socket, MAX_REQUEST_BYTES, answerGet(node))
      this.#keep(this.#accepted, node, link, socket, 2 * SILENCE_MS)
      const read = (chunk: Buffer): void => void (link.read(chunk) || socket.pause())
      socket.on('data', read)
      read(first)
      this.#endOpening(node)
    }).catch((error: unknown) => logger.debug({ error: errorMessage(error) }, 'refused a direct connection'))
  }

  async #peerOf(socket: TLSSocket): Promise<string> {
    if (socket.alpnProtocol !== ALPN) throw new Error('it speaks another protocol')
    return String(await this.#parts.identity.peerOf(socket))
  }

  /** Registers a new link. A node has at most one link in each direction, so an earlier link is closed. */
  #keep(links: Map<string, DirectLink>, node: string, link: DirectLink, socket: TLSSocket, silenceMs: number): void {
    if (socket.destroyed) throw new Error('it has closed the connection')
    links.get(node)?.close(new IpfsRequestError('it has connected again'))
    links.set(node, link)
    socket.setNoDelay().setTimeout(silenceMs, () => link.close(new IpfsRequestError(`${node} is silent`)))
    socket.once('close', () => links.get(node) === link && links.delete(node))
    this.#parts.logger.debug({ peer: node, isReceiver: links === this.#dialled }, 'a direct connection is open')
  }
}

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _item of items);
}
