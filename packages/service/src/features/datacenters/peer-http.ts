/**
 * Carries HTTP requests between peers over libp2p streams, on which both sides are already authenticated. A stream is
 * kept open for the next request. A server uses this to reach other datacenters, and a client uses it to reach them
 * through its server.
 */

import { Agent, createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http'
import type { Duplex, Readable } from 'node:stream'
import type { Connection, Stream } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { asError } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { errorResponse, limitPipelining } from '@quorate/http'
import type { DatacenterRequest } from '@quorate/ports'
import { StreamSocket } from '@quorate/wire'
import type { ClusterHost } from '../../cluster/network/host.ts'
import { nameOfPeer } from '../../cluster/peer-names.ts'

const PROTOCOL = '/quorate/http/1'

/** Maximum number of incoming streams from one peer, and from all peers together. */
const MAX_STREAMS_OF_PEER = 64
const MAX_STREAMS = 512
const MAX_IDLE_STREAMS = 8
/**
 * Idle timeouts of the requesting side and of the serving side. The requesting side closes first, so that it never
 * sends a request on a connection that the other side is closing.
 */
const IDLE_HERE_MS = 30_000
const IDLE_THERE_MS = 60_000
const HEADERS_TIMEOUT_MS = 10_000
const DIAL_TIMEOUT_MS = 5_000
/**
 * Maximum size of the request headers. It exceeds the default of the API listeners, because a forwarded request was
 * already accepted by one of them.
 */
const MAX_HEADER_BYTES = 128 * 1024

/** The peer could not be reached, so no part of the request was sent. Retrying at another peer is safe. */
export class NotSentError extends Error {
  static override readonly name = 'NotSentError'
  override readonly name = NotSentError.name
}

type Answer = (peer: PeerIdString, request: IncomingMessage, response: ServerResponse) => void

export class PeerHttp {
  readonly #libp2p: ClusterHost
  readonly #agent: Agent
  #server: Server | undefined

  constructor(libp2p: ClusterHost) {
    this.#libp2p = libp2p
    this.#agent = new StreamAgent((peer) => this.#connect(peer))
  }

  /**
   * Starts accepting requests from other peers.
   *
   * @param mayAsk - returns whether a peer may send requests. If not, its stream is rejected before anything is read
   */
  async serve(answer: Answer, mayAsk: (peer: PeerIdString) => boolean): Promise<void> {
    const server = createServer(
      {
        headersTimeout: HEADERS_TIMEOUT_MS,
        requestTimeout: 0,
        keepAliveTimeout: IDLE_THERE_MS,
        maxHeaderSize: MAX_HEADER_BYTES
      },
      (request, response) => answer((request.socket as unknown as StreamSocket).remoteAddress, request, response)
    )
    limitPipelining(server)
    server.on('clientError', (_error, socket: Duplex) => socket.destroy())
    // Node enforces the timeouts only after the `listening` event, which this server would never emit because it has no
    // port.
    server.emit('listening')
    this.#server = server
    let open = 0
    const accept = (stream: Stream, connection: Connection): void => {
      const peer = connection.remotePeer.toString()
      if (open >= MAX_STREAMS || !mayAsk(peer)) {
        stream.abort(new Error('this peer may not ask'))
        return
      }
      open++
      const socket = new StreamSocket(stream, peer, { allowHalfOpen: false })
      socket.on('error', () => undefined)
      socket.on('close', () => open--)
      server.emit('connection', socket)
    }
    await this.#libp2p.handle(PROTOCOL, accept, { maxInboundStreams: MAX_STREAMS_OF_PEER })
  }

  /**
   * Sends a request to a peer.
   *
   * @param body - is not read until a connection exists
   * @returns the response, whose body must be read or destroyed
   * @throws {NotSentError} if the peer cannot be reached
   */
  request(peer: PeerIdString, asked: DatacenterRequest, body?: Readable): Promise<IncomingMessage> {
    const { method, target: path, signal } = asked
    const headers = { ...asked.headers, Host: 'quorate' }
    return new Promise((resolve, reject) => {
      const outgoing = request({ agent: this.#agent, host: peer, method, path, headers, signal })
      let isConnected = false
      outgoing.on('error', (error) =>
        reject(
          isConnected
            ? error
            : new NotSentError(`cannot connect to ${nameOfPeer(peer)}: ${error.message}`, { cause: error })
        )
      )
      outgoing.on('response', resolve)
      outgoing.on('socket', () => {
        isConnected = true
        if (body === undefined) outgoing.end()
        else body.on('error', (error) => outgoing.destroy(error)).pipe(outgoing)
      })
    })
  }

  async stop(): Promise<void> {
    this.#agent.destroy()
    await this.#libp2p.unhandle(PROTOCOL)
    this.#server?.closeAllConnections()
    this.#server?.close()
  }

  async #connect(peer: PeerIdString): Promise<StreamSocket> {
    const signal = AbortSignal.timeout(DIAL_TIMEOUT_MS)
    const stream = await this.#libp2p.dialProtocol(peerIdFromString(peer), PROTOCOL, {
      signal,
      maxOutboundStreams: MAX_STREAMS_OF_PEER
    })
    // Without this check, the socket would close before the request has attached its listeners, and the request would
    // hang.
    if (stream.status !== 'open') throw new Error('it has refused the stream')
    return new StreamSocket(stream, peer, { allowHalfOpen: false })
  }
}

/** An HTTP agent that pools libp2p streams. It uses the peer ID as the host name. */
class StreamAgent extends Agent {
  readonly #connect: (peer: PeerIdString) => Promise<Duplex>

  constructor(connect: (peer: PeerIdString) => Promise<Duplex>) {
    super({ keepAlive: true, maxFreeSockets: MAX_IDLE_STREAMS, timeout: IDLE_HERE_MS })
    this.#connect = connect
  }

  override createConnection(
    { host }: { host?: string | null | undefined },
    done: (error: Error | null, socket: Duplex) => void
  ): undefined {
    this.#connect(host ?? '').then(
      (socket) => done(null, socket),
      (error: unknown) => done(asError(error), undefined as unknown as Duplex)
    )
  }
}

/** Responds with an error, and closes the connection because the rest of the request body is not read. */
export function answerError(response: ServerResponse, error: unknown): void {
  if (response.headersSent) {
    response.destroy()
    return
  }
  const { status, headers, body } = errorResponse(error)
  response.writeHead(status, { ...headers, Connection: 'close' })
  response.end(body)
}
