/**
 * Adds HTTP/2 to a listener with TLS. Kubo fetches content only from servers that speak it. Each stream counts as a connection in `connections.ts`, so it
 * has the same limits and timeouts. This file adds the limits of a session. Called by `http-listener.ts`.
 */

import { type IncomingMessage, METHODS, type RequestListener, type Server, type ServerResponse } from 'node:http'
import type { IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import type { TLSSocket } from 'node:tls'
import { Turns } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { type Connections, headerTooLarge } from './connections.ts'
import { ReadShare, readBudget } from './read-budget.ts'

/** The least that RFC 9113 recommends. */
const MAX_STREAMS = 100
/** A client may cause so many resets at once, and `RESETS_PER_SECOND` from then on. A browser resets all of its streams when it leaves a page. */
const RESET_BURST = 500
const RESETS_PER_SECOND = 50
/** A header that exceeds the limit by no more than this gets an answer that explains it. A larger one resets its stream. */
const HEADER_MARGIN_BYTES = 8192
/** How long a client has to close its side of an idle session. */
const GOODBYE_MS = 1000
const RECOUNT_MS = 250
const MAX_WAITING = 4096

type Messages = typeof import('./http2-messages.ts')

export interface Http2Options {
  readonly connections: Connections
  readonly answer: RequestListener
  readonly maxHeaderBytes: number
  readonly maxBodyBytes: number
  /** Longest time until the first request; 0: no limit. */
  readonly readHeaderTimeoutMs: number
  /** Longest time without a stream after that; 0: no limit. Pings do not count. */
  readonly idleTimeoutMs: number
  /** Aborts when the listener stops. Running requests may then continue for `drainMs`. */
  readonly stopping: AbortSignal
  readonly drainMs: number
}

const turns = new Turns(256)
/** The streams that wait for `turns`, also those that were reset meanwhile. */
let waitingCount = 0

/** Call it after the server has all of its listeners for HTTP/1.1. */
export function serveHttp2(server: Server, options: Http2Options): void {
  // As an option, it would also reach the second server that fastify creates for `localhost`, which speaks only HTTP/1.1.
  Object.assign(server, { ALPNProtocols: Buffer.from('\x02h2\x08http/1.1') })
  const sessions = new Set<Session>()
  options.stopping.addEventListener('abort', () => {
    for (const session of sessions) session.close(options.drainMs)
  })
  const open = async (socket: TLSSocket): Promise<void> => {
    socket.on('error', () => socket.destroy())
    const { StreamRequest, StreamResponse } = await import('./http2-messages.ts')
    if (socket.destroyed || options.stopping.aborted) return void socket.destroy()
    const session = new Session(socket, { StreamRequest, StreamResponse }, options)
    sessions.add(session)
    socket.on('close', () => sessions.delete(session))
  }
  const forHttp1 = server.listeners('secureConnection')
  server.removeAllListeners('secureConnection').on('secureConnection', (socket: TLSSocket) => {
    if (socket.alpnProtocol !== 'h2') for (const listener of forHttp1) listener.call(server, socket)
    else if (options.connections.add(socket, 'session')) open(socket).catch(() => socket.destroy())
  })
}

class Session {
  readonly #socket: TLSSocket
  readonly #messages: Messages
  readonly #options: Http2Options
  readonly #session: ServerHttp2Session
  #streamCount = 0
  #isClosing = false
  #closeTimer: NodeJS.Timeout | undefined
  /** The recent resets. The count drains at `RESETS_PER_SECOND`. */
  #resets = { count: 0, atMs: 0 }
  /** The bytes of closed streams that may still wait for the socket. */
  #orphanedBytes = 0
  #share: ReadShare | undefined
  readonly #recountTimer = setTimeout(() => this.#recount(), RECOUNT_MS)

  constructor(socket: TLSSocket, messages: Messages, options: Http2Options) {
    this.#socket = socket
    this.#messages = messages
    this.#options = options
    socket.on('close', () => {
      this.#isClosing = true
      clearTimeout(this.#closeTimer)
      clearTimeout(this.#recountTimer)
      this.#share?.close()
    })
    this.#session = process.getBuiltinModule('node:http2').performServerHandshake(socket, {
      settings: { maxConcurrentStreams: MAX_STREAMS, maxHeaderListSize: options.maxHeaderBytes + HEADER_MARGIN_BYTES },
      // In megabytes. Node counts the answers that wait too, and the budget for readers decides about those.
      maxSessionMemory: Math.ceil(readBudget.maxBytes / 1e6) + 10,
      strictSingleValueFields: false
    } as object)
    this.#session.on('error', () => this.close(GOODBYE_MS)).on('close', () => this.close(GOODBYE_MS))
    this.#session.on('stream', (stream, headers, _flags, rawHeaders) => this.#begin(stream, headers, rawHeaders))
    this.#closeAfter(options.readHeaderTimeoutMs || options.idleTimeoutMs)
  }

  /** Tells the client to send no more requests, and breaks the connection if it is still open after `graceMs`. */
  close(graceMs: number): void {
    if (this.#isClosing) return
    this.#isClosing = true
    clearTimeout(this.#closeTimer)
    this.#closeTimer = setTimeout(() => this.#socket.destroy(), graceMs)
    this.#session.close()
  }

  /** @param ms - 0: never */
  #closeAfter(ms: number): void {
    if (this.#isClosing) return
    clearTimeout(this.#closeTimer)
    if (ms > 0) this.#closeTimer = setTimeout(() => this.close(GOODBYE_MS), ms)
  }

  #begin(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, rawHeaders: string[]): void {
    const { connections, answer, maxHeaderBytes, maxBodyBytes, idleTimeoutMs } = this.#options
    stream.on('error', () => undefined)
    const headerBytes = rawHeaders.reduce((sum, text) => sum + text.length, 0)
    // The limit in the settings holds only after the client has acknowledged it.
    if (stream.destroyed || this.#socket.destroyed || headerBytes > maxHeaderBytes + HEADER_MARGIN_BYTES) {
      stream.destroy(new Error('the stream is refused'))
      this.#countReset()
      return
    }
    const request = new this.#messages.StreamRequest(stream, headers, rawHeaders, maxBodyBytes)
    const response = new this.#messages.StreamResponse(stream)
    this.#streamCount++
    this.#closeAfter(0)
    response.once('close', () => {
      if (--this.#streamCount === 0) this.#closeAfter(idleTimeoutMs)
      if (stream.rstCode !== 0 || !response.writableEnded) this.#countReset()
      this.#orphanedBytes += response.unsentBytes
      if (response.unsentBytes > 0) this.#recount()
    })
    const pair = [
      request as unknown as IncomingMessage,
      response as unknown as ServerResponse & typeof response
    ] as const
    const { method } = request
    if (waitingCount >= MAX_WAITING || !connections.addStream(this.#socket, ...pair))
      stream.close(process.getBuiltinModule('node:http2').constants.NGHTTP2_REFUSED_STREAM)
    else if (headerBytes > maxHeaderBytes) connections.refuse(response, headerTooLarge())
    else if (method === 'CONNECT' || !METHODS.includes(method))
      connections.refuse(
        response,
        new ApiError('bad-request', `${JSON.stringify(method.slice(0, 40))} is not supported`)
      )
    else {
      waitingCount++
      turns
        .next()
        .then(() => {
          waitingCount--
          // A stream that was reset at once costs no more work.
          if (stream.closed || response.headersSent) return
          if (headers.expect === '100-continue') response.writeContinue()
          answer(...pair)
        })
        .catch(() => response.destroy())
    }
  }

  /** Also counts the resets that this side sends, because a client can provoke them with invalid frames. */
  #countReset(): void {
    const atMs = performance.now()
    const drained = ((atMs - this.#resets.atMs) / 1000) * RESETS_PER_SECOND
    this.#resets = { count: Math.max(0, this.#resets.count - drained) + 1, atMs }
    if (this.#resets.count > RESET_BURST) this.#socket.destroy()
  }

  /**
   * Charges the budget for memory that belongs to no request. A reset cannot take back what a stream has passed to a blocked socket. And until the
   * client has acknowledged the settings, Node keeps an unfinished header that is far beyond the limit.
   */
  #recount(): void {
    const socket = this.#socket
    if (socket.destroyed) return
    this.#orphanedBytes = Math.min(this.#orphanedBytes, queuedBytes(socket))
    const isUnsettled = this.#session.pendingSettingsAck
    const bytes = this.#orphanedBytes + (isUnsettled ? socket.bytesRead : 0)
    if (bytes > 0 || isUnsettled) this.#recountTimer.refresh()
    this.#share ??= new ReadShare(readBudget, {
      get bytesWritten() {
        return socket.bytesWritten
      },
      get writableLength() {
        return queuedBytes(socket)
      },
      destroy: () => socket.destroy()
    })
    this.#share.hold(bytes - this.#share.heldBytes)
    if (bytes === 0) this.#share = undefined
  }
}

/** A session writes past the socket's stream, whose `writableLength` therefore stays 0. Only the handle knows what waits. */
const queuedBytes = (socket: TLSSocket): number =>
  (socket as { _handle?: { writeQueueSize?: number } | null })._handle?.writeQueueSize ?? 0
