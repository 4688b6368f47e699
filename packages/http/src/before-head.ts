/** Lets the listener change the headers of every response. Used by `private-answer.ts` and `http-listener.ts`. */

import type { OutgoingHttpHeaders, ServerResponse } from 'node:http'

/**
 * Calls `change` when all headers are set on the response and are about to be sent. Every response goes through
 * `writeHead`, even if it bypasses Fastify and its hooks, comes from a cache or is forwarded from Kubo.
 */
export function beforeHead(response: ServerResponse, change: () => void): void {
  const writeHead = response.writeHead.bind(response)
  response.writeHead = ((status: number, headers: OutgoingHttpHeaders = {}) => {
    for (const [name, value] of Object.entries(headers)) if (value !== undefined) response.setHeader(name, value)
    change()
    return writeHead(status)
  }) as ServerResponse['writeHead']
}
