/** `/events`: streams the events of the cluster as server-sent events. */

import { once } from 'node:events'
import { threadTurns } from '@quorate/base'
import { routes } from '@quorate/client/api'
import { headersOf, type RouteServer, seesAllCids, whileAdmitted } from '@quorate/http'
import type { ClusterEvents, SentEvent } from '@quorate/ports'
import type { FastifyRequest } from 'fastify'

/** A caller that reads nothing for this long is disconnected. */
const STUCK_MS = 30_000

export function eventRoutes(server: RouteServer, events: ClusterEvents): void {
  server.raw(routes.events, async ({ query, sender, signal }, request, reply) => {
    const response = reply.raw
    const followed = events.follow(
      {
        ...query,
        after: lastSeen(request) ?? query.after,
        withHidden: sender?.isMirror,
        onlyPublic: sender?.onlyPublic,
        isBelowAdmin: !seesAllCids(sender)
      },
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
        // Without this header, nginx would buffer the response.
        'X-Accel-Buffering': 'no'
      })
      while (step.done !== true) {
        const isRead = response.write(step.value.length === 0 ? ':\n\n' : step.value.map(format).join(''))
        if (!isRead) await once(response, 'drain', { signal: AbortSignal.any([signal, AbortSignal.timeout(STUCK_MS)]) })
        step = await blocks.next()
      }
      response.end()
    } catch (error) {
      // After the response has started, an error usually means that the caller has disconnected or stopped reading.
      // That is not a failure of this peer, so the connection is just closed.
      if (!response.headersSent) throw error
      response.destroy()
    } finally {
      await blocks.return(undefined)
    }
  })
}

/**
 * Returns the ID in the `Last-Event-ID` header, which a browser sends when it reconnects. It takes precedence over the
 * `after` parameter in the URL, because it is more recent.
 */
function lastSeen(request: FastifyRequest): number | undefined {
  const text = request.headers['last-event-id']
  return typeof text === 'string' && /^\d{1,15}$/.test(text) ? Number(text) : undefined
}

function format({ type, data, index }: SentEvent): string {
  return `event: ${type}\n${index === undefined ? '' : `id: ${index}\n`}data: ${data}\n\n`
}
