/**
 * Connections of their own for the blocks between known nodes: TLS directly on a TCP socket, at the port of libp2p (decision 0070).
 *
 * The node that receives the blocks dials, because only that end can read into its own memory. It does so in the background when blocks begin to flow.
 * Until then, and wherever it fails, they travel over libp2p.
 */

import { once } from 'node:events'
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { BoundedMap, errorMessage, type Logger } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { TlsIdentity } from '@quorate/wire/hosts'
import { MAX_BLOCK_BYTES } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import { type Answer, DirectLink, type Parts } from './direct-link.ts'
import type { SharedPort } from './shared-port.ts'

const ALPN = 'quorate-blocks/1'
/** The call of the block protocol that announces a connection. Older releases refuse it. */
export const ANNOUNCE = 'direct'
const MAX_MESSAGE_BYTES = MAX_BLOCK_BYTES + 2048
/** 256 CIDs of up to 255 bytes. */
const MAX_REQUEST_BYTES = 64 * 1024
const READ_BYTES = 64 * 1024
const CONNECT_MS = 5000
/** The end that has dialled closes a connection after this time without a byte, and the other end after twice as long. */
const SILENCE_MS = 20_000
/** How long a node is not dialled after a failure. */
const PAUSE_MS = 60_000
/** In each direction. */
const MAX_LINKS = 64
const MAX_HANDSHAKES = 16

export interface DirectLinksComponents {
  readonly rpc: RpcEndpoint
  readonly port: SharedPort
  readonly identity: TlsIdentity
  /** Where a source listens, if this node can expect to reach it there. */
  readonly addressOf: (node: string) => { readonly host: string; readonly port: number } | undefined
  readonly mayRead: (node: string) => boolean
  /** Both check the rights of the node at each call. */
  readonly answerGet: (node: string) => Answer
  readonly answerPut: (node: string) => Answer
  readonly logger: Logger
}

export class DirectLinks {
  readonly #parts: DirectLinksComponents
  readonly #dialled = new Map<string, DirectLink>()
  readonly #accepted = new Map<string, DirectLink>()
  /** By `performance.now()`. Also for the nodes that are being dialled. */
  readonly #pausedUntilMs = new BoundedMap<string, number>(4096)
  /** The nodes that have announced a connection. */
  readonly #expected = new Map<string, NodeJS.Timeout>()
  readonly #handshakes = new Set<AbortController>()
  #isStopped = false

  constructor(components: DirectLinksComponents) {
    this.#parts = components
    components.rpc.handle(ANNOUNCE, (_request, { peer }) => {
      if (this.#accepted.size + this.#expected.size >= MAX_LINKS)
        throw new IpfsRequestError(`this node has ${MAX_LINKS} direct connections`)
      this.#forget(peer)
      this.#expected.set(peer, setTimeout(() => this.#forget(peer), CONNECT_MS).unref())
      components.port.take = (socket) => void this.#accept(socket)
      return new Uint8Array(0)
    })
  }

  /** The answer of a source to a list of CIDs. Undefined if it must be asked over libp2p. @param optional - see `DirectLink.call` */
  get(node: string, request: Uint8Array, optional?: AbortSignal): AsyncIterable<Uint8Array> | undefined {
    const link = this.#dialled.get(node)
    return link?.hasRoom === true ? link.call([request], optional) : undefined
  }

  /** Sends blocks of an upload. Undefined if they must go over libp2p. */
  put(node: string, message: Parts): Promise<unknown> | undefined {
    const link = this.#accepted.get(node)
    return link?.hasRoom === true ? drain(link.call(message)) : undefined
  }

  /** To be called when many bytes come from a source over libp2p. */
  prepare(node: string): void {
    if (this.#dialled.has(node) || (this.#pausedUntilMs.get(node) ?? 0) > performance.now()) return
    if (this.#isStopped || this.#dialled.size + this.#handshakes.size >= MAX_LINKS) return
    this.#pause(node)
    this.#handshake((signal) => this.#dial(node, signal)).catch((error: unknown) =>
      this.#parts.logger.debug({ peer: node, error: errorMessage(error) }, 'no direct connection to an IPFS node')
    )
  }

  /** To be called when libp2p has lost a node. */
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

  #pause(node: string): void {
    this.#pausedUntilMs.set(node, performance.now() + PAUSE_MS)
  }

  #forget(node: string): void {
    clearTimeout(this.#expected.get(node))
    this.#expected.delete(node)
    if (this.#expected.size === 0) this.#parts.port.take = undefined
  }

  /** @param work - its signal aborts at the time limit, and if it fails. It must destroy the socket then */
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
    // The other end sends nothing before this first call, and answers it if it accepts this node.
    await drain(link.call([]))
    this.#keep(this.#dialled, node, link, socket, SILENCE_MS)
    this.#pausedUntilMs.delete(node)
    socket.once('close', () => link?.hasFailed === true && this.#pause(node))
  }

  /** Never rejects. */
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
    }).catch((error: unknown) => logger.debug({ error: errorMessage(error) }, 'refused a direct connection'))
  }

  async #peerOf(socket: TLSSocket): Promise<string> {
    if (socket.alpnProtocol !== ALPN) throw new Error('it speaks another protocol')
    return String(await this.#parts.identity.peerOf(socket))
  }

  /** A node has one link in each direction. */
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
