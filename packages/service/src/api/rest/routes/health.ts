/**
 * The routes for alerts, bandwidth, metrics and the graph of connections (`/health/…` and `/monitor/metrics`), and for
 * the background workers (`/workers`).
 */

import { ApiError, routes } from '@quorate/client/api'
import { type Call, peerFor, type RouteServer } from '@quorate/http'
import type { ClusterPeer } from '@quorate/ports'

/** @param healthProblem - returns why the peer is not ready, or undefined if it is ready */
export function healthRoutes(server: RouteServer, peer: ClusterPeer, healthProblem: () => string | undefined): void {
  const { health } = peer
  const report = ({ sender, signal }: Call<unknown, unknown, unknown>, metric?: string) =>
    peerFor(peer, sender).health.report(metric, { signal })
  server.object(routes.healthReady, async () => {
    const reason = healthProblem()
    if (reason !== undefined) throw new ApiError('not-ready', reason)
    return { ready: true }
  })
  server.object(routes.healthGraph, ({ signal }) => health.graph({ signal }))
  server.object(routes.healthAlerts, async (call) => (await report(call)).alerts)
  server.object(routes.healthBandwidth, async () => health.bandwidth())
  server.object(routes.metricNames, async (call) => (await report(call)).names)
  server.object(routes.metrics, async (call) => (await report(call, call.params.name)).metrics)
  server.stream(routes.healthChecks, async function* ({ query, sender, signal }) {
    yield* (await peerFor(peer, sender).health.checks?.(query, { signal })) ?? []
  })
  server.stream(routes.workers, async function* ({ signal }) {
    yield* await peer.workers({ signal })
  })
}
