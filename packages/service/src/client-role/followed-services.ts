/**
 * The services of the other nodes, as a client knows them. Clients get no metrics, so this asks a server: now and then, and more often while somebody looks
 * up services at this client.
 */

import { errorMessage, type Logger, pause, type Startable, Tasks } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { ClusterHealth } from '@quorate/ports'
import { SERVICES_METRIC } from '../cluster/monitor/informers/services.ts'

const INTERVAL_MS = 30_000
/** While services are looked up. */
const BUSY_INTERVAL_MS = 1_000
/** A look-up waits for a server if the services were asked for longer ago than this. */
const OLD_MS = 3_000
/** The longest time for which a look-up waits. */
const REFRESH_WAIT_MS = 500

export class FollowedServices implements Startable {
  readonly #report: ClusterHealth['report']
  readonly #logger: Logger
  readonly #tasks = new Tasks()
  #values: ReadonlyMap<PeerIdString, string> = new Map()
  #askedMs = Number.NEGATIVE_INFINITY
  #asking: Promise<void> | undefined
  #refreshing: Promise<void> | undefined

  constructor(report: ClusterHealth['report'], logger: Logger) {
    this.#report = report
    this.#logger = logger
  }

  async start(): Promise<void> {
    this.#ask()
    this.#tasks.every(INTERVAL_MS, () => this.#ask())
  }

  async stop(): Promise<void> {
    await this.#tasks.stop()
    await this.#asking
  }

  /**
   * Undefined if the services are known well enough for a look-up. Otherwise resolves when a server has answered, or when none answers in time: then
   * look-ups use what is known.
   */
  readonly refresh = (): Promise<void> | undefined => {
    if (performance.now() - this.#askedMs <= OLD_MS || this.#tasks.signal.aborted) return undefined
    this.#ask()
    this.#refreshing ??= Promise.race([this.#asking, pause(REFRESH_WAIT_MS, undefined, { ref: false })]).then(() => {
      this.#refreshing = undefined
      this.#askedMs = performance.now()
    })
    return this.#refreshing
  }

  /** What the node has published last, as far as known. */
  readonly valueOf = (peer: PeerIdString): string | undefined => {
    if (performance.now() - this.#askedMs > BUSY_INTERVAL_MS) this.#ask()
    return this.#values.get(peer)
  }

  #ask(): void {
    if (this.#tasks.signal.aborted) return
    this.#asking ??= this.#askOnce().finally(() => {
      this.#askedMs = performance.now()
      this.#asking = undefined
    })
  }

  async #askOnce(): Promise<void> {
    try {
      const { metrics } = await this.#report(SERVICES_METRIC, { signal: this.#tasks.signal })
      this.#values = new Map(metrics.map(({ peer, value }) => [peer, value]))
    } catch (error) {
      this.#logger.debug({ error: errorMessage(error) }, 'cannot ask for the services of the other nodes')
    }
  }
}
