/**
 * Sends requests with `node:http`. Unlike Node's `fetch`, this transport reads trailers, connects to Unix sockets, and
 * can skip certificate verification. It also reads the response while it sends the body, so an upload can report its
 * progress. Node's global agents keep connections open, but do not prevent the process from exiting.
 */

import type { Agent, ClientRequest, IncomingMessage } from 'node:http'
import type { RequestOptions } from 'node:https'
import type { Duplex } from 'node:stream'
import {
  type BodyPart,
  brokenOff,
  describeCause,
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse
} from './transport.ts'

const LOOPBACK = /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/
const directAgents = new Map<string, Agent>()

/**
 * Returns an agent that never uses a proxy. With `NODE_USE_ENV_PROXY`, the global agents would send even a request for
 * this machine to the proxy, together with its credentials.
 */
function directAgent(protocol: string): Agent {
  const { Agent } =
    protocol === 'https:' ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http')
  const agent = directAgents.get(protocol) ?? new Agent({ keepAlive: true, timeout: 5000 })
  directAgents.set(protocol, agent)
  return agent
}

function open(request: TransportRequest): ClientRequest {
  const { endpoint, method, target, headers } = request
  const { protocol, hostname, port } = new URL(endpoint.origin)
  // `TE: trailers` is not sent, because Envoy forwards it but drops the trailers. Without it, a peer that is behind a
  // proxy and does not frame its answer reports an error in mid-stream by aborting the connection.
  const options: RequestOptions = { method, path: target, headers }
  // This file uses `getBuiltinModule`, because importing `node:http` would evaluate all of its exports. The export
  // `WebSocket` loads Node's `fetch`, which would add 40 ms to each start of the command line.
  const { connect, openRequest } = endpoint
  if (openRequest !== undefined) {
    if (protocol === 'https:') options.rejectUnauthorized = endpoint.verifyCertificate
    return openRequest(new URL(endpoint.origin + target), options) as ClientRequest
  }
  if (connect !== undefined) {
    options.createConnection = (_options, done) => {
      connect().then(
        (socket) => done(null, socket as Duplex),
        (error: Error) => done(error, undefined as never)
      )
      return undefined
    }
  } else if (endpoint.socketPath !== undefined || LOOPBACK.test(hostname)) options.agent = directAgent(protocol)
  if (endpoint.socketPath !== undefined) options.socketPath = endpoint.socketPath
  else {
    options.host = hostname.replace(/^\[|\]$/g, '')
    options.port = port === '' ? (protocol === 'https:' ? 443 : 80) : Number(port)
  }
  if (protocol !== 'https:') return process.getBuiltinModule('node:http').request(options)
  options.rejectUnauthorized = endpoint.verifyCertificate
  return process.getBuiltinModule('node:https').request(options)
}

/** Calls `then` once the request has a connection on which it can reach the peer. */
function whenConnected(outgoing: ClientRequest, then: () => void): void {
  outgoing.once('socket', (socket) => {
    if (socket.connecting) socket.once('encrypted' in socket ? 'secureConnect' : 'connect', then)
    else if (!socket.destroyed) then()
  })
}

async function* chunksOf(part: BodyPart): AsyncGenerator<Uint8Array> {
  if (part instanceof Uint8Array) yield part
  else for await (const chunk of part.stream()) yield chunk
}

/** Waits until the request accepts more data, or has ended. */
function drained(outgoing: ClientRequest): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      outgoing.off('drain', done)
      outgoing.off('close', done)
      // Yield to the event loop. A fast connection can drain without doing so, which would starve the response and
      // signal handlers.
      setImmediate(resolve)
    }
    outgoing.on('drain', done)
    outgoing.on('close', done)
  })
}

/**
 * Sends the request body. Resolves when all data has been sent or the request has ended early. The body's iterator is
 * closed in both cases.
 */
async function send(
  outgoing: ClientRequest,
  body: AsyncIterable<BodyPart>,
  onSent: TransportRequest['onSent']
): Promise<void> {
  for await (const part of body) {
    for await (const chunk of chunksOf(part)) {
      if (outgoing.destroyed) return
      if (!outgoing.write(chunk, onSent && ((error) => error ?? onSent(chunk)))) await drained(outgoing)
      if (outgoing.destroyed) return
    }
  }
  outgoing.end()
}

