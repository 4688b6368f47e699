/**
 * Lets an HTTP server answer one request of each connection at a time, and stops reading a connection on which the next one waits. Node itself starts
 * all requests that it has read, and keeps their answers in memory. It also parses all bytes of a read at once, which can be thousands of requests, so
 * this gives it one after the other. Used by every HTTP server of the service.
 */

import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Server as TlsServer } from 'node:tls'
import { Turns } from '@quorate/base'
import { ReadShare, readBudget } from './read-budget.ts'

const END_OF_HEAD = Buffer.from('\r\n\r\n')
/** A body may contain `END_OF_HEAD` any number of times, so it is not cut into smaller pieces. They have room for at most 15 requests. */
const MIN_BODY_PIECE_BYTES = 256
/** Smaller reads are parsed at once. A larger one can take 10 ms, if it is a body with chunks of one byte. */
const SMALL_READ_BYTES = 2048

const isUpload = ({ method }: IncomingMessage): boolean => method === 'POST' || method === 'PUT'

const turns = new Turns(256)

/** Call it after the server has its listeners for `request`, and before it has connections. */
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
  // Node would send this answer itself, without an event.
  server.on(
    'checkExpectation',
    inOrder((_request, response) => void response.writeHead(417).end())
  )
}

/** The requests of one connection. */
class RequestQueue {
  readonly #socket: Socket
  /** Node's listener for `data`. */
  readonly #parse: (bytes: Buffer) => void
  #latest: IncomingMessage | undefined
  /** The requests that are parsed and not started. */
  #waitingCount = 0
  /** Whether this class has paused the socket. Node also pauses it, and only Node may end such a pause. */
  #hasPaused = false
  #turn: 'none' | 'awaited' | 'granted' = 'none'
  /** Counts the bytes that are not parsed. */
  #share: ReadShare | undefined

  constructor(socket: Socket) {
    this.#socket = socket
    this.#parse = socket.listeners('data').at(-1) as (bytes: Buffer) => void
    // With a listener of ours, Node does not pass the bytes to its parser directly.
    socket.off('data', this.#parse).on('data', (bytes: Buffer) => this.#receive(bytes))
    socket.on('close', () => this.#share?.close())
  }

  add(request: IncomingMessage, response: ServerResponse, answer: RequestListener): void {
    this.#latest = request
    // A response gets the socket when the one before it has ended.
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
        // A paused socket reads until its buffer is full, which takes at most one more read.
        this.#hold(bytes.length + (bytes.length > SMALL_READ_BYTES ? socket.readableHighWaterMark : 0))
        return
      }
      const found = bytes.indexOf(END_OF_HEAD, this.#latest?.complete === false ? at + MIN_BODY_PIECE_BYTES : at)
      // Only a request that uploads may take so much time at once.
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
    // An upload that waits for the peer is not the fault of its client.
    if (bytes > 0 && this.#waitingCount > 0) {
      this.#share ??= new ReadShare(readBudget, this.#socket)
      this.#share.hold(bytes - this.#share.heldBytes)
    } else if (bytes === 0 && this.#share !== undefined) {
      this.#share.close()
      this.#share = undefined
    }
  }
}
