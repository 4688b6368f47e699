/**
 * Counts the bytes that each protocol sends and receives in the cluster network. libp2p passes every stream to its
 * `metrics` component. This file implements only the stream tracking of that component.
 */

import type { Metrics, Stream } from '@libp2p/interface'
import type { BandwidthByProtocol } from '@quorate/client/api'
import { countBytes } from '@quorate/wire/library-patches'

/** The length of the window over which rates are averaged. */
const WINDOW_MS = 10_000
/**
 * Maximum number of protocols that are counted separately. Further protocols share one counter, because other peers
 * choose the protocol names and could otherwise exhaust memory.
 */
const MAX_PROTOCOLS = 64
const OTHERS = 'others'

interface Count {
  in: number
  out: number
}

export class BandwidthMeter {
  readonly #counts = new Map<string, Count>()
  #window: { readonly sinceMs: number; readonly counts: ReadonlyMap<string, Count> } = {
    sinceMs: performance.now(),
    counts: new Map()
  }
  #previous = this.#window

  /** The factory to pass as the `metrics` option of a libp2p host. */
  readonly metrics = (): Metrics => {
    const none = (): object => ({})
    const unused = new Proxy({}, { get: () => none })
    return {
      trackMultiaddrConnection: () => undefined,
      trackProtocolStream: (stream: Stream) => countBytes(stream, this.#countOf(stream.protocol)),
      registerMetric: () => unused,
      registerMetricGroup: () => unused,
      registerCounter: () => unused,
      registerCounterGroup: () => unused,
      registerHistogram: () => unused,
      registerHistogramGroup: () => unused,
      registerSummary: () => unused,
      registerSummaryGroup: () => unused,
      traceFunction: (_name: string, traced: unknown) => traced,
      createTrace: () => undefined
    } as unknown as Metrics
  }

  read(): BandwidthByProtocol {
    const nowMs = performance.now()
    if (nowMs - this.#window.sinceMs > WINDOW_MS) {
      this.#previous = this.#window
      this.#window = { sinceMs: nowMs, counts: new Map([...this.#counts].map(([name, count]) => [name, { ...count }])) }
    }
    const { sinceMs, counts } = this.#previous
    const seconds = Math.max(1, (nowMs - sinceMs) / 1000)
    return Object.fromEntries(
      [...this.#counts].map(([protocol, total]) => {
        const before = counts.get(protocol) ?? { in: 0, out: 0 }
        return [
          protocol,
          {
            totalIn: total.in,
            totalOut: total.out,
            rateIn: (total.in - before.in) / seconds,
            rateOut: (total.out - before.out) / seconds
          }
        ]
      })
    )
  }

  #countOf(protocol: string): Count {
    const name = this.#counts.size < MAX_PROTOCOLS || this.#counts.has(protocol) ? protocol : OTHERS
    const count = this.#counts.get(name) ?? { in: 0, out: 0 }
    this.#counts.set(name, count)
    return count
  }
}
