/**
 * Sends the metrics of this peer to all servers, and receives the metrics of the other members. A peer can report only
 * its own metrics, because each metric is attributed to the peer at the other end of the authenticated connection. A
 * metric's time to live starts when it arrives.
 *
 * An informer is a component that measures some of the metrics. Each informer runs again after half of its time to
 * live, or sooner after a failure. Informers with the same time to live run at the same moment, and their metrics are
 * sent in one call. A server that has just connected gets all current metrics immediately. Created by
 * `agent/shared/exchange.ts`.
 */

import {
  Deadline,
  errorMessage,
  type Logger,
  nextBeat,
  pause,
  type Startable,
  Tasks,
  untilBeat,
  Wakeup
} from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { Informer } from '@quorate/ports'
import { type RpcRequest, rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'

type PushedMetric = RpcRequest<typeof rpcMethods.monitor.push>['metrics'][number]

const PUSH_TIMEOUT_MS = 5_000
/** The limit of `rpcMethods.monitor.push`. */
const METRICS_PER_PUSH = 64
/** How long the metrics of a periodic measurement wait for those of the other informers. */
const GATHER_MS = 20
/** How often to check for newly connected servers. */
const NEWCOMER_INTERVAL_MS = 500

export interface ExchangeComponents {
  readonly rpc: PeerRpc
  readonly informers: readonly Informer[]
  readonly logger: Logger
  /** Returns the servers. Metrics are not sent to clients, which ask a server when they need one. */
  readonly servers: () => readonly PeerIdString[]
  readonly connected: () => ReadonlySet<PeerIdString>
  /** Stores a metric of a member or of this peer. Returns whether the metric was stored. */
  readonly put: (peer: PeerIdString, metric: PushedMetric) => boolean
}

export class MetricsExchange implements Startable {
  readonly #components: ExchangeComponents
  readonly #id: PeerIdString
  readonly #tasks = new Tasks()
  readonly #latest = new Map<string, { readonly metric: PushedMetric; readonly expireAtMs: number }>()
  /** The connected servers that have been sent all current metrics. */
  readonly #informed = new Set<PeerIdString>()
  /** For each informer, the wakeup that triggers its next measurement early. */
  readonly #waiting = new Map<string, Wakeup>()
  /** The names of the metrics that wait to be sent together. */
  readonly #gathered = new Set<string>()
  /** False if this peer failed to store one of its own metrics, because it did not know yet that it is a member. */
  #hasOwnMetrics = true

  constructor(components: ExchangeComponents, id: PeerIdString) {
    this.#components = components
    this.#id = id
    components.rpc.handle(rpcMethods.monitor.push, async ({ metrics }, { peer }) => {
      const stored = metrics.filter((metric) => components.put(peer, metric))
      // A peer that has just joined does not know the members yet. This error makes the sender send its metrics again.
      if (stored.length === 0 && metrics.length > 0) throw new Error(`${peer} is not known as a member here yet`)
      if ((metrics.length > 0 && this.#informed.has(peer)) || !components.servers().includes(peer)) return null
      // Reply with this peer's metrics immediately, because a new server needs the addresses of the other IPFS nodes
      // before it can fetch anything. An empty push comes from `introduce`, which waits for the reply.
      if (metrics.length === 0) await this.#pushToAll(this.#current(), [peer])
      else this.#inform(peer)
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

  /**
   * Runs an informer immediately and sends the result to all servers. Call it when the informer's value has changed.
   */
  refresh(informer: string): void {
    this.#waiting.get(informer)?.wake()
  }

  /** Like `refresh`, but waits briefly until the servers have the result. A failed measurement is repeated as usual. */
  async report(name: string, signal: AbortSignal = this.#tasks.signal): Promise<void> {
    const informer = this.#components.informers.find((one) => one.name === name)
    if (informer === undefined) return
    const sent = new Wakeup()
    const sending = this.#measure(informer, signal).then((metrics) => this.#pushToAll(metrics))
    void sending.catch(() => this.refresh(name)).then(() => sent.wake())
    await sent.wait(PUSH_TIMEOUT_MS, signal)
  }

  /**
   * Sends all current metrics to the connected servers, and waits briefly until they have them. Until then they
   * allocate nothing to this peer. A server also asks for the others' metrics, with an empty push, because they may
   * not have noticed its restart.
   */
  async introduce(signal: AbortSignal): Promise<void> {
    const sent = new Wakeup()
    const { servers, connected } = this.#components
    const asked = servers().includes(this.#id) ? [...connected()].filter((peer) => peer !== this.#id) : []
    const pushes = [this.#pushToAll(this.#current()), ...asked.map((peer) => this.#push(peer, []))]
    void Promise.all(pushes).then(() => sent.wake())
    this.#storeOwn()
    await sent.wait(NEWCOMER_INTERVAL_MS, signal)
  }

  #storeOwn(): void {
    this.#hasOwnMetrics ||= this.#current().every((metric) => this.#components.put(this.#id, metric))
  }

  async #measure(informer: Informer, signal: AbortSignal): Promise<PushedMetric[]> {
    using deadline = new Deadline(informer.ttlMs, signal)
    const measured = await informer.measure({ signal: deadline.signal })
    const metrics = measured.map((metric) => ({ ...metric, ttlMs: informer.ttlMs }))
    for (const metric of metrics) {
      this.#latest.set(metric.name, { metric, expireAtMs: performance.now() + metric.ttlMs })
      if (!this.#components.put(this.#id, metric)) this.#hasOwnMetrics = false
    }
    return metrics
  }

  async #measureLoop(informer: Informer, signal: AbortSignal): Promise<void> {
    const wakeup = new Wakeup()
    this.#waiting.set(informer.name, wakeup)
    // The first measurement is sent immediately, and so is one that `refresh` has asked for.
    let isUrgent = true
    while (!signal.aborted) {
      let failed = false
      try {
        const metrics = await this.#measure(informer, signal)
        if (isUrgent || informer.ttlMs < 10 * GATHER_MS) void this.#pushToAll(metrics)
        else for (const { name } of metrics) this.#gather(name)
      } catch (error) {
        failed = true
        if (!signal.aborted)
          this.#components.logger.debug(
            { informer: informer.name, error: errorMessage(error) },
            'cannot measure a metric'
          )
      }
      const intervalMs = Math.min(informer.ttlMs / (failed ? 4 : 2), informer.intervalMs?.() ?? Infinity)
      const isWoken = await wakeup.wait(untilBeat(intervalMs, intervalMs), signal, { ref: false })
      isUrgent = isWoken || failed
    }
  }

  #gather(name: string): void {
    const isFirst = this.#gathered.size === 0
    this.#gathered.add(name)
    if (!isFirst) return
    this.#tasks.run(async (signal) => {
      if (!(await pause(GATHER_MS, signal, { ref: false }))) return
      const metrics = this.#current().filter((metric) => this.#gathered.has(metric.name))
      this.#gathered.clear()
      void this.#pushToAll(metrics)
    })
  }

  /**
   * Sends all current metrics to each server that connects or reconnects. Once this peer has joined, it also stores its
   * own metrics that were refused earlier.
   */
  async #newcomerLoop(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const here = this.#components.connected()
      for (const peer of this.#informed) if (!here.has(peer)) this.#informed.delete(peer)
      for (const peer of this.#components.servers()) if (here.has(peer)) this.#inform(peer)
      this.#storeOwn()
      await nextBeat(NEWCOMER_INTERVAL_MS, signal)
    }
  }

  #inform(server: PeerIdString): void {
    if (server === this.#id || this.#informed.has(server) || this.#latest.size === 0) return
    this.#informed.add(server)
    void this.#push(server, this.#current())
  }

  /**
   * Returns the unexpired metrics of this peer. Each carries its remaining time to live, so that it expires on all
   * servers at the same time.
   */
  #current(): PushedMetric[] {
    const nowMs = performance.now()
    return [...this.#latest.values()]
      .map(({ metric, expireAtMs }) => ({ ...metric, ttlMs: Math.ceil(expireAtMs - nowMs) }))
      .filter(({ ttlMs }) => ttlMs > 0)
  }

  async #pushToAll(metrics: PushedMetric[], to = this.#components.servers()): Promise<void> {
    if (metrics.length === 0) return
    const here = this.#components.connected()
    const servers = to.filter((peer) => peer !== this.#id && here.has(peer))
    await Promise.all(servers.map((peer) => this.#push(peer, metrics)))
  }

  async #push(peer: PeerIdString, all: PushedMetric[]): Promise<void> {
    const metrics = all.slice(0, METRICS_PER_PUSH)
    const sent = this.#components.rpc
      .call(peer, rpcMethods.monitor.push, { metrics }, { signal: this.#tasks.signal, timeoutMs: PUSH_TIMEOUT_MS })
      .catch((error: unknown) => {
        this.#informed.delete(peer)
        this.#components.logger.debug({ peer, error: errorMessage(error) }, 'cannot send metrics to a member')
      })
    if (all.length > METRICS_PER_PUSH) await this.#push(peer, all.slice(METRICS_PER_PUSH))
    await sent
  }
}
