/**
 * Limits HTTP/1.1 pipelining. The server handles only one request per connection at a time, and stops reading from a
 * connection while a further request is waiting on it. Used by every HTTP server of the service.
 *
 * By default, Node starts all requests that it has read and buffers their responses in memory. It also parses all data
 * from one socket read at once, which can be thousands of requests. This module therefore feeds Node's parser one
 * request at a time.
 */

import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Server as TlsServer } from 'node:tls'
import { Turns } from '@quorate/base'
import { ReadShare, readBudget } from './read-budget.ts'

const END_OF_HEAD = Buffer.from('\r\n\r\n')
/**
 * Minimum size of the pieces in which a request body is fed to the parser. The input is split at each `END_OF_HEAD`,
 * and a body could contain that sequence any number of times. A piece of this size has room for at most 15 pipelined
 * requests.
 */
const MIN_BODY_PIECE_BYTES = 256
/**
 * Data up to this size is parsed immediately. More data may have to wait for its turn on the event loop, because
 * parsing it can take 10 ms if it is a body with one-byte chunks.
 */
const SMALL_READ_BYTES = 2048

const isUpload = ({ method }: IncomingMessage): boolean => method === 'POST' || method === 'PUT'

const turns = new Turns(256)

/**
 * Installs the limit on a server. Call this after the server's `request` listeners have been added, and before it
 * accepts connections.
 */
export function limitPipelining(server: Server): void {
  const lines = new WeakMap<Socket, RequestQueue>()
  server.on(server instanceof TlsServer ? 'secureConnection' : 'connection', (socket: Socket) => {
    lines.set(socket, new RequestQueue(socket))
  })
  const inOrder =
    (answer: RequestListener): RequestListener =>
    (request, response) =>
      lines.get(request.socket)!.add(request, response, answer)
  const listeners = server.listeners('request') as RequestListener[]
  server.removeAllListeners('request').on(
    'request',
    inOrder((request, response) => {
      for (const listener of listeners) listener.call(server, request, response)
    })
  )
  // Without this listener, Node would send the 417 response itself, and the request would bypass the queue.
  server.on(
    'checkExpectation',
    inOrder((_request, response) => void response.writeHead(417).end())
  )
}

/** Feeds the data of one connection to Node's parser, and starts the connection's requests one at a time. */
class RequestQueue {
  readonly #socket: Socket
  /** Node's own `data` listener, which runs its HTTP parser. */
  readonly #parse: (bytes: Buffer) => void
  #latest: IncomingMessage | undefined
  /** Number of requests that have been parsed but not started. */
  #waitingCount = 0
  /**
   * Whether this class has paused the socket. Node also pauses sockets, and this class must not resume a socket that
   * Node has paused.
   */
  #hasPaused = false
  #turn: 'none' | 'awaited' | 'granted' = 'none'
  /** Charges the read budget for data that has been received but not parsed. */
  #share: ReadShare | undefined

  constructor(socket: Socket) {
    this.#socket = socket
    this.#parse = socket.listeners('data').at(-1) as (bytes: Buffer) => void
    // Adding our own `data` listener stops Node from passing the data to its parser directly.
    socket.off('data', this.#parse).on('data', (bytes: Buffer) => this.#receive(bytes))
    socket.on('close', () => this.#share?.close())
  }

  add(request: IncomingMessage, response: ServerResponse, answer: RequestListener): void {
    this.#latest = request
    // Node assigns the socket to a response only after the previous response on the connection has ended.
    if (response.socket !== null) return void answer(request, response)
    this.#waitingCount++
    response.once('socket', () => {
      void turns.next().then(() => {
        if (this.#socket.destroyed) return
        this.#waitingCount--
        answer(request, response)
        this.#resume()
      })
    })
  }

  #receive(bytes: Buffer): void {
    const socket = this.#socket
    this.#hasPaused = false
    let at = 0
    while (at < bytes.length && socket.writable) {
      if (!socket.isPaused() && !this.#mayParse(bytes.length - at)) {
        this.#hasPaused = true
        socket.pause()
      }
      if (socket.isPaused()) {
        socket.unshift(bytes.subarray(at))
        // Also charge for one more read, because a paused socket keeps reading until its buffer is full.
        this.#hold(bytes.length + (bytes.length > SMALL_READ_BYTES ? socket.readableHighWaterMark : 0))
        return
      }
      const found = bytes.indexOf(END_OF_HEAD, this.#latest?.complete === false ? at + MIN_BODY_PIECE_BYTES : at)
      // A large body can be slow to parse, so only a POST or PUT body is parsed in large pieces.
      const maxBytes = this.#latest?.complete === false && !isUpload(this.#latest) ? SMALL_READ_BYTES : bytes.length
      const end = Math.min(at + maxBytes, found === -1 ? bytes.length : found + END_OF_HEAD.length)
      this.#parse(end - at === bytes.length ? bytes : bytes.subarray(at, end))
      at = end
    }
    this.#hold(0)
  }

  #mayParse(bytes: number): boolean {
    if (this.#waitingCount > 0 || this.#turn === 'awaited') return false
    const isGranted = this.#turn === 'granted'
    this.#turn = 'none'
    if (isGranted || bytes <= SMALL_READ_BYTES || turns.tryNext()) return true
    this.#turn = 'awaited'
    void turns.next().then(() => {
      this.#turn = 'granted'
      this.#resume()
    })
    return false
  }

  #resume(): void {
    if (!this.#hasPaused || this.#waitingCount > 0) return
    this.#hasPaused = false
    this.#socket.resume()
  }

  #hold(bytes: number): void {
    // Charge only if pipelined requests are waiting. An upload that this peer has paused is not the caller's fault.
    if (bytes > 0 && this.#waitingCount > 0) {
      this.#share ??= new ReadShare(readBudget, this.#socket)
      this.#share.hold(bytes - this.#share.heldBytes)
    } else if (bytes === 0 && this.#share !== undefined) {
      this.#share.close()
      this.#share = undefined
    }
  }
}
