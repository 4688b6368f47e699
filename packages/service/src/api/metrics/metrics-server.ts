/**
 * Serves the metrics of a peer to Prometheus, as configured in `observations.metrics`. It uses plain HTTP without
 * authentication, and therefore listens on loopback by default. Created by `agent/shared/metrics.ts`.
 *
 * Most values are read at each request. Only the pins by status are counted every `reporting_interval`, because that
 * takes longer.
 *
 * @see https://prometheus.io/docs/instrumenting/exposition_formats/
 */

import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { hostname } from 'node:os'
import { isLoopbackIp, type Logger, type Startable } from '@quorate/base'
import { backupScheduleIn, backupsMetric } from '@quorate/client'
import type { Owner, TrackerStatus } from '@quorate/client/api'
import { listenOptions, type MetricsSection } from '@quorate/config'
import { StartError } from '@quorate/config/errors'
import { type Caller, hostRefusal, limitPipelining, RateLimit, retryAfter, TrustedProxies } from '@quorate/http'
import type { ClusterHealth, OwnersApi, PeerMonitor, PinsetReader, PinTracker } from '@quorate/ports'
import type { Raft, RaftMetrics } from '@quorate/raft'
import type { Registry } from 'prom-client'
import type { IpfsCounts } from '../../node/telemetry/metrics/metered-connector.ts'
import { addProcessMetrics, createRegistry } from '../../node/telemetry/metrics/registry.ts'
import type { Observed, PinStates } from '../../node/telemetry/metrics/table.ts'
import type { OpResult } from '../../state/log/ops.ts'

/** Maximum number of connections, which is enough for several Prometheus servers. */
const MAX_CONNECTIONS = 32
/** Timeout for receiving a request. It can be short, because requests are small and have no body. */
const REQUEST_TIMEOUT_MS = 10_000
/**
 * Timeout for the metrics that depend on other peers. A client that cannot reach any server must still serve its own
 * metrics.
 */
const REPORT_TIMEOUT_MS = 1_000

export interface MetricsServerComponents {
  /** The Raft node. Undefined on a client. */
  readonly raft: Pick<Raft<OpResult>, 'metrics'> | undefined
  readonly pinset: Pick<PinsetReader, 'count'>
  readonly tracker: Pick<PinTracker, 'statusPages'>
  readonly monitor: Pick<PeerMonitor, 'lastOf'>
  /** Returns the metrics that the members have published. On a client, this sends a request to a server. */
  readonly report?: ClusterHealth['report']
  /** Lists the owners. Undefined on a client. */
  readonly owners?: Pick<OwnersApi, 'list'>
  /** The mirrors that this peer runs. @default none */
  readonly mirrors?: () => Observed['mirrors']
  readonly ipfsCounts: () => IpfsCounts
  /** The IDs of all members. */
  readonly members: () => readonly string[]
  /** The IDs of all connected peers. */
  readonly connected: () => ReadonlySet<string>
  readonly logger: Logger
}

export interface MetricsServerInit {
  /** The ID of this peer. */
  readonly id: string
  readonly section: Pick<MetricsSection, 'prometheusEndpoint' | 'reportingIntervalMs'> & Partial<MetricsSection>
  /** The name of the metric under which this peer publishes its disk space, or undefined if it publishes none. */
  readonly diskMetric: string | undefined
  /** The host names of this peer in the cluster's DNS. They are accepted without an entry in `allowed_hosts`. */
  readonly ownHosts?: readonly string[]
  /** Whether to include the metrics of the Node.js process. @default true */
  readonly process?: boolean
}

const counted: ReadonlySet<TrackerStatus> = new Set(['pin_queued', 'pinning', 'pin_error'])

export class MetricsServer implements Startable {
  readonly #parts: MetricsServerComponents
  readonly #init: MetricsServerInit
  readonly #registry: Registry
  readonly #server: Server
  readonly #proxies: TrustedProxies
  readonly #rateLimit: RateLimit
  readonly #stopping = new AbortController()
  #pinStates: PinStates = { queued: 0, pinning: 0, error: 0 }
  #isOnLoopback = true
  #timer: NodeJS.Timeout | undefined
  #counting: Promise<void> | undefined
  /** The values for the current request. */
  #observed: Observed | undefined

