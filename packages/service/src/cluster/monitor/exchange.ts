/**
 * Sends the metrics of this peer to all servers, and receives those of the members. A peer can report only its own metrics: each belongs to the peer at the
 * other end of the authenticated connection. Its time to live starts when it arrives.
 *
 * Each informer runs again after half of its time to live, or sooner after a failure. New members get all current metrics at once. Called by
 * `agent/shared/peer.ts`.
 */

import { errorMessage, type Logger, pause, type Startable, Tasks, Wakeup } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { Informer } from '@quorate/ports'
import { type RpcRequest, rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'

type PushedMetric = RpcRequest<typeof rpcMethods.monitor.push>['metrics'][number]

const PUSH_TIMEOUT_MS = 5_000
/** How often to check for new members. */
const NEWCOMER_INTERVAL_MS = 500

export interface ExchangeComponents {
  readonly rpc: PeerRpc
  readonly informers: readonly Informer[]
  readonly logger: Logger
  /** The servers. Clients get no metrics: they ask a server when they need one. */
  readonly servers: () => readonly PeerIdString[]
  readonly connected: () => ReadonlySet<PeerIdString>
  /** Stores a metric of a member or of this peer. @returns whether it was stored */
  readonly put: (peer: PeerIdString, metric: PushedMetric) => boolean
}

export class MetricsExchange implements Startable {
  readonly #components: ExchangeComponents
  readonly #id: PeerIdString
  readonly #tasks = new Tasks()
  readonly #latest = new Map<string, { readonly metric: PushedMetric; readonly expireAtMs: number }>()
  /** Connected members that have been sent all current metrics. */
  readonly #informed = new Set<PeerIdString>()
  /** Ends the wait of an informer early. */
  readonly #waiting = new Map<string, Wakeup>()
  /** False after this peer could not store a metric of its own, because it did not know yet that it is a member. */
  #hasOwnMetrics = true

  constructor(components: ExchangeComponents, id: PeerIdString) {
    this.#components = components
    this.#id = id
    components.rpc.handle(rpcMethods.monitor.push, async ({ metrics }, { peer }) => {
      const stored = metrics.filter((metric) => components.put(peer, metric))
      // A peer that joins does not know the members at first. After this error, they send their metrics again.
      if (stored.length === 0 && metrics.length > 0) throw new Error(`${peer} is not known as a member here yet`)
      // A new member needs the addresses of the other IPFS nodes before it can fetch anything.
      if (!this.#informed.has(peer) && components.servers().includes(peer)) this.#inform(peer)
      return null
    })
  }

  async start(): Promise<void> {
    for (const informer of this.#components.informers) this.#tasks.run((signal) => this.#measureLoop(informer, signal))
    this.#tasks.run((signal) => this.#newcomerLoop(signal))
  }

  stop(): Promise<void> {
    return this.#tasks.stop()
  }

  /** Runs an informer immediately and sends the result to all members, because its value has changed. */
  refresh(informer: string): void {
    this.#waiting.get(informer)?.wake()
  }

  async #measureLoop(informer: Informer, signal: AbortSignal): Promise<void> {
    const wakeup = new Wakeup()
    this.#waiting.set(informer.name, wakeup)
    while (!signal.aborted) {
      let failed = false
      try {
        const measured = await informer.measure({
          signal: AbortSignal.any([signal, AbortSignal.timeout(informer.ttlMs)])
        })
        const metrics = measured.map((metric) => ({ ...metric, ttlMs: informer.ttlMs }))
        for (const metric of metrics) {
          this.#latest.set(metric.name, { metric, expireAtMs: performance.now() + metric.ttlMs })
          if (!this.#components.put(this.#id, metric)) this.#hasOwnMetrics = false
        }
        if (metrics.length > 0) this.#pushToAll(metrics)
      } catch (error) {
        failed = true
        if (!signal.aborted)
          this.#components.logger.debug(
            { informer: informer.name, error: errorMessage(error) },
            'cannot measure a metric'
          )
      }
      await wakeup.wait(informer.ttlMs / (failed ? 4 : 2), signal, { ref: false })
    }
  }

  /** Sends all current metrics to each member that connects or reconnects, and stores them here when this peer has joined. */
  async #newcomerLoop(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const here = this.#components.connected()
      for (const peer of this.#informed) if (!here.has(peer)) this.#informed.delete(peer)
      for (const peer of this.#components.servers()) if (here.has(peer)) this.#inform(peer)
      this.#hasOwnMetrics ||= this.#current().every((metric) => this.#components.put(this.#id, metric))
      await pause(NEWCOMER_INTERVAL_MS, signal, { ref: false })
    }
  }

  #inform(server: PeerIdString): void {
    if (server === this.#id || this.#informed.has(server) || this.#latest.size === 0) return
    this.#informed.add(server)
    this.#push(server, this.#current())
  }

  /** The metrics that have not expired, each with its remaining time to live, so that it expires at all members at the same time. */
  #current(): PushedMetric[] {
    const nowMs = performance.now()
    return [...this.#latest.values()]
      .map(({ metric, expireAtMs }) => ({ ...metric, ttlMs: Math.ceil(expireAtMs - nowMs) }))
      .filter(({ ttlMs }) => ttlMs > 0)
  }

  #pushToAll(metrics: PushedMetric[]): void {
    const here = this.#components.connected()
    for (const peer of this.#components.servers()) if (peer !== this.#id && here.has(peer)) this.#push(peer, metrics)
  }

  #push(peer: PeerIdString, metrics: PushedMetric[]): void {
    this.#components.rpc
      .call(peer, rpcMethods.monitor.push, { metrics }, { signal: this.#tasks.signal, timeoutMs: PUSH_TIMEOUT_MS })
      .catch((error: unknown) => {
        this.#informed.delete(peer)
        this.#components.logger.debug({ peer, error: errorMessage(error) }, 'cannot send metrics to a member')
      })
  }
}
