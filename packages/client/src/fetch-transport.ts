/**
 * Sends requests with `fetch`. It is used in browsers and workers, and when the application passes its own `fetch`.
 *
 * This transport has two limitations. It cannot read trailers, so a list that fails partway looks complete unless the
 * peer frames its answer. It cannot stream uploads, so an upload is read completely before it is sent. Files that are
 * given as Blobs stay on disk in the meantime.
 */

import {
  type BodyPart,
  brokenOff,
  describeCause,
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse
} from './transport.ts'

async function collect(body: AsyncIterable<BodyPart>): Promise<Blob> {
  const parts: BlobPart[] = []
  // Byte arrays are copied, because a view of a shared buffer is not a valid `BlobPart`. Blobs are not copied.
  for await (const part of body) parts.push(part instanceof Blob ? part : Uint8Array.from(part))
  return new Blob(parts)
}

async function* readBody(response: Response, request: TransportRequest): AsyncGenerator<Uint8Array> {
  if (response.body === null) return
  const reader = response.body.getReader()
  try {
    for (;;) {
      const { done, value } = await reader.read()
      if (done) return
      yield value
    }
  } catch (error) {
    request.signal.throwIfAborted()
    throw brokenOff(request, error)
  } finally {
    // Closes the connection if the reader stopped early. Has no effect otherwise.
    await reader.cancel().catch(() => {})
  }
}

/** Whether an error of `fetch` proves that no connection was made. A browser does not tell, but Node.js does. */
function failedToConnect(error: unknown): boolean {
  if (error instanceof AggregateError) return error.errors.every(failedToConnect)
  if (!(error instanceof Error)) return false
  const { syscall, code } = error as { readonly syscall?: string; readonly code?: string }
  const isConnecting = syscall === 'connect' || syscall === 'getaddrinfo' || code === 'UND_ERR_CONNECT_TIMEOUT'
  return isConnecting || failedToConnect(error.cause)
}

/** Creates a transport that uses the given `fetch` function, by default the global one. */
export function createFetchTransport(fetch: typeof globalThis.fetch = globalThis.fetch): Transport {
  return async (request): Promise<TransportResponse> => {
    const { endpoint, method, target, headers, signal } = request
    if (endpoint.socketPath !== undefined) {
      throw new TransportError(
        'unreachable',
        `fetch cannot connect to the Unix socket ${endpoint.socketPath}`,
        {},
        true
      )
    }
    const url = endpoint.origin + target
    const init: RequestInit = { method, headers, signal, redirect: 'error' }
    if (request.body !== undefined) init.body = await collect(request.body)
    let response: Response
    try {
      response = await fetch(url, init)
    } catch (error) {
      signal.throwIfAborted()
      const message = `cannot reach ${endpoint.origin}: ${describeCause(error)}`
      throw new TransportError('unreachable', message, { cause: error }, failedToConnect(error))
    }
    return {
      status: response.status,
      header: (name) => response.headers.get(name) ?? undefined,
      body: readBody(response, request),
      trailer: () => undefined
    }
  }
}

/** Creates the default transport for platforms other than Node.js. */
export const createDefaultTransport = (): Transport => createFetchTransport()
