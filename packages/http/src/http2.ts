/**
 * Adds HTTP/2 to a listener that uses TLS. This is needed because Kubo fetches content over HTTP only from servers that
 * support HTTP/2. Called by `http-listener.ts`.
 *
 * `connections.ts` treats each stream as a connection, so streams have the same limits and timeouts as HTTP/1.1
 * connections. This file adds the limits for a whole HTTP/2 connection (a *session*).
 */

import { type IncomingMessage, METHODS, type RequestListener, type Server, type ServerResponse } from 'node:http'
import type { IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import type { TLSSocket } from 'node:tls'
import { Turns } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { type Connections, headerTooLarge } from './connections.ts'
import { ReadShare, readBudget } from './read-budget.ts'

/** Maximum number of concurrent streams in a session. This is the lowest value that RFC 9113 recommends. */
const MAX_STREAMS = 100
/**
 * Rate limit for stream resets in a session: a burst of this many, and then `RESETS_PER_SECOND`. The burst is large
 * because a browser resets all its streams when the user leaves a page.
 */
const RESET_BURST = 500
const RESETS_PER_SECOND = 50
/**
 * If the request headers exceed the size limit by at most this much, the caller gets an error response that explains
 * the limit. If they are larger still, the stream is reset.
 */
const HEADER_MARGIN_BYTES = 8192
/** How long the caller has to close its side of a session after the server has announced the close. */
const GOODBYE_MS = 1000
const RECOUNT_MS = 250
const MAX_WAITING = 4096

type Messages = typeof import('./http2-messages.ts')

export interface Http2Options {
  readonly connections: Connections
  readonly answer: RequestListener
  readonly maxHeaderBytes: number
  readonly maxBodyBytes: number
  /** How long a new session may wait for its first request. If 0, `idleTimeoutMs` applies instead. */
  readonly readHeaderTimeoutMs: number
  /** How long a session may stay open without any stream. Pings do not extend this time. 0 means no limit. */
  readonly idleTimeoutMs: number
  /** Aborts when the listener stops. Running requests may then continue for `drainMs`. */
  readonly stopping: AbortSignal
  readonly drainMs: number
}

const turns = new Turns(256)
/** Number of streams that are queued in `turns`, including streams that were reset while they waited. */
let waitingCount = 0

/** Enables HTTP/2 on a TLS server. Call this after all event listeners for HTTP/1.1 have been added to the server. */
export function serveHttp2(server: Server, options: Http2Options): void {
  // Set ALPN on this server object directly. As a Fastify option it would also apply to the second server that Fastify
  // creates for `localhost`, which supports only HTTP/1.1.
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
  /** Counter of recent stream resets, for the rate limit. It decreases by `RESETS_PER_SECOND` every second. */
  #resets = { count: 0, atMs: 0 }
  /** Bytes that streams wrote before they were closed, and that may still be queued in the socket. */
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
      // The unit is megabytes. Node includes queued responses in this limit. It is set above the read budget, so that
      // the read budget decides which responses to drop.
      maxSessionMemory: Math.ceil(readBudget.maxBytes / 1e6) + 10,
      strictSingleValueFields: false
    } as object)
    this.#session.on('error', () => this.close(GOODBYE_MS)).on('close', () => this.close(GOODBYE_MS))
    this.#session.on('stream', (stream, headers, _flags, rawHeaders) => this.#begin(stream, headers, rawHeaders))
    this.#closeAfter(options.readHeaderTimeoutMs || options.idleTimeoutMs)
  }

  /** Tells the caller to send no more requests, and destroys the connection if it is still open after `graceMs`. */
  close(graceMs: number): void {
    if (this.#isClosing) return
    this.#isClosing = true
    clearTimeout(this.#closeTimer)
    this.#closeTimer = setTimeout(() => this.#socket.destroy(), graceMs)
    this.#session.close()
  }

  /** Schedules the session to close after `ms`, replacing any earlier schedule. 0 only cancels the earlier schedule. */
  #closeAfter(ms: number): void {
    if (this.#isClosing) return
    clearTimeout(this.#closeTimer)
    if (ms > 0) this.#closeTimer = setTimeout(() => this.close(GOODBYE_MS), ms)
  }

  #begin(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, rawHeaders: string[]): void {
    const { connections, answer, maxHeaderBytes, maxBodyBytes, idleTimeoutMs } = this.#options
    stream.on('error', () => undefined)
    const headerBytes = rawHeaders.reduce((sum, text) => sum + text.length, 0)
    // Check the header size here too, because Node enforces `maxHeaderListSize` only after the caller has acknowledged
    // the settings.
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
          // Skip a stream that was reset or answered while it waited.
          if (stream.closed || response.headersSent) return
          if (headers.expect === '100-continue') response.writeContinue()
          answer(...pair)
        })
        .catch(() => response.destroy())
    }
  }

  /**
   * Counts a stream reset, and destroys the connection if the rate limit is exceeded. Resets that the server sends
   * count too, because a caller can provoke them with invalid frames.
   */
  #countReset(): void {
    const atMs = performance.now()
    const drained = ((atMs - this.#resets.atMs) / 1000) * RESETS_PER_SECOND
    this.#resets = { count: Math.max(0, this.#resets.count - drained) + 1, atMs }
    if (this.#resets.count > RESET_BURST) this.#socket.destroy()
  }

  /**
   * Charges the read budget for memory of this session that belongs to no request. There are two kinds:
   *
   * - Data that a stream had already queued in a blocked socket when the stream was reset.
   * - Incomplete request headers. Until the caller has acknowledged the settings, Node buffers them far beyond the size
   *   limit.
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

/**
 * Returns the number of bytes that are queued for sending. An HTTP/2 session writes directly to the socket's native
 * handle, so the socket's `writableLength` is always 0.
 */
const queuedBytes = (socket: TLSSocket): number =>
  (socket as { _handle?: { writeQueueSize?: number } | null })._handle?.writeQueueSize ?? 0
