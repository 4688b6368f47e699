/**
 * Sends requests with `node:http`. Unlike Node's `fetch`, it reads trailers, connects to Unix sockets, can skip the verification of
 * certificates, and sends a body while it reads the response, so that an upload reports its progress. Node's global agents keep connections
 * open, but do not prevent the process from exiting.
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

/** With `NODE_USE_ENV_PROXY`, the global agents would send a request for this machine, and its credentials, to the proxy. */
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
  // A proxy passes `TE` on only if it also passes on trailers. Without it, the peer reports a late error by breaking off.
  const options: RequestOptions = { method, path: target, headers: { ...headers, TE: 'trailers' } }
  // An `import` of `node:http` would read all its exports. One of them, WebSocket, loads Node's `fetch`, which would add 40 ms to
  // each start of the command line.
  const { connect } = endpoint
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
      // A fast connection drains without a turn of the event loop, which the answer and signals need.
      setImmediate(resolve)
    }
    outgoing.on('drain', done)
    outgoing.on('close', done)
  })
}

/** Sends the body. Resolves when all data is sent or the request has ended. The source is closed in both cases. */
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
    // Closes the connection if the answer ended before the request was sent, as after a refusal, or was not read completely.
    if (!incoming.complete || !outgoing.writableFinished) outgoing.destroy()
  }
}

/** Adds the probable cause: the peer is not running, the port is another one, or only one side uses HTTPS. */
function describeFailure(error: NodeJS.ErrnoException, isHttps: boolean): string {
  // OpenSSL reads the beginning of an HTTP response as a version of TLS.
  if (isHttps && error.code === 'EPROTO' && error.message.includes('wrong version number')) {
    return 'it answers with HTTP instead of HTTPS'
  }
  if (error.code?.startsWith('HPE_') === true) return 'it does not answer with HTTP. Perhaps the API has another port'
  const cause = describeCause(error)
  if (error.code === 'ECONNREFUSED') return `${cause}. Perhaps the peer is not running, or its API has another address`
  return !isHttps && error.code === 'ECONNRESET' ? `${cause}. Perhaps the peer was stopped, or it needs HTTPS` : cause
}

/** The transport of Node. */
export function createDefaultTransport(): Transport {
  return async (request): Promise<TransportResponse> => {
    const { signal, endpoint } = request
    signal.throwIfAborted()
    const outgoing = open(request)
    const failure: Failure = { first: undefined }
    const onAbort = (): void => {
      outgoing.destroy(signal.reason instanceof Error ? signal.reason : new Error(String(signal.reason)))
    }
    signal.addEventListener('abort', onAbort, { once: true })
    outgoing.once('close', () => signal.removeEventListener('abort', onAbort))
    try {
      const incoming = await new Promise<IncomingMessage>((resolve, reject) => {
        outgoing.on('response', resolve)
        // Stays registered until the request ends, because an error after the beginning of the answer appears in the body.
        outgoing.on('error', reject)
        if (signal.aborted) onAbort()
        if (request.body === undefined) outgoing.end()
        else {
          // Only a socket of Node is known to have finished with the bytes when it calls back.
          send(outgoing, request.body, endpoint.connect === undefined ? request.onSent : undefined).catch(
            (error: unknown) => {
              failure.first ??= error instanceof Error ? error : new Error(String(error))
              outgoing.destroy(failure.first)
            }
          )
        }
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
      throw new TransportError('unreachable', `cannot reach ${endpoint.origin}: ${reason}`, { cause: error })
    }
  }
}
