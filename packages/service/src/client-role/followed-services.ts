/**
 * Keeps a client's copy of the services that the other nodes have registered. Services are published as metrics, which
 * clients do not receive. So the client polls a server, and polls more often while callers are looking up services at
 * this client.
 */

import { errorMessage, type Logger, pause, type Startable, Tasks } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { ClusterHealth } from '@quorate/ports'
import { SERVICES_METRIC } from '../cluster/monitor/informers/services.ts'

const INTERVAL_MS = 30_000
/** The polling interval while callers are looking up services. */
const BUSY_INTERVAL_MS = 1_000
/** If the last poll is older than this, a lookup first waits for a new one. */
const OLD_MS = 3_000
/** Maximum time that a lookup waits for a poll. */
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
   * Call this before a lookup. It returns undefined if the known services are recent enough. Otherwise it returns a
   * promise that resolves when a server has answered or the wait has timed out. After a timeout, lookups use the old
   * data.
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

  /** Returns the last known value of a node's services metric, and starts a poll if one is due. */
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
