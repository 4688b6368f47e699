/** Sends what happens in the cluster as server-sent events: `/events`. */

import { once } from 'node:events'
import { threadTurns } from '@quorate/base'
import { routes } from '@quorate/client/api'
import { headersOf, type RouteServer, whileAdmitted } from '@quorate/http'
import type { ClusterEvents, SentEvent } from '@quorate/ports'
import type { FastifyRequest } from 'fastify'

/** A client that reads nothing for this time is disconnected. */
const STUCK_MS = 30_000

export function eventRoutes(server: RouteServer, events: ClusterEvents): void {
  server.raw(routes.events, async ({ query, sender, signal }, request, reply) => {
    const response = reply.raw
    const followed = events.follow(
      { ...query, after: lastSeen(request) ?? query.after, withHidden: sender?.isMirror },
      signal,
      sender?.owner
    )
    const blocks = threadTurns.pace(whileAdmitted(sender, followed))
    try {
      let step = await blocks.next()
      response.writeHead(200, {
        ...headersOf(reply),
        'Content-Type': 'text/event-stream',
        'Cache-Control': 'no-store',
        // Otherwise nginx collects the answer.
        'X-Accel-Buffering': 'no'
      })
      while (step.done !== true) {
        const isRead = response.write(step.value.length === 0 ? ':\n\n' : step.value.map(format).join(''))
        if (!isRead) await once(response, 'drain', { signal: AbortSignal.any([signal, AbortSignal.timeout(STUCK_MS)]) })
        step = await blocks.next()
      }
      response.end()
    } catch (error) {
      // Neither a client that is gone nor one that does not read is an error of this peer.
      if (!response.headersSent) throw error
      response.destroy()
    } finally {
      await blocks.return(undefined)
    }
  })
}

/** A browser that connects again names the last event in a header. It is later than the one in the address. */
function lastSeen(request: FastifyRequest): number | undefined {
  const text = request.headers['last-event-id']
  return typeof text === 'string' && /^\d{1,15}$/.test(text) ? Number(text) : undefined
}

function format({ type, data, index }: SentEvent): string {
  return `event: ${type}\n${index === undefined ? '' : `id: ${index}\n`}data: ${data}\n\n`
}