/** The first error of the request or the response. Later errors are usually caused by it. */
interface Failure {
  first: Error | undefined
}

async function* readBody(
  incoming: IncomingMessage,
  outgoing: ClientRequest,
  request: TransportRequest,
  failure: Failure
): AsyncGenerator<Uint8Array> {
  try {
    for await (const chunk of incoming) yield chunk as Uint8Array
  } catch (error) {
    request.signal.throwIfAborted()
    if (failure.first !== undefined) throw failure.first
    throw brokenOff(request, error)
  } finally {
    // Close the connection if the response was not read completely, or if it ended before the request body was fully
    // sent, as happens when an upload is refused.
    if (!incoming.complete || !outgoing.writableFinished) outgoing.destroy()
  }
}

/**
 * Describes a connection error and adds its probable cause: the peer is not running, the port is wrong, or only one
 * side uses HTTPS.
 */
function describeFailure(error: NodeJS.ErrnoException, isHttps: boolean): string {
  // OpenSSL misreads the start of a plain HTTP response as a TLS version number.
  if (isHttps && /^(?:EPROTO|ERR_SSL_)/.test(error.code ?? '') && error.message.includes('wrong version number')) {
    return 'it answers with HTTP instead of HTTPS'
  }
  if (error.code?.startsWith('HPE_') === true) return 'it does not answer with HTTP. Perhaps the API has another port'
  const cause = describeCause(error)
  if (error.code === 'ECONNREFUSED') return `${cause}. Perhaps the peer is not running, or its API has another address`
  return !isHttps && error.code === 'ECONNRESET' ? `${cause}. Perhaps the peer was stopped, or it needs HTTPS` : cause
}

/** Creates the default transport for Node.js. */
export function createDefaultTransport(): Transport {
  return async (request): Promise<TransportResponse> => {
    const { signal, endpoint } = request
    signal.throwIfAborted()
    const outgoing = open(request)
    const failure: Failure = { first: undefined }
    let isUnsent = true
    const onAbort = (): void => {
      outgoing.destroy(signal.reason instanceof Error ? signal.reason : new Error(String(signal.reason)))
    }
    signal.addEventListener('abort', onAbort, { once: true })
    outgoing.once('close', () => signal.removeEventListener('abort', onAbort))
    try {
      const incoming = await new Promise<IncomingMessage>((resolve, reject) => {
        outgoing.on('response', resolve)
        // This listener stays registered until the request ends. An error that occurs after the response has begun is
        // reported when the body is read.
        outgoing.on('error', reject)
        if (signal.aborted) onAbort()
        if (request.body === undefined) outgoing.end()
        // The body is not read before there is a connection, so that it can still be sent to another peer.
        whenConnected(outgoing, () => {
          isUnsent = false
          if (request.body === undefined) return
          // `onSent` is not used with a custom connection, because only Node's own sockets are known to be done with a
          // buffer when the write callback runs.
          send(outgoing, request.body, endpoint.connect === undefined ? request.onSent : undefined).catch(
            (error: unknown) => {
              failure.first ??= error instanceof Error ? error : new Error(String(error))
              outgoing.destroy(failure.first)
            }
          )
        })
      })
      return {
        status: incoming.statusCode ?? 0,
        header: (name) => {
          const value = incoming.headers[name.toLowerCase()]
          return Array.isArray(value) ? value.join(', ') : value
        },
        body: readBody(incoming, outgoing, request, failure),
        trailer: (name) => incoming.trailers[name.toLowerCase()]
      }
    } catch (error) {
      outgoing.destroy()
      signal.throwIfAborted()
      if (failure.first !== undefined) throw failure.first
      const reason = describeFailure(error as NodeJS.ErrnoException, endpoint.origin.startsWith('https:'))
      throw new TransportError('unreachable', `cannot reach ${endpoint.origin}: ${reason}`, { cause: error }, isUnsent)
    }
  }
}
