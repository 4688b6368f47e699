/**
 * Limits the number of connections to one HTTP listener, and closes those whose clients are too slow. Created by `http-listener.ts`.
 *
 * Node closes connections that are idle before or between requests (`headersTimeout`, `keepAliveTimeout`). It does not close a connection when the body
 * of a request stops arriving, or when the client does not read the answer. Many such connections would block all other clients.
 */

import { type IncomingMessage, type Server, type ServerResponse, STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import { noteConnection } from '@quorate/base'
import { ApiError, errorCodes } from '@quorate/client/api'
import type { ErrorResponse } from './error-response.ts'
import { limitPipelining } from './pipelining.ts'
import { breakOff, readBudget } from './read-budget.ts'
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

interface Connection {
  readonly socket: Socket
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
  readonly #open = new Map<Socket, Connection>()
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
    server.on(isSecure ? 'secureConnection' : 'connection', (socket: Socket) => this.#add(socket))
    server.on('request', (request: IncomingMessage, response: ServerResponse) => this.#begin(request, response))
    limitPipelining(server)
    this.#sweeper = setInterval(() => this.#sweep(performance.now()), this.sweepIntervalMs).unref()
    server.on('close', () => clearInterval(this.#sweeper))
  }

  /** Answers a request that is not valid HTTP, arrives too slowly or has a header that is too large. */
  refuseUnreadable(error: NodeJS.ErrnoException, socket: Socket): void {
    if (error.code === 'ECONNRESET') socket.destroy(error)
    else if (error.code === 'HPE_HEADER_OVERFLOW') {
      const message = 'the header of the request is larger than max_header_bytes allows'
      this.#refuse(socket, new ApiError('too-large', message, { status: 431 }))
    } else if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT') {
      this.#refuse(socket, new ApiError('request-timeout', errorCodes['request-timeout'].message))
    } else this.#refuse(socket, new ApiError('bad-request', `the request cannot be read: ${error.message}`))
  }

  #add(socket: Socket): void {
    if (this.#open.size >= this.#limits.maxConnections && !this.#evict()) {
      this.#onRefused()
      socket.destroy()
      return
    }
    this.#open.set(socket, { socket, exchange: undefined, bytes: 0, activeMs: performance.now() })
    socket.on('close', () => this.#open.delete(socket))
  }

  #begin(request: IncomingMessage, response: ServerResponse): void {
    const connection = this.#open.get(request.socket)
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
      if (!this.#open.delete(found.socket)) continue
      found.socket.destroy()
      return true
    }
    return false
  }

  #sweep(nowMs: number): void {
    const { idleTimeoutMs, writeTimeoutMs, maxConnections, closesStalled } = this.#limits
    const evictable: Connection[] = []
    let mayBeQueuedBytes = 0
    for (const connection of this.#open.values()) {
      const { socket, exchange } = connection
      const bytes = socket.bytesRead + socket.bytesWritten
      mayBeQueuedBytes += Math.min(socket.bytesWritten, MAX_QUEUED_BYTES)
      if (bytes !== connection.bytes) {
        connection.bytes = bytes
        connection.activeMs = nowMs
      }
      const silentMs = nowMs - connection.activeMs
      if (exchange !== undefined && writeTimeoutMs > 0 && nowMs - exchange.sinceMs > writeTimeoutMs) {
        this.#refuse(socket, new ApiError('response-timeout', errorCodes['response-timeout'].message))
      } else if (idleTimeoutMs > 0 && silentMs > idleTimeoutMs && awaitsBody(connection)) {
        this.#refuse(socket, new ApiError('request-timeout', errorCodes['request-timeout'].message))
      } else if (closesStalled && idleTimeoutMs > 0 && silentMs > idleTimeoutMs && socket.writableLength > 0) {
        breakOff(socket)
      } else if (silentMs > EVICTABLE_AFTER_MS && awaitsClient(connection)) evictable.push(connection)
    }
    // The order matters only if a connection may have to be closed.
    if (this.#open.size > maxConnections / 2) evictable.sort((a, b) => b.activeMs - a.activeMs)
    this.#evictable = evictable
    const { maxBytes } = readBudget
    if (mayBeQueuedBytes > maxBytes) void this.#sendQueues.limit([...this.#open.keys()], maxBytes)
  }

  /** Closes a connection. Sends the error first, unless an answer has already started. */
  #refuse(socket: Socket, error: ApiError): void {
    const exchange = this.#open.get(socket)?.exchange
    if (!socket.writable || exchange?.response.headersSent === true) {
      socket.destroy()
      return
    }
    const { status, headers, body } = this.#errorResponse(error)
    const lines = Object.entries({
      ...headers,
      'Content-Length': String(Buffer.byteLength(body)),
      Connection: 'close'
    }).map(([name, value]) => `${name}: ${value}\r\n`)
    socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${lines.join('')}\r\n${body}`, () => socket.destroy())
  }
}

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

/** Whether the connection waits for its client to send or read data. */
function awaitsClient(connection: Connection): boolean {
  return connection.exchange === undefined || connection.socket.writableLength > 0 || awaitsBody(connection)
}
