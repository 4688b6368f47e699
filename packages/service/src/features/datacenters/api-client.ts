/**
 * Creates a typed REST API client whose requests go to another datacenter. Used by `wide-area.ts` and
 * `through-server.ts`.
 */

import { Readable } from 'node:stream'
import { QuorateClient, type Transport } from '@quorate/client'
import type { HttpDatacenters } from '@quorate/ports'

export function createDatacenterClient(name: string, ask: HttpDatacenters['request']): QuorateClient {
  const transport: Transport = async ({ method, target, headers, signal, body }) => {
    const answer = await ask(name, { method, target, headers, signal }, body && Readable.from(bytesOf(body)))
    return {
      status: answer.statusCode ?? 0,
      header: (header) => {
        const value = answer.headers[header.toLowerCase()]
        return Array.isArray(value) ? value.join(', ') : value
      },
      body: answer,
      trailer: (trailer) => answer.trailers[trailer.toLowerCase()]
    }
  }
  const endpoint = { origin: `http://${name}`, socketPath: undefined, verifyCertificate: true }
  return new QuorateClient({ endpoints: [endpoint], transport, headers: {}, timeoutMs: 0, log: undefined })
}

async function* bytesOf(parts: AsyncIterable<Uint8Array | Blob>): AsyncGenerator<Uint8Array> {
  for await (const part of parts) {
    if (part instanceof Uint8Array) yield part
    else yield* part.stream()
  }
}