  constructor(components: MetricsServerComponents, init: MetricsServerInit) {
    this.#parts = components
    this.#init = init
    this.#proxies = new TrustedProxies(init.section.trustedProxies ?? [])
    this.#rateLimit = new RateLimit({ rateLimit: 0, rateLimitBurst: 0, ...init.section })
    this.#registry = createRegistry(() => (this.#observed ??= this.#observe()), components.raft !== undefined)
    this.#server = createServer({ requestTimeout: REQUEST_TIMEOUT_MS, headersTimeout: REQUEST_TIMEOUT_MS })
    this.#server.maxConnections = MAX_CONNECTIONS
    this.#server.on('request', (request, response) => void this.#answer(request, response))
    limitPipelining(this.#server)
  }

  /** The URL of the metrics, with the port that the server is actually listening on. */
  get url(): string {
    const address = this.#server.address()
    if (address === null || typeof address === 'string') throw new Error('the metrics are not served')
    const host = address.family === 'IPv6' ? `[${address.address}]` : address.address
    return `http://${host}:${address.port}/metrics`
  }

  /** @throws {StartError} when the address cannot be listened on */
  async start(): Promise<void> {
    const { prometheusEndpoint, reportingIntervalMs } = this.#init.section
    const { host, port } = listenOptions(prometheusEndpoint)
    await once(this.#server.listen({ host, port }), 'listening').catch((error: Error) => {
      throw new StartError(
        `Cannot serve metrics on ${prometheusEndpoint}: ${error.message}. Change observations.metrics.prometheus_endpoint, or turn enable_stats off.`,
        { cause: error }
      )
    })
    this.#isOnLoopback = isLoopbackIp((this.#server.address() as AddressInfo).address)
    this.#server.on('error', (error) => this.#parts.logger.warn({ error: error.message }, 'the metrics server failed'))
    if (this.#init.process ?? true) addProcessMetrics(this.#registry)
    this.#timer = setInterval(() => this.#count(), reportingIntervalMs)
    this.#timer.unref()
    this.#count()
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer)
    this.#stopping.abort()
    await this.#counting
    if (!this.#server.listening) return
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()))
    this.#server.closeAllConnections()
    await closed
  }

  /** Counts the pins by status, unless a count is already running. */
  #count(): void {
    this.#counting ??= this.#countPins().finally(() => {
      this.#counting = undefined
    })
  }

  async #countPins(): Promise<void> {
    const counts = { pin_queued: 0, pinning: 0, pin_error: 0 }
    try {
      for await (const page of this.#parts.tracker.statusPages(counted, { signal: this.#stopping.signal }))
        for (const { status } of page.map(({ copy }) => copy))
          if (status === 'pin_queued' || status === 'pinning' || status === 'pin_error') counts[status]++
      this.#pinStates = { queued: counts.pin_queued, pinning: counts.pinning, error: counts.pin_error }
    } catch (error) {
      // The tracker has not started yet, or the peer is stopping. The next count may succeed.
      this.#parts.logger.debug({ error: String(error) }, 'cannot count the pins by status')
    }
  }

  #observe(): Observed {
    const { raft, pinset, monitor, members, connected, ipfsCounts } = this.#parts
    const peers = members()
    const there = connected()
    const { id, diskMetric } = this.#init
    return {
      // The cast is safe on a client, because its registry has no metrics that read this field.
      raft: raft?.metrics() as RaftMetrics,
      ipfs: ipfsCounts(),
      pins: pinset.count(),
      pinStates: this.#pinStates,
      peers: peers.length,
      connectedPeers: peers.filter((peer) => there.has(peer)).length,
      diskWeight: diskMetric === undefined ? undefined : monitor.lastOf(diskMetric, id)?.weight,
      mirrors: this.#parts.mirrors?.() ?? []
    }
  }

  async #backups(): Promise<Observed['backups']> {
    const signal = AbortSignal.timeout(REPORT_TIMEOUT_MS)
    const report = await this.#parts.report?.(backupsMetric, { signal }).catch(() => undefined)
    const nowMs = Date.now()
    const schedule = backupScheduleIn(report?.metrics ?? [], nowMs)
    return schedule && { ...schedule, ageMs: schedule.good && nowMs - schedule.good.atMs }
  }

  /**
   * Lists the owners. Returns an empty list on failure, because a server without a quorum must still serve its other
   * metrics.
   */
  async #owners(): Promise<readonly Owner[]> {
    const pages = this.#parts.owners?.list({ signal: AbortSignal.timeout(REPORT_TIMEOUT_MS) }) ?? []
    return (await Array.fromAsync(pages).catch(() => [])).flat()
  }

  /**
   * Returns why the request's host name is refused, or undefined if it is accepted. If the server listens on an address
   * other than loopback, Prometheus may use any DNS name for it. The host is then checked only if `allowed_hosts` is
   * configured.
   */
  #hostRefusal({ headers }: IncomingMessage, client: Caller): string | undefined {
    const { section, ownHosts = [] } = this.#init
    const { allowedHosts = [] } = section
    if (allowedHosts.length === 0 && !this.#isOnLoopback) return undefined
    const policy = {
      section: 'observations.metrics',
      allowedHosts: [...allowedHosts, ...ownHosts],
      hostname: hostname()
    }
    return [headers.host, client.host].map((host) => host && hostRefusal(policy, host)).find(Boolean)
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    request.resume()
    const client = this.#proxies.callerOf(request)
    const hostFault = this.#hostRefusal(request, client)
    if (hostFault !== undefined) return plain(response, 403, `${hostFault}\n`)
    const refusal = this.#rateLimit.take(client.address)
    if (refusal !== undefined) {
      response.setHeaders(new Map(Object.entries(retryAfter(refusal, refusal.status))))
      return plain(response, refusal.status, `${refusal.message}\n`)
    }
    const path = request.url?.split('?', 1)[0]
    if (path !== '/metrics') return plain(response, 404, 'The metrics are at /metrics.\n')
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      response.setHeader('Allow', 'GET, HEAD')
      return plain(response, 405, 'Use GET to read the metrics.\n')
    }
    try {
      const [backups, owners] = await Promise.all([this.#backups(), this.#owners()])
      this.#observed = { ...this.#observe(), backups, owners }
      const text = await this.#registry.metrics()
      response.writeHead(200, { 'Content-Type': this.#registry.contentType })
      response.end(request.method === 'HEAD' ? undefined : text)
    } catch (error) {
      this.#parts.logger.error({ error: String(error) }, 'cannot read the metrics')
      plain(response, 500, 'The metrics cannot be read.\n')
    }
  }
}

function plain(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { 'Content-Type': 'text/plain; charset=utf-8' }).end(text)
}
