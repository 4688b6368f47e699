/**
 * Sends requests with `fetch`, in browsers and workers or with a custom `fetch`. It has two limits. `fetch` cannot read trailers, so an
 * interrupted list looks complete. It cannot stream uploads, so they are read completely before they are sent; files given as Blobs stay on
 * disk.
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
  // Copied, because a view of a shared buffer is not a valid BlobPart. Blobs are not copied.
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

/** @param fetch - @default globalThis.fetch */
export function createFetchTransport(fetch: typeof globalThis.fetch = globalThis.fetch): Transport {
  return async (request): Promise<TransportResponse> => {
    const { endpoint, method, target, headers, signal } = request
    if (endpoint.socketPath !== undefined) {
      throw new TransportError('unreachable', `fetch cannot connect to the Unix socket ${endpoint.socketPath}`)
    }
    const url = endpoint.origin + target
    const init: RequestInit = { method, headers, signal, redirect: 'error' }
    if (request.body !== undefined) init.body = await collect(request.body)
    let response: Response
    try {
      response = await fetch(url, init)
    } catch (error) {
      signal.throwIfAborted()
      throw new TransportError('unreachable', `cannot reach ${endpoint.origin}: ${describeCause(error)}`, {
        cause: error
      })
    }
    return {
      status: response.status,
      header: (name) => response.headers.get(name) ?? undefined,
      body: readBody(response, request),
      trailer: () => undefined
    }
  }
}

/** The transport of platforms other than Node. */
export const createDefaultTransport = (): Transport => createFetchTransport()
