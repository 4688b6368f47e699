/**
 * Reads the clocks of the servers for `cluster-clock.ts`. A server reports its clock in its consensus status, as earlier releases do too. Servers ask
 * each other, and a client asks one server for the status of all.
 */

import { type AbortOptions, errorCode, Tasks, Wakeup } from '@quorate/base'
import { olderPeers, type PeerIdString, type RaftPeer } from '@quorate/client/api'
import { type ClockReading, type ClusterClock, jumpSince } from '@quorate/ports'

/** A later answer is dropped, because it says too little about the time. */
const ANSWER_MS = 5_000
const SERVER_INTERVAL_MS = 10_000
/** A cluster may have thousands of clients, and each question makes a server ask all the others. */
const CLIENT_INTERVAL_MS = 5 * 60_000
/** How often the watch checks whether a reading is due, which needs no call. */
const CHECK_MS = 2_000
const CHECK_WHILE_MISSING_MS = 250

type Status = Pick<RaftPeer, 'id' | 'error' | 'clockMs' | 'notes'>

export interface ClockWatchComponents {
  readonly clock: ClusterClock
  readonly id: PeerIdString
  /** All servers, including this peer if it is one. */
  readonly servers: () => readonly PeerIdString[]
  readonly connected: () => ReadonlySet<PeerIdString>
  /** Such a server has a majority by itself, so it must not wait for the others. */
  readonly isOnlyVoter?: () => boolean
  /** On a server: asks one other server. On a client: asks for all servers. */
  readonly ask:
    | { readonly one: (server: PeerIdString, options: AbortOptions) => Promise<Status> }
    | { readonly all: (options: AbortOptions) => AsyncIterable<Status> }
}

/** The reading of a server that is down stays in use, because its clock goes on at the same rate. */
export class ClockWatch implements AsyncDisposable {
  readonly #parts: ClockWatchComponents
  readonly #readings = new Map<PeerIdString, ClockReading>()
  readonly #wakeup = new Wakeup()
  readonly #tasks = new Tasks()

  /** The time of `clock` is unknown from now on, until enough servers have answered. */
  constructor(components: ClockWatchComponents) {
    this.#parts = components
    components.clock.forget()
    this.#tasks.run(async (signal) => {
      while (!signal.aborted) {
        await this.#read(this.#others().filter(this.#isDue), signal)
        const isMissing = !components.clock.isKnown || this.#others().some((server) => !this.#readings.has(server))
        const isQuick = isMissing && ('one' in components.ask || !components.clock.isKnown)
        await this.#wakeup.wait(isQuick ? CHECK_WHILE_MISSING_MS : CHECK_MS, signal, { ref: false })
      }
    })
  }

  /** Call it when the servers have changed. */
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
    const intervalMs = 'one' in this.#parts.ask ? SERVER_INTERVAL_MS : CLIENT_INTERVAL_MS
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
        // The cluster has admitted this client only to store. It sets no deadlines, and must not wait for the time.
        if (errorCode(error) === 'forbidden' && !clock.isKnown) clock.set([], true)
      }
    }
    this.#publish(true)
  }

  #note(status: Status, askedMs: number): void {
    if (status.error !== '') return
    const [systemMs, elapsedMs] = [Date.now(), performance.now()]
    const errorMs = (elapsedMs - askedMs) / 2
    const shownMs = olderPeers.clockOf(status)
    // A server that does not report its clock gives no reason to doubt the system clock.
    this.#readings.set(status.id, {
      timeMs: shownMs === undefined ? systemMs : shownMs + errorMs,
      systemMs,
      elapsedMs,
      errorMs
    })
  }

  /** @param hasAskedAll - no further answer is on its way, so that two clocks must be enough */
  #publish(hasAskedAll: boolean): void {
    const { clock, id, ask, isOnlyVoter } = this.#parts
    const servers = this.#parts.servers()
    if (servers.length === 0) return
    for (const server of this.#readings.keys()) if (!servers.includes(server)) this.#readings.delete(server)
    const readings = [...this.#readings.values()]
    // A client that has read only one of several servers cannot tell which of the two clocks is wrong.
    const countsOwn = 'one' in ask || readings.length < Math.min(2, servers.length)
    const isAlone = (servers.length === 1 && servers[0] === id) || (hasAskedAll && isOnlyVoter?.() === true)
    const isEnough = readings.length > 0 && (hasAskedAll || readings.length + 1 > servers.length / 2)
    if (clock.isKnown || isAlone || isEnough) clock.set(readings, countsOwn)
  }
}
