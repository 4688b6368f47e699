/**
 * Samples the clocks of the servers, from which `cluster-clock.ts` of `@quorate/ports` computes the cluster's time.
 * Each server reports its clock in its consensus status. A server asks each of the other servers.
 * A client asks one server for the status of all servers.
 */

import { type AbortOptions, errorCode, Tasks, untilBeat, Wakeup } from '@quorate/base'
import type { PeerIdString, RaftPeer } from '@quorate/client/api'
import { type ClockReading, type ClusterClock, jumpSince, type TrustedTime } from '@quorate/rules'

/** Timeout for a clock request. A slower response would give too imprecise a reading. */
const ANSWER_MS = 5_000
const SERVER_INTERVAL_MS = 10_000
/**
 * How often a client reads the clocks. The interval is long, because a cluster may have thousands of clients, and each
 * request makes a server ask all other servers. While a server doubts its clock, clients use the servers' interval.
 */
const CLIENT_INTERVAL_MS = 5 * 60_000
/** How often the watch checks whether a reading is due. The check itself sends no request. */
const CHECK_MS = 2_000
const CHECK_WHILE_MISSING_MS = 250

type Status = Pick<RaftPeer, 'id' | 'error' | 'clockMs' | 'removalWaitMs' | 'trustedClockMs'>

export interface ClockWatchComponents {
  readonly clock: ClusterClock
  /** Only on a server. A client takes over the doubt that its servers report. */
  readonly trusted?: TrustedTime
  readonly id: PeerIdString
  /** All servers, including this peer if it is one. */
  readonly servers: () => readonly PeerIdString[]
  readonly connected: () => ReadonlySet<PeerIdString>
  /**
   * Whether this server is the only voter. It then forms a majority by itself, and must not wait for the clocks of
   * other servers.
   */
  readonly isOnlyVoter?: () => boolean
  /**
   * Requests the consensus status. A server supplies `one`, which asks one other server. A client supplies `all`, which
   * returns the status of all servers.
   */
  readonly ask:
    | { readonly one: (server: PeerIdString, options: AbortOptions) => Promise<Status> }
    | { readonly all: (options: AbortOptions) => AsyncIterable<Status> }
}

/**
 * Keeps the cluster's clock supplied with readings. The last reading of a server that is down stays in use, because
 * that server's clock keeps running at the same rate.
 */
export class ClockWatch implements AsyncDisposable {
  readonly #parts: ClockWatchComponents
  readonly #readings = new Map<PeerIdString, ClockReading>()
  readonly #wakeup = new Wakeup()
  readonly #tasks = new Tasks()

  /** Starts the watch. It resets `clock`, whose time is then unknown until enough servers have responded. */
  constructor(components: ClockWatchComponents) {
    this.#parts = components
    components.clock.forget(components.trusted)
    this.#tasks.run(async (signal) => {
      while (!signal.aborted) {
        await this.#read(this.#others().filter(this.#isDue), signal)
        const isMissing = !components.clock.isKnown || this.#others().some((server) => !this.#readings.has(server))
        const isQuick = isMissing && ('one' in components.ask || !components.clock.isKnown)
        await this.#wakeup.wait(isQuick ? CHECK_WHILE_MISSING_MS : untilBeat(CHECK_MS), signal, { ref: false })
      }
    })
  }

  /** Checks at once whether a reading is due. Call this when the set of servers has changed. */
  wake(): void {
    this.#wakeup.wake()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#tasks.stop()
  }

  #others(): PeerIdString[] {
    return this.#parts.servers().filter((server) => server !== this.#parts.id)
  }

  readonly #isDue = (server: PeerIdString): boolean => {
    const reading = this.#readings.get(server)
    const intervalMs = 'one' in this.#parts.ask || reading?.doubtMs ? SERVER_INTERVAL_MS : CLIENT_INTERVAL_MS
    return reading === undefined || jumpSince(reading) !== 0 || performance.now() - reading.elapsedMs > intervalMs
  }

  async #read(servers: readonly PeerIdString[], stopping: AbortSignal): Promise<void> {
    const { ask, connected, clock } = this.#parts
    const due = servers.filter((server) => connected().has(server))
    const signal = AbortSignal.any([stopping, AbortSignal.timeout(ANSWER_MS)])
    const askedMs = performance.now()
    // A server that does not answer is asked again later.
    if ('one' in ask) {
      const readOne = async (id: PeerIdString): Promise<void> => {
        this.#note({ ...(await ask.one(id, { signal })), id }, askedMs)
        this.#publish(false)
      }
      await Promise.allSettled(due.map(readOne))
    } else if (due.length > 0) {
      try {
        for (const status of await Array.fromAsync(ask.all({ signal }))) this.#note(status, askedMs)
      } catch (error) {
        // This client is a storing member, which may not request the status. It sets no deadlines and must not be
        // blocked waiting for the cluster's time, so it uses its own clock.
        if (errorCode(error) === 'forbidden' && !clock.isKnown) clock.set([], true)
      }
    }
    this.#publish(true)
  }

  #note(status: Status, askedMs: number): void {
    if (status.error !== '') return
    const [systemMs, elapsedMs] = [Date.now(), performance.now()]
    const errorMs = (elapsedMs - askedMs) / 2
    const shownMs = status.clockMs
    // A server needs only the other's clock, because two servers that have jumped alike confirm each other.
    const sharesDoubt = 'all' in this.#parts.ask && (status.removalWaitMs ?? 0) > 0
    // If a server does not report its clock, assume that it agrees with the local system clock.
    this.#readings.set(status.id, {
      timeMs: shownMs === undefined ? systemMs : shownMs + errorMs,
      systemMs,
      elapsedMs,
      errorMs,
      doubtMs: sharesDoubt ? (status.trustedClockMs ?? 0) - (shownMs ?? systemMs) : 0
    })
  }

  /**
   * Passes the readings to the cluster's clock, once there are enough of them.
   *
   * @param hasAskedAll - true if no response is outstanding. A single reading must then be enough, even if it is not
   *   from a majority
   */
  #publish(hasAskedAll: boolean): void {
    const { clock, id, ask, isOnlyVoter } = this.#parts
    const servers = this.#parts.servers()
    if (servers.length === 0) return
    for (const server of this.#readings.keys()) if (!servers.includes(server)) this.#readings.delete(server)
    const readings = [...this.#readings.values()]
    // A server always includes its own clock. A client includes its own only while it has fewer than two readings from
    // a cluster with several servers, because it then cannot tell which clock is wrong.
    const countsOwn = 'one' in ask || readings.length < Math.min(2, servers.length)
    const isAlone = (servers.length === 1 && servers[0] === id) || (hasAskedAll && isOnlyVoter?.() === true)
    const isEnough = readings.length > 0 && (hasAskedAll || readings.length + 1 > servers.length / 2)
    if (clock.isKnown || isAlone || isEnough) clock.set(readings, countsOwn)
  }
}
