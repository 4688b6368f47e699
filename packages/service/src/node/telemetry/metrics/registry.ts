/**
 * Builds a prom-client registry from the metrics in `table.ts`. prom-client formats them for Prometheus and adds
 * metrics about the process. The values are read on each request. Used by `api/metrics/metrics-server.ts`.
 */

import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from 'prom-client'
import { type MetricSpec, metricTable, type Observed } from './table.ts'

/**
 * Creates a registry with the metrics of a peer.
 *
 * @param observe - returns the data from which the values are read. It is called once for each metric
 * @param hasRaft - false on a client, which has no consensus metrics
 */
export function createRegistry(observe: () => Observed, hasRaft = true): Registry {
  const registry = new Registry()
  for (const spec of metricTable) {
    if (hasRaft || !spec.name.startsWith('quorate_raft_')) register(registry, spec, observe)
  }
  return registry
}

/** Adds metrics of the whole process: memory, CPU time, event loop and garbage collection. */
export function addProcessMetrics(registry: Registry): void {
  collectDefaultMetrics({ register: registry })
}

function register(registry: Registry, spec: MetricSpec, observe: () => Observed): void {
  const { name, help } = spec
  const registers = [registry]
  if (spec.type === 'histogram') {
    registry.registerMetric(new SnapshotHistogram(spec, observe))
    return
  }
  const labelNames = 'labels' in spec ? spec.labels : []
  const values = 'labels' in spec ? () => spec.readAll(observe()) : () => single(spec.read(observe()))
  if (spec.type === 'gauge') {
    new Gauge({
      ...{ name, help, registers, labelNames },
      collect() {
        this.reset()
        const known = values()
        for (const { labels, value } of known) this.set(labels, value)
        // Resetting a metric without labels sets it to 0. An unknown value must be left out instead.
        if (known.length === 0) this.remove({})
      }
    })
  } else {
    new Counter({
      ...{ name, help, registers, labelNames },
      collect() {
        this.reset()
        for (const { labels, value } of values()) this.inc(labels, value)
      }
    })
  }
}

const single = (value: number | undefined): { labels: Record<string, string>; value: number }[] =>
  value === undefined ? [] : [{ labels: {}, value }]

type HistogramSpec = Extract<MetricSpec, { type: 'histogram' }>
type Values = Awaited<ReturnType<Histogram['get']>>

/** A histogram that reads its buckets from a snapshot instead of recording observations itself. */
class SnapshotHistogram extends Histogram {
  readonly #spec: HistogramSpec
  readonly #observe: () => Observed

  constructor(spec: HistogramSpec, observe: () => Observed) {
    super({ name: spec.name, help: spec.help, registers: [] })
    this.#spec = spec
    this.#observe = observe
  }

  override async get(): Promise<Values> {
    const { name, help, scale, snapshot } = this.#spec
    const { bounds, counts, sum, count } = snapshot(this.#observe())
    let below = 0
    const buckets = bounds.map((bound, at) => {
      below += counts[at] ?? 0
      // The bound is rounded to nine digits, to get 0.000064 instead of 0.00006400000000000001.
      const le = Number((bound * scale).toPrecision(9))
      return { metricName: `${name}_bucket`, labels: { le }, value: below }
    })
    const values = [
      ...buckets,
      { metricName: `${name}_bucket`, labels: { le: '+Inf' }, value: count },
      { metricName: `${name}_sum`, labels: {}, value: sum * scale },
      { metricName: `${name}_count`, labels: {}, value: count }
    ]
    // This object has everything that the registry reads. The cast is needed because the declared type also requires an
    // enum value and a callback that is never called.
    return { name, help, type: 'histogram', aggregator: 'sum', values } as unknown as Values
  }

  /** The registry calls this to print a histogram. */
  async getForPromString(): Promise<Values> {
    return await this.get()
  }
}
