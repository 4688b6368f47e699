/**
 * The routes for alerts, bandwidth, metrics and the graph of connections (`/health/…` and `/monitor/metrics`), and for
 * the background workers (`/workers`).
 */

import { ApiError, routes } from '@quorate/client/api'
import type { RouteServer } from '@quorate/http'
import type { ClusterPeer } from '@quorate/ports'

/** @param healthProblem - returns why the peer is not ready, or undefined if it is ready */
export function healthRoutes(server: RouteServer, peer: ClusterPeer, healthProblem: () => string | undefined): void {
  const { health } = peer
  server.object(routes.healthReady, async () => {
    const reason = healthProblem()
    if (reason !== undefined) throw new ApiError('not-ready', reason)
    return { ready: true }
  })
  server.object(routes.healthGraph, ({ signal }) => health.graph({ signal }))
  server.object(routes.healthAlerts, async ({ signal }) => (await health.report(undefined, { signal })).alerts)
  server.object(routes.healthBandwidth, async () => health.bandwidth())
  server.object(routes.metricNames, async ({ signal }) => (await health.report(undefined, { signal })).names)
  server.object(routes.metrics, async ({ params, signal }) => (await health.report(params.name, { signal })).metrics)
  server.stream(routes.healthChecks, async function* ({ query, signal }) {
    yield* (await health.checks?.(query, { signal })) ?? []
  })
  server.stream(routes.workers, async function* ({ signal }) {
    yield* await peer.workers({ signal })
  })
}
