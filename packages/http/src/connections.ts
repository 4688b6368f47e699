/**
 * Limits the number of connections to one HTTP listener, and closes those whose clients are too slow. Created by `http-listener.ts`.
 *
 * Node closes connections that are idle before or between requests (`headersTimeout`, `keepAliveTimeout`). It does not close a connection when the body
 * of a request stops arriving, or when the client does not read the answer. Many such connections would block all other clients.
 * A stream of HTTP/2 is treated as one more connection.
 */

import { type IncomingMessage, type Server, type ServerResponse, STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import { noteConnection } from '@quorate/base'
import { ApiError, errorCodes } from '@quorate/client/api'
import type { ErrorResponse } from './error-response.ts'
import { limitPipelining } from './pipelining.ts'
import { type AnswerChannel, breakOff, readBudget } from './read-budget.ts'
import { SendQueues } from './send-queues.ts'

/** How often all connections are checked. More often if a timeout is short. */
const SWEEP_INTERVAL_MS = 1_000
/** At the connection limit, a connection that has waited for its client for this long is closed in favour of a new one. */
const EVICTABLE_AFTER_MS = 1_000
/** Connections beyond the limit that Node accepts, so that this class can choose which one to close. */
const ACCEPTED_BEYOND_LIMIT = 64
/** The most that Linux keeps for one connection by default. */
const MAX_QUEUED_BYTES = 4 * 1024 * 1024

/** How long the rest of an upload is read after its answer, if the connection is to be closed. */
const LINGER_MS = 5_000

export interface ConnectionLimits {
  /** Each connection takes a file descriptor, which the consensus log and the links to other peers need too. */
  readonly maxConnections: number
  /** Longest pause while the body of a request arrives; 0: no limit. */
  readonly idleTimeoutMs: number
  /** Longest time until the request of a stream is complete; 0: no limit. Node enforces it for HTTP/1.1. */
  readonly readTimeoutMs: number
  /** Longest time from the header of a request to the end of its answer; 0: no limit. */
  readonly writeTimeoutMs: number
  /** Whether `idleTimeoutMs` also limits the time in which a client reads nothing of its answer. */
  readonly closesStalled: boolean
}

interface Exchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly sinceMs: number
}

/** A socket, or the answer on a stream of HTTP/2. */
interface Channel extends AnswerChannel {
  readonly bytesRead: number
  on(event: 'close', listener: () => void): unknown
}

interface Connection {
  readonly socket: Channel
  /** `session`: a connection of HTTP/2, whose requests are on its streams. */
  readonly kind: 'http1' | 'session' | 'stream'
  /** The open streams of a session. */
  streamCount: number
  /** The running request; undefined before the first, and once its answer has ended. */
  exchange: Exchange | undefined
  /** Number of bytes sent and received until the last sweep. */
  bytes: number
  /** Time of the last sweep at which `bytes` had changed. */
  activeMs: number
}

export class Connections {
  readonly #limits: ConnectionLimits
  readonly #errorResponse: (error: unknown) => ErrorResponse
  readonly #onRefused: () => void
  readonly #open = new Map<Channel, Connection>()
  /** Connections that may be closed in favour of a new one, most recently active first. Updated by each sweep. */
  #evictable: Connection[] = []
  readonly #sendQueues = new SendQueues()
  #sweeper: NodeJS.Timeout | undefined
  /** At most a quarter of the shortest timeout. */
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

  /** Starts to manage the connections of a server. The owner must close the server. */
  watch(server: Server, isSecure: boolean): void {
    server.maxConnections = this.#limits.maxConnections + ACCEPTED_BEYOND_LIMIT
    server.on('drop', this.#onRefused)
    server.on('connection', noteConnection)
    server.on(isSecure ? 'secureConnection' : 'connection', (socket: Socket) => this.add(socket, 'http1'))
    server.on('request', (request: IncomingMessage, response: ServerResponse) =>
      this.#begin(request.socket, request, response)
    )
    limitPipelining(server)
    this.#sweeper = setInterval(() => this.#sweep(performance.now()), this.sweepIntervalMs).unref()
    server.on('close', () => clearInterval(this.#sweeper))
  }

  /** Answers a request that is not valid HTTP, arrives too slowly or has a header that is too large. */
  refuseUnreadable(error: NodeJS.ErrnoException, socket: Socket): void {
    if (error.code === 'ECONNRESET') socket.destroy(error)
    else if (error.code === 'HPE_HEADER_OVERFLOW') this.refuse(socket, headerTooLarge())
    else if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') {
      this.refuse(socket, new ApiError('request-timeout', errorCodes['request-timeout'].message))
    } else this.refuse(socket, new ApiError('bad-request', `the request cannot be read: ${error.message}`))
  }

  /** @returns false if there is no room. The caller must then refuse a stream; a socket is closed */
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

  /** @param socket - the socket of the HTTP/2 session @returns false if the listener has no room for another stream */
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

  /** @returns whether a connection was closed */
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
      // Pings do not make a session active.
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
    // The order matters only if a connection may have to be closed.
    if (this.#open.size > maxConnections / 2) evictable.sort((a, b) => b.activeMs - a.activeMs)
    this.#evictable = evictable
    const { maxBytes } = readBudget
    if (mayBeQueuedBytes <= maxBytes) return
    const sockets = [...this.#open.values()].flatMap(({ socket, kind }) =>
      kind === 'stream' ? [] : (socket as Socket)
    )
    void this.#sendQueues.limit(sockets, maxBytes)
  }

  /** Closes a connection or a stream. Sends the error first, unless an answer has already started. */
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
 * For an upload with `Connection: close`, as `ipfs` sends it. Node would close the socket right after an early error, such as that of a quota, and the
 * client would report a broken pipe instead. This closes it in stages (RFC 9112, section 9.6). The caller must resume the request.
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

/** Whether the server waits for the rest of a request body. False while the server itself has paused an upload. */
function awaitsBody({ exchange }: Connection): boolean {
  return exchange !== undefined && !exchange.request.complete && exchange.request.readableFlowing === true
}

/** Whether an answer waits for its client. A stream that is open after the end of its answer does so too. */
function awaitsReader({ socket, kind, exchange }: Connection): boolean {
  return socket.writableLength > 0 || (kind === 'stream' && exchange?.response.writableEnded === true)
}

/** Whether the connection waits for its client to send or read data. */
function awaitsClient(connection: Connection): boolean {
  if (connection.streamCount > 0) return false
  return connection.exchange === undefined || awaitsReader(connection) || awaitsBody(connection)
}
