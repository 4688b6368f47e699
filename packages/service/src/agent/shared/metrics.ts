/** Serves the Prometheus metrics of a server or client while that role is running. */

import { ownHostNames } from '@quorate/config'
import type { MetricsServerComponents } from '../../api/metrics/metrics-server.ts'
import type { PeerComponents } from './components.ts'

export interface MetricsInit extends Pick<PeerComponents, 'config' | 'network' | 'logger'> {
  /** If `stats` is set, metrics are served even if the configuration does not enable them. */
  readonly options: { readonly stats: boolean }
}

/** Starts the metrics server. @returns an object that stops the server, or undefined if metrics are not enabled */
export async function serveMetrics(
  { config, network, options, logger }: MetricsInit,
  observed: Omit<MetricsServerComponents, 'logger'>
): Promise<AsyncDisposable | undefined> {
  if (!options.stats && !config.observations.metrics.enableStats) return undefined
  const { MetricsServer } = await import('../../api/metrics/metrics-server.ts')
  const metrics = new MetricsServer(
    { ...observed, logger: logger('metrics') },
    {
      id: network.id,
      section: config.observations.metrics,
      diskMetric: config.informer.disk?.metricType,
      ownHosts: ownHostNames(config.api, config.cluster.datacenter)
    }
  )
  await metrics.start()
  logger('metrics').info({ url: metrics.url }, 'serving metrics')
  return { [Symbol.asyncDispose]: () => metrics.stop() }
}
