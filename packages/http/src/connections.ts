/**
 * Limits the number of connections to one HTTP listener, and closes connections whose callers are too slow. Created by
 * `http-listener.ts`.
 *
 * Node closes connections that are idle before or between requests (`headersTimeout`, `keepAliveTimeout`). It does not
 * close a connection when a request body stops arriving, or when the caller does not read the response. Many such
 * connections would lock out all other callers. A periodic *sweep* over all connections finds them.
 *
 * Each HTTP/2 stream is treated as a connection of its own.
 */

import { type IncomingMessage, type Server, type ServerResponse, STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import { descriptorsFor, everyBeat, noteConnection } from '@quorate/base'
import { ApiError, errorCodes } from '@quorate/client/api'
import { hasSentFrames } from './api/framed-answer.ts'
import type { ErrorResponse } from './error-response.ts'
import { limitPipelining } from './pipelining.ts'
import { type AnswerChannel, breakOff, readBudget } from './read-budget.ts'
import { SendQueues } from './send-queues.ts'

/** Time between two sweeps. The actual interval is shorter if a configured timeout is short. */
const SWEEP_INTERVAL_MS = 1_000
/**
 * When the connection limit is reached, a connection that has waited this long for its caller may be closed to make
 * room for a new connection.
 */
const EVICTABLE_AFTER_MS = 1_000
/**
 * How many connections Node may accept beyond the limit. The margin lets `Connections` choose which connection to
 * close, instead of Node always dropping the newest.
 */
const ACCEPTED_BEYOND_LIMIT = 64
/**
 * A listener may have this many sockets even if others have used up the descriptors, so that operators can still get
 * in.
 */
const RESERVED_SOCKETS = 16
/** Linux's default maximum size of the send buffer of one connection. */
const MAX_QUEUED_BYTES = 4 * 1024 * 1024

/** How long `closeInStages` keeps reading the rest of an upload after the response has been sent. */
const LINGER_MS = 5_000

export interface ConnectionLimits {
  /**
   * Maximum number of open connections. Each one uses a file descriptor, and the consensus log and the connections to
   * other peers need descriptors too.
   */
  readonly maxConnections: number
  /** Longest allowed pause while a request body is arriving. 0 means no limit. */
  readonly idleTimeoutMs: number
  /**
   * Longest allowed time to receive a whole request on an HTTP/2 stream. For HTTP/1.1, Node enforces this timeout
   * itself. 0 means no limit.
   */
  readonly readTimeoutMs: number
  /** Longest allowed time from receiving the request headers to the end of the response. 0 means no limit. */
  readonly writeTimeoutMs: number
  /** Whether to also close a connection whose caller reads nothing of the response for `idleTimeoutMs`. */
  readonly closesStalled: boolean
}

interface Exchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly sinceMs: number
}

/** A socket, or the response object that represents one HTTP/2 stream. */
interface Channel extends AnswerChannel {
  readonly bytesRead: number
  on(event: 'close', listener: () => void): unknown
}

interface Connection {
  readonly socket: Channel
  /** A `session` is an HTTP/2 connection. Each of its requests is tracked as a separate entry of the kind `stream`. */
  readonly kind: 'http1' | 'session' | 'stream'
  /** Number of open streams, if this is an HTTP/2 session. */
  streamCount: number
  /** The request in progress and its response. Undefined while no request is in progress. */
  exchange: Exchange | undefined
  /** Total bytes sent and received, as of the last sweep. */
  bytes: number
  /** Time of the last sweep at which `bytes` had changed. */
  activeMs: number
}

/** The open sockets of all listeners. */
let allSocketCount = 0

export class Connections {
  readonly #limits: ConnectionLimits
  readonly #errorResponse: (error: unknown) => ErrorResponse
  readonly #onRefused: () => void
  readonly #open = new Map<Channel, Connection>()
  /**
   * Connections that may be closed to make room for a new connection, most recently active first. Each sweep rebuilds
   * the list.
   */
  #evictable: Connection[] = []
  readonly #sendQueues = new SendQueues()
  #sweeper: Disposable | undefined
  #socketCount = 0
  /** Time between two sweeps. It is at most a quarter of the shortest timeout. */
  readonly sweepIntervalMs: number

  /**
   * @param nodeTimeoutsMs - the timeouts that Node enforces, checked every `sweepIntervalMs`
   * @param onRefused - called for each new connection that is closed because of the limit
   */
  constructor(
    limits: ConnectionLimits,
    nodeTimeoutsMs: readonly number[],
    errorResponse: (error: unknown) => ErrorResponse,
    onRefused: () => void
  ) {
    this.#limits = limits
    this.#errorResponse = errorResponse
    this.#onRefused = onRefused
    const timeouts = [...nodeTimeoutsMs, limits.idleTimeoutMs, limits.writeTimeoutMs].filter((ms) => ms > 0)
    this.sweepIntervalMs = Math.min(SWEEP_INTERVAL_MS, ...timeouts.map((ms) => Math.ceil(ms / 4)))
  }

  /** Starts to manage the connections of a server. The calling code remains responsible for closing the server. */
  watch(server: Server, isSecure: boolean): void {
    server.maxConnections = this.#limits.maxConnections + ACCEPTED_BEYOND_LIMIT
    server.on('drop', this.#onRefused)
    server.on('connection', noteConnection)
    server.on('connection', (socket: Socket) => this.#countDescriptor(socket))
    server.on(
      isSecure ? 'secureConnection' : 'connection',
      (socket: Socket) => socket.destroyed || this.add(socket, 'http1')
    )
    server.on('request', (request: IncomingMessage, response: ServerResponse) =>
      this.#begin(request.socket, request, response)
    )
    limitPipelining(server)
    this.#sweeper = everyBeat(this.sweepIntervalMs, () => this.#sweep(performance.now()))
    server.on('close', () => this.#sweeper?.[Symbol.dispose]())
  }

  /**
   * Closes an idle connection, or else the new one, if the listeners have used up their share of the file descriptors.
   */
  #countDescriptor(socket: Socket): void {
    if (allSocketCount >= descriptorsFor('http') && this.#socketCount >= RESERVED_SOCKETS && !this.#evict()) {
      this.#onRefused()
      socket.destroy()
      return
    }
    allSocketCount++
    this.#socketCount++
    socket.once('close', () => {
      allSocketCount--
      this.#socketCount--
    })
  }

  /** Answers a request that is not valid HTTP, arrives too slowly or has a header that is too large. */
  refuseUnreadable(error: NodeJS.ErrnoException, socket: Socket): void {
    if (error.code === 'ECONNRESET') socket.destroy(error)
    else if (error.code === 'HPE_HEADER_OVERFLOW') this.refuse(socket, headerTooLarge())
    else if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') {
      this.refuse(socket, new ApiError('request-timeout', errorCodes['request-timeout'].message))
    } else this.refuse(socket, new ApiError('bad-request', `the request cannot be read: ${error.message}`))
  }

  /**
   * Registers a new connection or stream. At the connection limit, it tries to make room by closing an idle connection.
   *
   * @returns false if there is no room. A socket has then been closed, but a stream must be refused by the calling code
   */
  add(socket: Channel, kind: Connection['kind']): boolean {
    if (this.#open.size >= this.#limits.maxConnections && !this.#evict()) {
      this.#onRefused()
      if (kind !== 'stream') socket.destroy()
      return false
    }
    this.#open.set(socket, { socket, kind, streamCount: 0, exchange: undefined, bytes: 0, activeMs: performance.now() })
    socket.on('close', () => this.#open.delete(socket))
    return true
  }

  /**
   * Registers a new HTTP/2 stream.
   *
   * @param socket - the socket of the stream's session
   * @returns false if the listener has no room for another stream
   */
  addStream(socket: Socket, request: IncomingMessage, response: ServerResponse & Channel): boolean {
    const session = this.#open.get(socket)
    if (session === undefined) return false
    session.streamCount++
    response.on('close', () => {
      session.streamCount--
      session.activeMs = performance.now()
    })
    if (!this.add(response, 'stream')) return false
    this.#begin(response, request, response)
    return true
  }

  #begin(socket: Channel, request: IncomingMessage, response: ServerResponse): void {
    const connection = this.#open.get(socket)
    if (connection === undefined) return
    const exchange = { request, response, sinceMs: performance.now() }
    connection.exchange = exchange
    response.on('close', () => {
      if (connection.exchange === exchange) connection.exchange = undefined
    })
  }

  /** Closes the evictable connection that has been idle longest. Returns false if there is none. */
  #evict(): boolean {
    for (let found = this.#evictable.pop(); found !== undefined; found = this.#evictable.pop()) {
      if (found.streamCount > 0 || !this.#open.delete(found.socket)) continue
      found.socket.destroy()
      return true
    }
    return false
  }

  #sweep(nowMs: number): void {
    const { idleTimeoutMs, readTimeoutMs, writeTimeoutMs, maxConnections, closesStalled } = this.#limits
    const evictable: Connection[] = []
    let mayBeQueuedBytes = 0
    for (const connection of this.#open.values()) {
      const { socket, kind, exchange } = connection
      // Ignore the traffic of an HTTP/2 session itself, so that pings do not make it look active.
      const bytes = kind === 'session' ? 0 : socket.bytesRead + socket.bytesWritten
      if (kind !== 'stream') mayBeQueuedBytes += Math.min(socket.bytesWritten, MAX_QUEUED_BYTES)
      if (bytes !== connection.bytes) {
        connection.bytes = bytes
        connection.activeMs = nowMs
      }
      const silentMs = nowMs - connection.activeMs
      const isIncomplete = kind === 'stream' && exchange?.request.complete === false
      const isLate = isIncomplete && readTimeoutMs > 0 && nowMs - exchange.sinceMs > readTimeoutMs
      if (exchange !== undefined && writeTimeoutMs > 0 && nowMs - exchange.sinceMs > writeTimeoutMs) {
        this.refuse(socket, new ApiError('response-timeout', errorCodes['response-timeout'].message))
      } else if (isLate || (idleTimeoutMs > 0 && silentMs > idleTimeoutMs && awaitsBody(connection))) {
        this.refuse(socket, new ApiError('request-timeout', errorCodes['request-timeout'].message))
      } else if (closesStalled && idleTimeoutMs > 0 && silentMs > idleTimeoutMs && awaitsReader(connection)) {
        breakOff(socket)
      } else if (silentMs > EVICTABLE_AFTER_MS && awaitsClient(connection)) evictable.push(connection)
    }
    // Sort only when the connection limit is near, because the order matters only for eviction.
    if (this.#open.size > Math.min(maxConnections, descriptorsFor('http')) / 2)
      evictable.sort((a, b) => b.activeMs - a.activeMs)
    this.#evictable = evictable
    const { maxBytes } = readBudget
    if (mayBeQueuedBytes <= maxBytes) return
    const sockets = [...this.#open.values()].flatMap(({ socket, kind }) =>
      kind === 'stream' ? [] : (socket as Socket)
    )
    void this.#sendQueues.limit(sockets, maxBytes)
  }

  /** Closes a connection or a stream. Sends the error response first, unless a response has already started. */
  refuse(channel: Channel, error: ApiError): void {
    const { exchange, kind } = this.#open.get(channel) ?? {}
    const socket = channel as Socket
    if (!socket.writable || exchange?.response.headersSent === true) {
      socket.destroy()
      return
    }
    const { status, headers, body } = this.#errorResponse(error)
    if (kind === 'stream') {
      exchange?.response.writeHead(status, headers).end(body)
      return
    }
    if (exchange !== undefined && hasSentFrames(exchange.response)) {
      exchange.response.writeHead(status, headers).end(body, () => socket.destroy())
      return
    }
    const lines = Object.entries({
      ...headers,
      'Content-Length': String(Buffer.byteLength(body)),
      Connection: 'close'
    }).map(([name, value]) => `${name}: ${value}\r\n`)
    socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${lines.join('')}\r\n${body}`, () => socket.destroy())
  }
}

export const headerTooLarge = (): ApiError =>
  new ApiError('too-large', 'the header of the request is larger than max_header_bytes allows', { status: 431 })

/**
 * Closes the connection of an upload in stages (RFC 9112, section 9.6), so that the caller can read an early error
 * response such as "over quota". `ipfs` sends uploads with `Connection: close`. Node would then close the socket right
 * after the response, and `ipfs` would report a broken pipe instead of the error.
 *
 * The calling code must resume the request stream, so that the rest of the body is discarded.
 */
export function closeInStages(request: IncomingMessage, response: ServerResponse): void {
  if (response.shouldKeepAlive || request.httpVersion !== '1.1') return
  const { socket } = request
  response.shouldKeepAlive = true
  response.removeHeader('Connection')
  response.once('finish', () => {
    socket.end()
    const timer = setTimeout(() => socket.destroy(), LINGER_MS).unref()
    socket.once('close', () => clearTimeout(timer))
  })
}

/**
 * Whether the server is waiting for the caller to send more of the request body. False while the server itself has
 * paused an upload.
 */
function awaitsBody({ exchange }: Connection): boolean {
  return exchange !== undefined && !exchange.request.complete && exchange.request.readableFlowing === true
}

/**
 * Whether the server is waiting for the caller to read the response. This includes an HTTP/2 stream that is still open
 * after the whole response has been written.
 */
function awaitsReader({ socket, kind, exchange }: Connection): boolean {
  return socket.writableLength > 0 || (kind === 'stream' && exchange?.response.writableEnded === true)
}

/** Whether the server is waiting for the caller to send or read data on this connection. */
function awaitsClient(connection: Connection): boolean {
  if (connection.streamCount > 0) return false
  return connection.exchange === undefined || awaitsReader(connection) || awaitsBody(connection)
}
